"""The base class of fake services.

It knows nothing of faults, plans or HTTP. An operation is atomic, and its writes to tables become a list of
changes. Idempotency keys, fences, undo by key and lookup are built in.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any, ClassVar, NamedTuple, Protocol

from sagaproof._model.effect import Change, Effect, Record
from sagaproof._model.operation import ANY_FIELD, Operation, TableInfo
from sagaproof._model.timestamps import volatile_fields
from sagaproof._world.clock import Clock, Ids
from sagaproof._world.default_operations import (
    LOOKUP,
    built_in,
    check_args,
    is_built_in_undo,
    next_version,
    revert_writes,
)
from sagaproof._world.delivery import Delivery, Emission, Handled, from_memory, refused
from sagaproof._world.keys import LIFETIME_S, KeyEntry, KeyMemory, key_flaw
from sagaproof._world.operation import Declared, Refusal, declared, undo_of
from sagaproof._world.references import reference_of
from sagaproof._world.table import Rows, Table
from sagaproof.errors import UsageError, suggest

_HEADER_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)


class Snapshot(NamedTuple):
    """The state of a system at one moment. Rows are immutable, so they are shared."""

    tables: tuple[Rows, ...]
    keys: dict[str, KeyEntry]


class Translator(Protocol):
    """The vendor's dialect that a system speaks, as the world uses it."""

    effects_of_run: Callable[[], Sequence[Effect]]
    assumptions: list[str]

    def catch_up(self) -> None:
        """Do what the vendor does by itself as time passes."""

    def next_id(self, prefix: str) -> str:
        """Return an id for a row that the fake itself creates."""

    def status(self, status: int, code: str) -> int:
        """Return the vendor's status for a refusal."""

    def stores_error(self, status: int, code: str) -> bool:
        """Return whether an error is stored under the idempotency key, and replayed."""

    def webhook(self, event: dict[str, Any]) -> dict[str, Any]:
        """Return an event as a handler receives it."""


class System:
    """A stateful fake of an external service. Subclass it, and declare tables and operations.

    `name` identifies it in plans, in reports and as `world.<name>`. `hosts` are the host names that it serves
    over HTTP. `sends` lists the event types that it may `emit`. An idempotency key must be valid in a header
    and no longer than `key_length_max`; None accepts any key. `extra_undos` maps the name of an inherited
    operation to further operations that compensate it, as alternatives to its own `undo=`.

    Set-up methods are ordinary methods. Their writes are not part of a run.
    """

    name: ClassVar[str] = ""
    hosts: ClassVar[tuple[str, ...]] = ()
    key_lifetime_s: ClassVar[float] = LIFETIME_S
    key_length_max: ClassVar[int | None] = 255
    sends: ClassVar[tuple[str, ...]] = ()
    extra_undos: ClassVar[Mapping[str, str | Sequence[str]]] = {}
    _declared: dict[str, Declared]
    _invariants: ClassVar[tuple[str, ...]]
    _wraps_user_code: ClassVar[bool] = False
    """Whether an exception of an operation is its result. In a fake, it is a bug."""
    _dialect: Translator | None = None
    """The dialect whose operations, hosts and events replace those of the class."""
    _cause = ""
    """The `cause` of the writes that the service is making outside a call."""

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        cls._declared, cls._invariants = declared(cls, cls.name)
        cls._declared |= {d.operation.name: d for d in built_in(cls.name, cls._declared)}

    def __init__(self) -> None:
        if not self.name:
            raise UsageError(
                f"{type(self).__name__} has no name", advice='Set name = "..." in the class body.'
            )
        self.clock = Clock()
        self.ids = Ids()
        self.keys = KeyMemory(self.key_lifetime_s)
        self.on_outside_write: Callable[[Change], None] = _ignore
        self.on_outside_event: Callable[[Emission], None] = _ignore
        self._writes: list[Change] | None = None
        self._emitted: list[Emission] = []
        self._response_headers: tuple[tuple[str, str], ...] = ()
        self._key_of_call: str | None = None
        self.tables: tuple[Table, ...] = tuple(self._bind_tables())
        self._table_by_name = {table.name: table for table in self.tables}
        self._invariant_methods = tuple((name, getattr(self, name)) for name in self._invariants)

    def _bind_tables(self) -> Iterator[Table]:
        for name in dir(type(self)):
            template = getattr(type(self), name)
            if isinstance(template, Table):
                table = template.bind(self.name, name, self._wrote)
                setattr(self, name, table)
                yield table

    def _wrote(self, change: Change) -> None:
        if self._writes is None:
            self.on_outside_write(change)
        else:
            self._writes.append(change)

    # Declarations

    def operations(self) -> dict[str, Operation]:
        """Return the operations by name, including the built-in lookup and undos by key."""
        return {name: d.operation for name, d in self._declared.items()}

    def declarations(self) -> dict[str, Declared]:
        """Return the operations by name, each with its function, route and parameter types."""
        return dict(self._declared)

    def table_infos(self) -> tuple[TableInfo, ...]:
        """Return the rules for comparing the rows of each table."""
        return tuple(table.info for table in self.tables)

    def undoes_by_key_alone(self, name: str) -> bool:
        """Return whether this is a built-in undo, which takes only an idempotency key."""
        return is_built_in_undo(self._declared[name])

    def undo_operation(self, name: str) -> str:
        """Return the operation that undoes `name` by key. Raises `UsageError` for a read."""
        if name not in self._declared:
            raise UsageError(f"{self.name} has no operation {name!r}", advice=suggest(name, self._declared))
        undo = undo_of(name, self._declared)
        if undo is None:
            raise UsageError(
                f"{self.name}.{name} has nothing to undo",
                advice="Only reversible, compensable and irreversible operations have effects to undo.",
            )
        return undo.operation.name

    # Handling calls

    def handle(self, delivery: Delivery) -> Handled:
        """Process a call atomically, honouring its idempotency key and storing the response under it."""
        known = self._declared.get(delivery.operation)
        if known is None:
            return refused(404, "unknown_operation", f"{self.name} has no operation {delivery.operation!r}")
        key = delivery.key if known.operation.keyed else None
        if key is not None:
            if self.key_length_max is not None and (flaw := key_flaw(key, self.key_length_max)):
                return self._translated(refused(400, "invalid_key", f"the idempotency key {flaw}"))
            entry = self.keys.get(key, self.clock.now())
            if entry is not None:
                volatile = volatile_fields(self.table_infos(), self.name)
                return self._translated(from_memory(entry, delivery, volatile))
        handled = self._translated(self._execute(known, delivery))
        if key is not None and (
            handled.ok or handled.status >= 500 or stores_error(self, handled.status, handled.code)
        ):
            self.keys.done(
                key,
                delivery.operation,
                delivery.args,
                handled.status,
                handled.body,
                changes=handled.changes,
                now=self.clock.now(),
                wire=handled.wire,
            )
        return handled

    def _translated(self, handled: Handled) -> Handled:
        if self._dialect is None or not handled.code:
            return handled
        return handled._replace(status=self._dialect.status(handled.status, handled.code))

    def _execute(self, known: Declared, delivery: Delivery) -> Handled:
        outer, self._writes = self._writes, []  # a tool may call another one
        outer_events, self._emitted = self._emitted, []
        outer_headers, self._response_headers = self._response_headers, ()
        self._key_of_call = delivery.key
        try:
            body = self._answer(known, delivery)
            events = tuple(self._emitted)
            return Handled(known.status, body, tuple(self._writes), events=events, wire=self._wire())
        except Refusal as refusal:
            self._roll_back()
            handled = refused(refusal.status, refusal.code, refusal.message)
            return handled._replace(wire=self._wire())
        except BaseException:
            self._roll_back()
            raise
        finally:
            self._writes, self._emitted, self._response_headers = outer, outer_events, outer_headers

    def _wire(self) -> tuple[tuple[str, str], ...] | None:
        """Return the headers that the running operation has set, if any."""
        return self._response_headers or None

    def _answer(self, known: Declared, delivery: Delivery) -> Any:
        if delivery.target_key is not None:
            return self._undo_by_key(known, delivery.target_key)
        args = delivery.args
        check_args(known, args)
        operation = known.operation
        if operation.name == LOOKUP:
            return self._look_up(args["operation"], args["key"])
        previous = None if operation.restores is None else self._previous(operation, operation.restores, args)
        if known.takes_if_match:
            body = known.fn(self, **args, if_match=delivery.if_match)
        else:
            body = known.fn(self, **args)
        return body if previous is None else {**(body or {}), "previous": previous}

    def _previous(
        self, operation: Operation, restores: tuple[str, str], args: Record
    ) -> dict[str, Any] | None:
        """Return the value that an undo would restore, for the response."""
        table, field = restores
        if operation.ref is None or field == ANY_FIELD:
            return None
        row = self._table_by_name[table].get(str(args.get(operation.ref)))
        return None if row is None else {field: row.get(field)}

    def _preview(self, delivery: Delivery) -> tuple[Change, ...]:
        """Return the changes that an update would make, without making them."""
        try:
            changes = self._execute(self._declared[delivery.operation], delivery).changes
        except Exception:  # noqa: BLE001  # the call itself raises it again
            return ()
        self._take_back(changes)
        return changes

    def _roll_back(self) -> None:
        self._take_back(self._writes or ())

    def _take_back(self, changes: Sequence[Change]) -> None:
        for table, key, before, _ in reversed(changes):
            rows = self._table_by_name[table].rows
            if before is None:
                rows.pop(key, None)
            else:
                rows[key] = before

    def _look_up(self, operation: str, key: str) -> dict[str, Any]:
        if operation not in self._declared:
            raise Refusal(404, "unknown_operation", f"{self.name} has no operation {operation!r}")
        entry = self.keys.get(key, self.clock.now())
        if entry is None or (entry.operation != operation and entry.state != "fenced"):
            return {"state": "absent", "answer": None}
        done = "applied" if entry.status < 400 else "failed"
        return {"state": done if entry.state == "done" else entry.state, "answer": entry.body}

    def _undo_by_key(self, undo: Declared, key: str) -> Any:
        entry = self.keys.get(key, self.clock.now())
        if entry is None or (entry.status >= 500 and not entry.changes):
            self.keys.fence(key, undo.operation.undoes[0], self.clock.now())
            return {"state": "fenced", "undone": False}
        if entry.state == "fenced":
            return {"state": "fenced", "undone": False}
        if entry.state == "in-flight":
            raise Refusal(409, "key_in_use", f"the call with key {key!r} is still in progress")
        if entry.operation not in undo.operation.undoes:
            raise Refusal(409, "other_operation", f"key {key!r} belongs to {entry.operation}")
        if is_built_in_undo(undo):
            if not entry.is_reverted:  # the rows cannot tell: another write may have set the same values
                revert_writes(self._table_by_name, undo.operation.cls, entry)
                self.keys.mark_reverted(key)
            return {"state": "undone", "undone": True}
        found = reference_of(self._declared[entry.operation].operation, entry.args, entry.body)
        body = undo.fn(self, **{str(undo.operation.ref): found})
        return {**(body or {}), "state": "undone", "undone": True}

    @staticmethod
    def next_version(row: Record) -> int:
        """Return the version for the next write to a row. A row without one gets 1."""
        return next_version(row)

    def emit(self, type: str, data: Record) -> None:  # noqa: A002  # the usual name in webhooks
        """Send an event whose type is listed in `sends`.

        Inside an operation, it is sent once the operation has succeeded. A rejected call sends nothing, and
        neither does a replay of a stored response.
        """
        if self._dialect is None:  # a dialect sends the vendor's events instead
            self._emit(type, data)

    def _emit(self, type: str, data: Record, *, now: bool = False) -> None:  # noqa: A002
        if type not in self.sends:
            raise UsageError(
                f"{self.name} does not declare that it sends {type!r}",
                advice=suggest(type, self.sends) if self.sends else f"Set sends = ({type!r},) in its class.",
            )
        emission = Emission(type, dict(data))
        if self._writes is None or now:
            self.on_outside_event(emission)
        else:
            self._emitted.append(emission)

    def set_header(self, name: str, value: object) -> None:
        """Add a header to the HTTP response of the running operation, also if it then raises `Refusal`."""
        text = str(value)
        if not _HEADER_NAME.fullmatch(name) or not (text.isascii() and text.isprintable()):
            raise UsageError(
                f"{self.name} set the invalid header {name!r}: {text!r}",
                advice="Use printable ASCII, and percent-encode anything else.",
            )
        self._response_headers += ((name, text),)

    def broken(self) -> Iterator[tuple[str, str]]:
        """Return the name and message of each violated invariant."""
        for name, method in self._invariant_methods:
            detail = method()
            if detail:
                yield name, str(detail)

    # Support for faults

    def keep_part(self, delivery: Delivery, body: Any, changes: tuple[Change, ...]) -> None:
        """Store the response of a partly applied call, so that its key replays it and can undo it."""
        if delivery.key is not None:
            now = self.clock.now()
            self.keys.done(
                delivery.key, delivery.operation, delivery.args, 200, body, changes=changes, now=now
            )

    @contextmanager
    def without(self, changes: Sequence[Change]) -> Iterator[None]:
        """Return a context in which the state is as if these changes had not been made."""
        snapshot = self.snapshot()
        self._take_back(changes)
        try:
            yield
        finally:
            self.restore(snapshot)

    def meanwhile(self, kind: str, effect: Effect) -> None:
        """Make the concurrent write of this kind that the effect's operation declares.

        Without a declared method, "meddled" sets the operation's field to another value. A write that the
        system rejects is skipped.
        """
        described = self._declared[effect.operation].operation
        method = dict(described.meanwhile).get(kind)
        if method is not None:
            with suppress(Refusal):
                getattr(self._dialect or self, method)(effect)
        elif described.restores is not None:
            table, field = described.restores
            for change in effect.changes:
                if change.table == table and change.after is not None:
                    value = change.after.get(field)
                    other = value + 1 if isinstance(value, int) else f"{value} (by somebody else)"
                    self._table_by_name[table].patch(change.key, **{field: other})

    # Snapshots

    def snapshot(self) -> Snapshot:
        """Return the current state, with a shallow copy of each table."""
        return Snapshot(tuple(dict(table.rows) for table in self.tables), dict(self.keys.entries))

    def restore(self, snapshot: Snapshot) -> None:
        """Return to a snapshot. The snapshot remains usable."""
        for table, rows in zip(self.tables, snapshot.tables, strict=True):
            table.rows = dict(rows)
        self.keys.entries = dict(snapshot.keys)

    def reset(self) -> None:
        """Clear all state. Override this to clear state outside tables, and call `super().reset()`."""
        for table in self.tables:
            table.rows = {}
        self.keys.entries = {}


def dialect_of(system: System) -> Translator | None:
    """Return the vendor's dialect that a system speaks, if any."""
    return system._dialect  # noqa: SLF001  # a public name could clash with one in a user's fake


def stores_error(system: System, status: int, code: str = "") -> bool:
    """Return whether the vendor of a system stores this error under the idempotency key."""
    dialect = dialect_of(system)
    return dialect is not None and dialect.stores_error(status, code)


def _ignore(_change: object) -> None:
    """Do nothing. A system outside a world has no listener for writes and events."""
