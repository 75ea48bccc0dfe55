"""The declaration of an operation: its effect class, and what it undoes or restores."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import IntEnum
from math import inf
from typing import Literal, NamedTuple

from sagaproof._model.batches import Batch
from sagaproof.errors import UsageError

EffectName = Literal["read", "convergent", "reversible", "compensable", "irreversible"]

COMMIT = "commit"
"""The name and the trait of the one operation of a database."""

ANY_FIELD = "*"
"""The field of `restores` for an update that can write several fields of a row."""

UPDATE = "update"
"""The trait of an observed write that is its own undo, and of that undo."""

COUNTER = "counter"
"""The trait that replaces `UPDATE` once a request shows that the write adds an amount."""

MAY_READ = "may-read"
"""The trait of an operation that counts as a write only because of its HTTP method."""

GUESSED = "guessed"
"""The trait of an operation of a REST fake whose effect only the words of its request suggest."""

MEANWHILE = ("meddled", "consumed", "bounced")
"""What another writer may do to the object of a call: change it, use it up, or send it back."""


class EffectClass(IntEnum):
    """Whether and how the effect of an operation can be undone."""

    READ = 1
    CONVERGENT = 2  # sets a desired state: retry it, there is nothing to undo
    REVERSIBLE = 3  # the previous value can be put back
    COMPENSABLE = 4  # undone by a visible counter-entry; both lines stay
    IRREVERSIBLE = 5  # the pivot: mail, payout


def effect_class(effect: object, *, of: str) -> EffectClass:
    """Return the class that `effect=` names, or raise a `UsageError` about the declaration `of`."""
    by_name = {member.name.lower(): member for member in EffectClass}
    for name, member in by_name.items():
        if effect in (name, member):
            return member
    problem = "has no effect class" if effect is None else f"has effect={effect!r}"
    raise UsageError(f"{of} {problem}", advice=f"Pass effect= with one of {', '.join(map(repr, by_name))}.")


class Vendor(NamedTuple):
    """The failures that an operation of a vendor's API can have.

    `faults` are the names of its faults, and `rejection` is the status that it has in place of 422. A stage
    of a protocol, such as the greeting of an SMTP server, is `part_of` the operation that it prepares. An
    operation `is_assumed` if its fake knows only the conventions of REST.
    """

    name: str
    faults: frozenset[str]
    rejection: int
    part_of: str
    route: str
    is_assumed: bool = False


@dataclass(frozen=True, slots=True)
class Operation:
    """One declared operation of a system. See `sagaproof.operation` for most fields.

    `key_lifetime_s` is how long its system remembers an idempotency key. `deletes` lists the writes inside
    the resource that this operation deletes, each with the parameter that names the resource. `vendor` is
    set for the operations of a dialect. If its compensation takes several calls, `undo_parts` has their
    operations. `batch` is set if the service can refuse single entries of a request. If the name has a
    credential in it, reports use `shown_name`. An update of a mock has a second name in plans, such as
    `undo_set_status`, which is an `alias_of` the first.
    """

    system: str
    name: str
    cls: EffectClass
    ref: str | None = None
    amount: str | None = None
    undoes: tuple[str, ...] = ()
    restores: tuple[str, str] | None = None
    escalates: bool = False
    keyed: bool = True
    traits: frozenset[str] = frozenset()
    params: tuple[str, ...] = ()
    bulk: str | None = None
    meanwhile: tuple[tuple[str, str], ...] = ()
    key_lifetime_s: float = inf
    deletes: tuple[tuple[str, str], ...] = ()
    vendor: Vendor | None = None
    undo_parts: tuple[str, ...] = ()
    batch: Batch | None = None
    shown_name: str = ""
    alias_of: str = ""
    full: str = field(init=False, default="")

    def __post_init__(self) -> None:
        object.__setattr__(self, "full", f"{self.system}.{self.name}")

    @property
    def writes(self) -> bool:
        """Whether a call can leave an effect."""
        return self.cls > EffectClass.READ

    @property
    def step(self) -> str:
        """The qualified name of the operation that this one prepares, or else its own."""
        return f"{self.system}.{self.vendor.part_of}" if self.vendor and self.vendor.part_of else self.full

    @property
    def is_update(self) -> bool:
        """Whether a call sets a value, so that the same request may be a step or a compensation."""
        return self.restores is not None or UPDATE in self.traits

    @property
    def field_to_restore(self) -> str | None:
        """The one field that it sets, if it declares one."""
        return None if self.restores is None or self.restores[1] == ANY_FIELD else self.restores[1]

    @property
    def is_assumed(self) -> bool:
        """Whether its responses follow conventions, and not the real service."""
        return self.vendor is not None and self.vendor.is_assumed

    @property
    def is_guess(self) -> bool:
        """Whether only a convention says what it does."""
        return not self.traits.isdisjoint((GUESSED, MAY_READ))

    @property
    def is_commit(self) -> bool:
        """Whether a call is a commit to the user's database."""
        return COMMIT in self.traits


STORE_HOOKS = ("lose", "tear", "garble", "outdate")
"""The kinds of damage to a store: a record is lost, torn, corrupted, or from another version."""


def durable_write(store: str, name: str, hooks: Iterable[str] = ()) -> Operation:
    """Return the operation for writes to a durable store. `hooks` is a subset of `STORE_HOOKS`."""
    return Operation(store, name, EffectClass.CONVERGENT, keyed=False, traits=frozenset({"store", *hooks}))


def event_source(system: str) -> Operation:
    """Return the operation for the events of a system, which are points but not calls."""
    return Operation(system, "events", EffectClass.READ, keyed=False, traits=frozenset({"event"}))


def _relay(name: str) -> Operation:
    return Operation("agent", name, EffectClass.READ, keyed=False, traits=frozenset({name}))


MODEL_REQUEST = _relay("model_request")
MCP_RESULT = _relay("mcp_result")
MODEL_RESPONSE = _relay("model_response")
MODEL_STREAM = _relay("model_stream")
MODEL_CALL = _relay("model_call")
RELAYS = {one.full: one for one in (MODEL_REQUEST, MCP_RESULT, MODEL_RESPONSE, MODEL_STREAM, MODEL_CALL)}
"""The ways between the result of a tool and the next turn of a model. They are points but not calls."""

HAS_CALLER = "has-caller"
"""The trait of the request to the model if the agent has an entry function, which can be called again."""


@dataclass(frozen=True, slots=True)
class TableInfo:
    """The rules for comparing the rows of a table. See `Table` for `gone` and `volatile`.

    `role` is empty unless the table is in the user's database.
    """

    system: str
    name: str
    gone: tuple[tuple[str, tuple[object, ...]], ...] = ()
    volatile: frozenset[str] = frozenset()
    role: Literal["", "business", "journal", "outbox"] = ""


def database_commit(system: str) -> Operation:
    """Return the operation that represents the commits of a declared database."""
    return Operation(system, COMMIT, EffectClass.CONVERGENT, keyed=False, traits=frozenset({COMMIT}))
