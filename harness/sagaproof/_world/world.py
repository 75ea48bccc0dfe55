"""The systems, clock, ids and event log of one run. Only this module records effects."""

import copy
import sysconfig
import traceback
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final, NamedTuple, Protocol, runtime_checkable

from sagaproof._model.effect import Binding, Change, Effect, Record
from sagaproof._model.event import Applied, Event, InvariantFailed, Rejected, Wrote
from sagaproof._model.fault import FORWARDED
from sagaproof._model.operation import ANY_FIELD, Operation, TableInfo, event_source
from sagaproof._world.active_effects import ActiveEffects
from sagaproof._world.clock import Clock, Ids
from sagaproof._world.delivery import Delivery, Emission, Handled, Undone
from sagaproof._world.own_errors import internal_error, is_from_own_code, is_own
from sagaproof._world.references import amount_of, reference_of, unread_declaration
from sagaproof._world.restores import is_partial_restore, writes_back
from sagaproof._world.system import System, dialect_of
from sagaproof._world.table import Table
from sagaproof.errors import HostClash, SagaproofError, UsageError

_LIBRARIES: Final = (str(Path(__file__).parent), sysconfig.get_path("stdlib"), sysconfig.get_path("purelib"))


_NOT_TRANSFERRED: Final = frozenset(vars(System)) | {
    *("clock", "ids", "keys", "tables", "on_outside_write", "on_outside_event"),
    *("_writes", "_emitted", "_table_by_name", "_invariant_methods"),
    *("_declared", "_functions", "_tool_specs", "_wrapped_in", "outcomes"),  # the callables of `world.tool`
}
"""The attributes that sagaproof sets on a system. Any other attribute is state of the user's fake."""


@runtime_checkable
class _RestoresInSteps(Protocol):
    """A dialect with a field that one update cannot always restore."""

    def _begins_restore(self, args: Record, earlier: Change) -> bool:
        """Return whether an update is meant to take back `earlier`, although it is not enough for that."""


class StateWatch(Protocol):
    """Reads the state that the test shows with `state=`."""

    def around(self, call: int, *, is_copy: bool) -> AbstractContextManager[None]:
        """Enclose the work of a service on a call."""

    def forget(self) -> None:
        """Start anew at the end of a set-up."""

    def refuse_call(self, operation: str) -> None:
        """Raise if the caller is reading the state."""


class WorldState(NamedTuple):
    """The state of a `World`, for transfer to another operating system process."""

    new_events: list[Event]
    clock: Clock
    ids: Ids
    standing: ActiveEffects
    outbox: list[tuple[System, Emission]]
    error: SagaproofError | None
    declared: dict[str, Operation]
    systems: dict[str, tuple[dict[str, Any], Any]]


class World:
    """All systems of a run. During a run, calls reach them through `deliver`.

    `outbox` holds the undelivered events, oldest first. `declared` are the operations that belong to no
    system class. `error` is the first bug in a fake or a declaration in this run; it is stored because the
    code under test may catch it.
    """

    def __init__(self, systems: Iterable[System]) -> None:
        self.clock = Clock()
        self.ids = Ids()
        self.log: list[Event] = []
        self.standing = ActiveEffects()
        self.outbox: list[tuple[System, Emission]] = []
        self.error: SagaproofError | None = None
        self.watch: StateWatch | None = None
        self._systems = _by_name(systems)
        self.systems: Mapping[str, System] = MappingProxyType(self._systems)
        self.operations: dict[str, Operation] = {}
        self.declared: dict[str, Operation] = {}
        self.tables: dict[tuple[str, str], TableInfo] = {}
        for system in self.systems.values():
            self._join(system)
        self._dialects = [one for one in map(dialect_of, self.systems.values()) if one is not None]
        self.clock.on_move = self.catch_up
        self.has_database = any(operation.is_commit for operation in self.operations.values())
        self.uncommitted: Callable[[int | None], tuple[str, ...]] = lambda _saga: ()
        """Returns the tables in which one saga, or with None any, has uncommitted writes."""

    def add(self, system: System) -> None:
        """Add a system that a run has discovered, or the new operations of one."""
        self._systems[system.name] = system
        self._join(system)

    def _join(self, system: System) -> None:
        system.clock, system.ids = self.clock, self.ids

        def wrote(change: Change, name: str = system.name) -> None:
            self.log.append(Wrote(self.clock.elapsed, name, change, system._cause))  # noqa: SLF001
            system.keys.mark_overwritten(change)

        def sent(emission: Emission) -> None:
            self.outbox.append((system, emission))

        system.on_outside_write, system.on_outside_event = wrote, sent
        if (dialect := dialect_of(system)) is not None:
            dialect.effects_of_run = lambda: [e for e in self.standing.effects if e.system == system.name]
        self.operations |= {op.full: op for op in system.operations().values()}
        if system.sends:
            self._join_events(event_source(system.name))
        self.tables |= {(info.system, info.name): info for info in system.table_infos()}

    def _join_events(self, source: Operation) -> None:
        if source.full in self.operations:
            raise UsageError(
                f"the operation {source.full} conflicts with the name of the events of {source.system}",
                advice="Give the operation another name.",
            )
        self.operations[source.full] = source

    def declare(self, operations: Iterable[Operation]) -> None:
        """Add operations that the code under test has declared, in this process or another."""
        added = {operation.full: operation for operation in operations}
        self.declared |= added
        self.operations |= added

    def catch_up(self) -> None:
        """Let each vendor do what has become due by now, such as renewing a subscription."""
        for dialect in self._dialects:
            dialect.catch_up()

    def reset(self) -> None:
        """Start a new run: empty the systems and the log, and reset the clock and the ids."""
        self.clock.begin()
        self.ids.reset()
        self.log = []
        self.standing = ActiveEffects()
        self.outbox = []
        self.error = self.watch = None
        for system in self.systems.values():
            system.reset()

    def export(self, logged: int) -> WorldState:
        """Return the state for a forked process that already has the first `logged` events."""
        clock = copy.copy(self.clock)
        clock.on_move = None  # it belongs to this process
        return WorldState(
            new_events=self.log[logged:],
            clock=clock,
            ids=self.ids,
            standing=self.standing,
            outbox=self.outbox,
            error=self.error,
            declared=self.declared,
            systems={name: (_attributes(one), one.snapshot()) for name, one in self.systems.items()},
        )

    def restore(self, state: WorldState) -> None:
        """Continue from the state that another process exported."""
        self.log += state.new_events
        for ours, theirs in ((self.clock, state.clock), (self.ids, state.ids)):  # the systems refer to ours
            for name in ours.__slots__:
                setattr(ours, name, getattr(theirs, name))
        self.clock.on_move = self.catch_up
        self.standing, self.outbox, self.error = state.standing, state.outbox, state.error
        self.declare(state.declared.values())
        for name, (attributes, snapshot) in state.systems.items():
            vars(self.systems[name]).update(attributes)
            self.systems[name].restore(snapshot)

    def end_set_up(self) -> None:
        """Keep what earlier calls wrote as the initial state, and drop the calls from the log."""
        log: list[Event] = []
        for event in self.log:
            if isinstance(event, Applied):
                log += (Wrote(0.0, event.effect.system, change) for change in event.effect.changes)
            elif isinstance(event, Wrote):
                log.append(event._replace(at=0.0))
        self.log = log
        self.standing = ActiveEffects()
        self.outbox = []
        self.clock.elapsed = self.clock.skipped = 0.0
        if self.watch is not None:
            self.watch.forget()

    def bind(self, operation: Operation, delivery: Delivery) -> Binding | None:
        """Return the effect that a call is meant to undo, before the call is applied."""
        if FORWARDED in operation.traits and not operation.is_update:
            return delivery.undoes and self._bind_step(operation.system, delivery.undoes)
        if delivery.undoes is not None and delivery.undoes.effect is not None:
            step = self.standing.effects[delivery.undoes.effect]
            return Binding(step.call, step.id, is_named=operation.is_update)
        if operation.restores is None or operation.restores[1] != ANY_FIELD:
            return self.standing.bind(operation, delivery.args)
        system, table = self.systems[operation.system], operation.restores[0]
        updates = list(self.standing.updates(system.name, table))
        if not updates:
            return None
        changes = system._preview(delivery)  # noqa: SLF001  # not for subclasses
        dialect: object = dialect_of(system)
        in_steps = dialect if isinstance(dialect, _RestoresInSteps) else None
        for effect, earlier in updates:
            is_begun = in_steps is not None and in_steps._begins_restore(delivery.args, earlier)  # noqa: SLF001
            if is_begun or writes_back(self.tables[system.name, table], earlier, changes):
                return Binding(effect.call, effect.id, certain=False)
        return None

    def _bind_step(self, system: str, undone: Undone) -> Binding:
        binding = self.standing.bind_row(system, undone.row)
        return binding._replace(others=tuple(call for call in undone.others if call != binding.call))

    def deliver(
        self,
        system: System,
        delivery: Delivery,
        call: int,
        undoes: Binding | None,
        *,
        late: bool = False,
        again: bool = False,
    ) -> Handled:
        """Apply a delivery, log its effect, and check the system's invariants."""
        if self.watch is None:
            return self._deliver(system, delivery, call, undoes, late=late, again=again)
        operation = self.operations[f"{system.name}.{delivery.operation}"]
        with self.watch.around(call, is_copy=again and not operation.keyed and not operation.undoes):
            return self._deliver(system, delivery, call, undoes, late=late, again=again)

    def _deliver(
        self,
        system: System,
        delivery: Delivery,
        call: int,
        undoes: Binding | None,
        *,
        late: bool,
        again: bool,
    ) -> Handled:
        try:
            handled = system.handle(delivery)
            if handled.changes:
                self._commit(system, delivery, handled, call, undoes, late=late, again=again)
        except SagaproofError as error:
            self.error = self.error or error
            raise
        except Exception as error:
            if system._wraps_user_code:  # noqa: SLF001  # not for subclasses of users
                raise
            raise self.keep_error(system, f"the fake of {system.name}.{delivery.operation}", error) from error
        if handled.events:
            self.outbox.extend((system, emission) for emission in handled.events)
        if not handled.changes and not handled.ok:
            self.log.append(Rejected(self.clock.elapsed, call, handled.status, handled.code, late))
        return handled

    def keep_error(self, part: object, name: str, error: Exception) -> SagaproofError:
        """Store and return the harness error for an exception of a fake or a dialect, blaming its author."""
        if isinstance(error, SagaproofError):
            kept = error
        elif is_own(type(part).__module__) and is_from_own_code(error):
            kept = internal_error(error)
        else:
            kept = _error_of_fake(name, error)
        self.error = self.error or kept
        return kept

    def deliver_part(
        self,
        system: System,
        delivery: Delivery,
        part: tuple[Delivery, list[Any]],
        call: int,
        undoes: Binding | None,
    ) -> Handled:
        """Apply only some items of a bulk call, and store that response under its key.

        The response lists the other items as `refused`.
        """
        smaller, left = part
        handled = self.deliver(system, smaller, call, undoes)
        if not handled.ok:
            return handled
        body = handled.body
        if isinstance(body, Mapping):
            body = {**body, "refused": [*body.get("refused", ()), *left]}
        system.keep_part(delivery, body, handled.changes)
        return handled._replace(body=body)

    def read_stale(self, system: System, delivery: Delivery) -> Handled:
        """Return the response of a replica that lacks the system's latest effect."""
        latest = next((e for e in reversed(self.standing.effects) if e.system == system.name), None)
        with system.without(() if latest is None else latest.changes):
            return system.handle(delivery)

    def _commit(
        self,
        system: System,
        delivery: Delivery,
        handled: Handled,
        call: int,
        undoes: Binding | None,
        *,
        late: bool,
        again: bool,
    ) -> None:
        operation = self.operations[f"{system.name}.{delivery.operation}"]
        ref = reference_of(operation, delivery.args, handled.body)
        amount = amount_of(operation, delivery.args, handled.body)
        is_unread = (operation.ref and ref is None) or (operation.amount and amount is None)
        if is_unread and delivery.target_key is None and FORWARDED not in operation.traits:
            self.error = self.error or unread_declaration(operation, delivery.args, handled.body)
        effect = Effect(
            id=len(self.standing.effects),
            call=call,
            system=system.name,
            operation=delivery.operation,
            cls=operation.cls,
            ref=None if ref is None else str(ref),
            amount=amount if isinstance(amount, int) else None,
            key=delivery.key,
            args=delivery.args,
            changes=handled.changes,
            undoes=None if operation.is_commit else self._target(undoes),
            environment=again and not operation.keyed and not operation.undoes,
            replaces=handled.replaces,
        )
        undone = handled.undone
        if undone is not None and FORWARDED in operation.traits:
            undoes = self.standing.bind_row(system.name, undone.row)  # after a retry, it may be another step
            effect = effect._replace(undoes=undoes.effect, amount=undone.amount, out_of=undone.out_of)
        elif undone is not None and effect.undoes is not None:
            effect = effect._replace(amount=undone.amount, out_of=undone.out_of)
        target = None if effect.undoes is None else self.standing.effects[effect.undoes]
        is_partial = target is not None and is_partial_restore(effect, target, operation, self.tables)
        at = self.clock.elapsed
        further = [self.standing.bind_row(system.name, row) for row in undone.further_rows] if undone else []
        applied = Applied(
            at, effect, late, again, tuple(one.effect for one in further if one.effect is not None)
        )
        try:
            self.standing.add(effect, operation, is_undo=undoes is not None, is_partial=is_partial)
            self.log.append(applied)
        except BaseException:  # such as the watchdog's; the id of an effect is its number in the log
            if len(self.standing.effects) > effect.id and self.log[-1] is not applied:
                self.log.append(applied)
            raise
        for name, detail in system.broken():
            self.log.append(InvariantFailed(at, system.name, name, detail))

    def _target(self, undoes: Binding | None) -> int | None:
        """Return the effect that an undo compensates, even if only its call was known in advance."""
        if undoes is None:
            return None
        if undoes.effect is not None:
            return undoes.effect
        found = None if undoes.call is None else self.standing.of_call(undoes.call)
        return None if found is None else found.id


def _by_name(systems: Iterable[System]) -> dict[str, System]:
    named: dict[str, System] = {}
    hosts: dict[str, str] = {}
    for system in systems:
        if system.name in named:
            raise UsageError(
                f"two systems are named {system.name!r}", advice="Give one of them another name."
            )
        named[system.name] = system
        for host in system.hosts:
            if host in hosts:
                raise HostClash(
                    f"host {host!r} belongs to both {hosts[host]!r} and {system.name!r}",
                    advice="Give one of them other hosts.",
                )
            hosts[host] = system.name
    return named


def _error_of_fake(name: str, error: Exception) -> UsageError:
    innermost = traceback.extract_tb(error.__traceback__)[::-1]
    frame = next((one for one in innermost if not one.filename.startswith(_LIBRARIES)), innermost[0])
    return UsageError(
        f"{name} raised {type(error).__name__}: {error}",
        where=f"{frame.filename}:{frame.lineno}",
        advice="Fix the fake. To refuse a call, raise sagaproof.Refusal.",
    )


def _attributes(system: System) -> dict[str, Any]:
    """Return the state that a system keeps outside its tables and idempotency keys."""
    own = vars(system).items()
    return {
        name: value for name, value in own if name not in _NOT_TRANSFERRED and not isinstance(value, Table)
    }
