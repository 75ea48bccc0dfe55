"""Tools: what an agent can call, with all that is needed to try again, to find out and to undo."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from enum import Enum, IntEnum
from typing import Any, Final, Literal, TypeAlias

from pydantic import BaseModel

from sagaproof.saga._tools.classify import Verdict
from sagaproof.saga._tools.schema import KEY, Schema, takes_key
from sagaproof.saga._tools.serialization import unjournalled_field
from sagaproof.saga.errors import ToolMistake

__all__ = [
    "ABSENT",
    "IN_FLIGHT",
    "UNDO_ATTEMPTS_MIN",
    "EffectClass",
    "Found",
    "Hook",
    "Retry",
    "Step",
    "Tool",
    "Unseen",
    "tool",
]


class EffectClass(IntEnum):
    """How much a call of a tool matters. `effect="compensable"` and `cls=4` are the same."""

    READ = 1
    """Changes nothing: repeated at will, not journalled."""
    CONVERGENT = 2
    """Sets a desired state: repeated until it holds, never undone."""
    REVERSIBLE = 3
    """Can be put back as it was."""
    COMPENSABLE = 4
    """Is made good by a visible counter-entry: a refund, a reversal."""
    IRREVERSIBLE = 5
    """Cannot be taken back, as a mail that went out. The first one that happens is the pivot."""

    @property
    def is_undone(self) -> bool:
        """Whether an unwind has to undo calls of this class."""
        return self in {EffectClass.REVERSIBLE, EffectClass.COMPENSABLE}


@dataclass(frozen=True, slots=True)
class Found:
    """The call was applied, and this is the answer that it gave or would have given."""

    answer: Any = None


class Unseen(Enum):
    """Two ways of not seeing an effect. Neither says that it will not come."""

    ABSENT = "absent"
    IN_FLIGHT = "in-flight"


ABSENT: Final[Literal[Unseen.ABSENT]] = Unseen.ABSENT
"""Nothing is known under this key so far. The call may still arrive, unless it is fenced off."""

IN_FLIGHT: Final[Literal[Unseen.IN_FLIGHT]] = Unseen.IN_FLIGHT
"""The call has arrived and is not done yet."""


@dataclass(frozen=True, slots=True)
class Step:
    """One call of a tool in one saga, as the journal has it: plain JSON, the same before and after a crash.

    `ref` is the reference that the forward call returned, None if it is not known; `key` the key under which
    the call was sent, `undo_key` the one for its undo; `before` what the tool's `before` has read.
    """

    saga: str
    call_id: str
    tool: str
    args: dict[str, Any]
    key: str
    undo_key: str
    before: Any = None
    answer: Any = None
    ref: Any = None


UNDO_ATTEMPTS_MIN: Final = 6
"""What an undo gets where nothing else is said: it matters more than the call that it takes back."""


@dataclass(frozen=True, slots=True)
class Retry:
    """Attempts in all, the first included, with waits that grow by `factor` from `wait_s` to `wait_max_s`.

    A service that asks for more time with Retry-After is given it, up to `wait_max_s`; if it asks for more
    than that, no further attempt is made. `jitter_s` is the most that is added to a wait at random, so that
    many sagas do not come back in step. All in seconds.
    """

    attempts: int = 4
    wait_s: float = 0.5
    factor: float = 2.0
    wait_max_s: float = 30.0
    jitter_s: float = 0.0

    def __post_init__(self) -> None:
        if self.attempts < 1:
            raise ToolMistake(f"Retry(attempts={self.attempts}): the first attempt counts, so at least 1")
        if self.wait_s < 0 or self.factor < 1 or self.wait_max_s < 0 or self.jitter_s < 0:
            raise ToolMistake(f"{self} has a negative wait or one that shrinks: waits >= 0, factor >= 1")

    def for_undo(self) -> Retry:
        """The policy for the undo of a call that has this one: never fewer attempts."""
        return replace(self, attempts=max(self.attempts, UNDO_ATTEMPTS_MIN))


DAY_S: Final = 24 * 3600.0
"""How long a key can be relied on where nothing else is said: what Stripe documents for its v1 API."""

Hook: TypeAlias = Callable[..., Any]
"""A function of a `Step`, sync or async as the tool is."""

EffectName: TypeAlias = Literal["read", "convergent", "reversible", "compensable", "irreversible"]

_EFFECTS: Final = {effect.name.lower(): effect for effect in EffectClass}


class Tool:
    """One operation that the agent can call.

    `effect` is "read", "convergent", "reversible", "compensable" or "irreversible"; `cls` says the same as a
    number from 1 to 5. Exactly one of the two is required.

    `undo(step)` is required for reversible and compensable tools. `lookup(step)` returns `Found(answer)`,
    `ABSENT` or `IN_FLIGHT`. `fence(step)` makes the service refuse a call that has not arrived: it returns
    None if so, `Found(answer)` if the call had been applied. `still_stands(step)` reads whether the effect
    is there: with it an undo is believed only once that says no; it is asked too where `step.ref` is not
    known. `before(args)` reads what the undo will need. `ref` names the field of the answer that holds the
    reference.

    `keyed`: the service applies calls with one key once (default: the function takes `key`), and remembers a
    key for `key_lifetime_s` (None: for good); a call is not sent again after that. `undo_by_key`:
    the undo needs the key alone and fences a call that has not arrived. `undo_repeatable`: an undo that is
    sent twice acts once. `forward_only`: allowed past the pivot, since nobody will want it undone.
    `approval`: whether a person has to let each call pass (irreversible tools; None: as the runtime says).
    `errors(error)` returns a `Verdict`, or None for the usual one. Raises `ToolMistake` for what cannot work.
    """

    def __init__(
        self,
        call: Callable[..., Any],
        *,
        effect: EffectName | EffectClass | None = None,
        cls: int | None = None,
        name: str | None = None,
        schema: type[BaseModel] | None = None,
        undo: Hook | None = None,
        lookup: Hook | None = None,
        fence: Hook | None = None,
        still_stands: Hook | None = None,
        before: Callable[[Mapping[str, Any]], Any] | None = None,
        ref: str | None = None,
        retry: Retry | None = None,
        undo_retry: Retry | None = None,
        keyed: bool | None = None,
        key_lifetime_s: float | None = DAY_S,
        undo_by_key: bool = False,
        undo_repeatable: bool | None = None,
        forward_only: bool = False,
        approval: bool | None = None,
        errors: Callable[[Exception], Verdict | None] | None = None,
    ) -> None:
        self.call = call
        self.name: str = name or str(getattr(call, "__name__", type(call).__name__))
        self.cls = _effect_class(self.name, effect, cls)
        self.schema = Schema.of(call, self.name, schema)
        self.undo, self.lookup, self.fence = undo, lookup, fence
        self.still_stands, self.before, self.ref = still_stands, before, ref
        self.retry = retry or Retry()
        self.undo_retry = undo_retry or self.retry.for_undo()
        self.takes_key = takes_key(call)
        self.keyed = self.takes_key if keyed is None else keyed
        self.key_lifetime_s = key_lifetime_s
        self.undo_by_key = undo_by_key
        self.undo_takes_key = undo is not None and takes_key(undo)
        self.undo_repeatable = (
            self.cls is not EffectClass.COMPENSABLE or undo_by_key or self.undo_takes_key
            if undo_repeatable is None
            else undo_repeatable
        )
        self.forward_only = forward_only
        self.approval = approval
        self.errors = errors
        self.is_repeatable = self.keyed or self.cls <= EffectClass.CONVERGENT
        _validate(self)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Call the bare function, outside any saga: nothing is journalled or retried."""
        return self.call(*args, **kwargs)

    def __repr__(self) -> str:
        return f"Tool({self.name}, effect={self.cls.name.lower()!r})"

    def json_schema(self) -> dict[str, Any]:
        """What the tool takes, as JSON schema, for handing to a model."""
        return self.schema.json()

    @property
    def description(self) -> str:
        """The docstring of the function, for handing to a model."""
        return inspect.getdoc(self.call) or ""

    def named(self, what: str) -> str | None:
        """What to call the undo or another hook before a person; None if there is none."""
        hook = getattr(self, what)
        if hook is None:
            return None
        name = str(getattr(hook, "__name__", "<"))
        return f"{what} of {self.name}" if name.startswith("<") else name

    def hooks(self) -> dict[str, Callable[..., Any]]:
        """The functions of this tool that there are, by what they are for."""
        names = ("call", "undo", "lookup", "fence", "still_stands", "before")
        return {name: found for name in names if (found := getattr(self, name)) is not None}


def tool(
    *, effect: EffectName | EffectClass | None = None, cls: int | None = None, **options: Any
) -> Callable[[Callable[..., Any]], Tool]:
    """Make a `Tool` of the decorated function; the options are those of `Tool`."""

    def make(call: Callable[..., Any]) -> Tool:
        return Tool(call, effect=effect, cls=cls, **options)

    return make


def _effect_class(name: str, effect: object, cls: int | None) -> EffectClass:
    """Return the effect class that exactly one of `effect` and `cls` declares."""
    if isinstance(effect, str) and cls is None and effect in _EFFECTS:
        return _EFFECTS[effect]
    if isinstance(effect, EffectClass) and cls is None:
        return effect
    names = ", ".join(map(repr, _EFFECTS))
    if effect is None and cls is None:
        raise ToolMistake(f"tool {name!r} declares no effect. Pass effect= with one of {names}")
    if effect is not None and cls is not None:
        raise ToolMistake(f"tool {name!r} has both effect= and cls=. Pass only effect=, with one of {names}")
    if cls is None:
        raise ToolMistake(f"tool {name!r}: effect={effect!r} is not valid. Use one of {names}")
    try:
        return EffectClass(cls)
    except ValueError:
        raise ToolMistake(
            f"tool {name!r}: cls={cls!r} is not valid. Use 1 to 5, or effect= with one of {names}"
        ) from None


def _accepts_one_argument(hook: Callable[..., Any]) -> bool:
    """Whether a hook can be called with one value, and with a key where it names one."""
    try:
        signature = inspect.signature(hook)
    except (TypeError, ValueError):
        return True  # nothing can be said of it
    try:
        signature.bind(None, **({KEY: ""} if takes_key(hook) else {}))
    except TypeError:
        return False
    return True


def _validate(made: Tool) -> None:
    where = f"{made.cls.name.lower()} tool {made.name!r}"
    if made.cls.is_undone and made.undo is None:
        raise ToolMistake(
            f"{where} has no undo. Pass undo=..., or effect='irreversible' if it cannot be undone"
        )
    if not made.cls.is_undone and made.undo is not None:
        raise ToolMistake(
            f"{where} has an undo that would never run. "
            "Remove it, or declare effect='reversible' or effect='compensable'"
        )
    if made.approval and made.cls is not EffectClass.IRREVERSIBLE:
        raise ToolMistake(f"{where}: approval=True is only for irreversible tools")
    if made.cls is not EffectClass.READ and (problem := unjournalled_field(made.schema.model)):
        raise ToolMistake(f"{where}: {problem}")
    for name, hook in made.hooks().items():
        if name != "call" and not _accepts_one_argument(hook):
            given = "the arguments" if name == "before" else "a Step"
            raise ToolMistake(f"{where}: {name} is called with {given}, which {hook} does not take")
    longest = (made.retry.attempts - 1) * (made.retry.wait_max_s + made.retry.jitter_s)
    if made.keyed and made.key_lifetime_s is not None and longest >= made.key_lifetime_s:
        raise ToolMistake(
            f"{where}: its last attempt may come {longest:g} s after the first, and the service forgets keys "
            f"after {made.key_lifetime_s:g} s, so it might be applied twice. Wait less, or try less often"
        )
    if made.undo_retry.attempts < made.retry.attempts:
        raise ToolMistake(
            f"{where}: its undo gets {made.undo_retry.attempts} attempts, the call {made.retry.attempts}. "
            "Give the undo at least as many"
        )
