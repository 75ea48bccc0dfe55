"""Collect the attempts to set fields: what each asks for, and which of them are retries of one call."""

from collections.abc import Hashable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from sagaproof._model.changes import Field, FieldChange, field_changes
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect, Record
from sagaproof._model.event import Applied, Called, GaveUp
from sagaproof._model.fault import Application
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.masking import mask
from sagaproof._model.operation import Operation
from sagaproof._model.timestamps import without_timestamps


@dataclass(slots=True, eq=False)
class WriteAttempt:
    """An attempt of an update or a commit. `sets` has what it asks for, whether or not it was applied."""

    position: int
    called: Called
    operation: Operation
    has_succeeded: bool
    effects: list[Effect]
    sets: tuple[FieldChange, ...] = ()
    retries: WriteAttempt | None = None
    """The first attempt of its call, if it is a later one."""
    is_reaction: bool = False
    """Whether its call has been judged a restore or a mark."""
    call: int = field(init=False)
    """The position of the first attempt of its call."""

    def __post_init__(self) -> None:
        self.call = self.position

    @property
    def subject(self) -> tuple[str, str]:
        """The operation, and the object that the request names."""
        return self.operation.full, str(self.called.args.get(self.operation.ref or ""))


def writes_of(history: History) -> dict[int, WriteAttempt]:
    """Return the attempts of a run by position."""
    writes = [write for call in history.calls if call.sets_fields for write in _attempts(history, call)]
    writes.sort(key=lambda write: write.position)
    changed: dict[tuple[str, str], dict[Field, None]] = {}
    for write in writes:
        if write.operation.restores is not None:
            fields = (change.field for change in _applied(history, write))
            changed.setdefault(write.subject, {}).update(dict.fromkeys(fields))
    for write in writes:
        write.sets = _requested(history, write, list(changed.get(write.subject, ())))
    return {write.position: write for write in writes}


def changes_of(history: History, effect: Effect) -> list[FieldChange]:
    """Return the fields that an effect has changed, except those in a journal or an outbox."""
    changes = []
    for change in effect.changes:
        info = history.tables[effect.system, change.table]
        if info.role in {"", "business"}:
            changes += field_changes(info, change)
    return changes


def _attempts(history: History, call: Call) -> Iterator[WriteAttempt]:
    effects: dict[Arrival, list[Effect]] = {}
    for effect in call.effects:
        position = history.applied_at[effect.id]
        applied = history.events[position]
        assert isinstance(applied, Applied)
        effects.setdefault(attempt_behind(call, position, is_late=applied.late), []).append(effect)
    for arrival in call.arrivals:
        has_succeeded = arrival.told is not None and arrival.told.ok
        yield WriteAttempt(
            arrival.position, arrival.called, call.operation, has_succeeded, effects.get(arrival, [])
        )


def attempt_behind(call: Call, position: int, *, is_late: bool) -> Arrival:
    """Return the attempt to which something that its service did at this position belongs."""
    earlier = [arrival for arrival in call.arrivals if arrival.position < position]
    if is_late:
        faults = ((arrival, FAULTS.get(arrival.called.fault or "")) for arrival in earlier)
        earlier = [one for one, fault in faults if fault and fault.applied is Application.LATE] or earlier
    return earlier[-1]


def _applied(history: History, write: WriteAttempt) -> list[FieldChange]:
    return changes_of(history, write.effects[0]) if write.effects else []


def _requested(history: History, write: WriteAttempt, fields: list[Field]) -> tuple[FieldChange, ...]:
    """Return what an attempt asks for. `fields` are those of its object that any attempt has changed."""
    called, operation = write.called, write.operation
    if operation.restores is None:
        return called.sets
    if operation.field_to_restore is not None:
        table, name = operation.restores
        fields = [Field(operation.system, table, write.subject[1], (name,))]
    # A request that fails or changes nothing shows its values only in its arguments.
    arguments = dict(_named_values(called.args))
    sets = {change.field: change for change in _applied(history, write)}
    if write.effects and history.is_late(write.effects[0]):
        # status=pending arrives after the rollback's status=failed. That was not the value at its request.
        sets = {one: _from_first_value(history, one, change.after) for one, change in sets.items()}
    for one in fields:
        if one not in sets and one.path and one.path[-1] in arguments:
            sets[one] = _from_first_value(history, one, arguments[one.path[-1]])
    # HubSpot takes `dealstage=closedwon` for `status=confirmed`. Only its fake can match such a request.
    target = None if called.undoes is None else called.undoes.effect
    if not sets and not write.has_succeeded and target is not None:
        made = changes_of(history, history.effects[target])
        return tuple(FieldChange(one.field, one.after, one.before) for one in made)
    return tuple(sets.values())


def _from_first_value(history: History, field: Field, value: object) -> FieldChange:
    """Return a request for a value. If the field is written before it, the judge corrects what it finds."""
    changes = history.field_writes.get(field)
    return FieldChange(field, changes[0].change.before if changes else value, value)


def _named_values(arguments: Record) -> Iterator[tuple[str, Any]]:
    for name, value in arguments.items():
        yield name, value
        for inner in value if isinstance(value, list) else [value]:
            if isinstance(inner, Mapping):
                yield from _named_values(inner)


def is_failed_undo(history: History, write: WriteAttempt) -> bool:
    """Return whether an attempt on a mock has the address of an undo, and fails until the saga moves on.

    The step status=open and the restore status=open are one request. If it never succeeds, no value tells
    them apart. Only its address shows that the fault-free run does not send it from that place.
    """
    call = history.calls[write.called.call]
    if call.ok or write.called.point.operation == write.operation.full:
        return False
    return not any(write.position < other.started < call.arrivals[-1].position for other in history.calls)


class Retries:
    """Finds the attempts that repeat a call. The same request may also be a new step, or a restore."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._by_key: dict[tuple[str, str], WriteAttempt] = {}
        self._by_request: dict[Hashable, WriteAttempt] = {}
        self._written_at: dict[Field, int] = {}
        """The position of the latest attempt on each field."""

    def link(self, write: WriteAttempt, *, may_restore: bool, parallel_turn: Hashable) -> None:
        """Set `retries` of the next attempt. It `may_restore` if it asks for a value that its field had."""
        if write.operation.is_commit:
            return  # every commit is a call of its own
        called = write.called
        fields_of_mock = frozenset(change.field for change in called.sets)
        request = (parallel_turn, mask(request_of(write.operation, called.args), frozenset()), fields_of_mock)
        earlier = None if called.key is None else self._by_key.get((write.operation.full, called.key))
        equal = self._by_request.get(request)
        if earlier is None and equal is not None and not equal.has_succeeded:
            # In a turn with several tools, another one may set the same field between two attempts.
            is_replaced = parallel_turn is None and self._has_write_between(equal, write)
            if not is_replaced and not self._is_another_call(equal, write, may_restore=may_restore):
                earlier = equal
        if earlier is not None:
            write.retries = earlier.retries or earlier
            write.call, write.is_reaction = earlier.call, earlier.is_reaction
        if called.key is not None:
            self._by_key.setdefault((write.operation.full, called.key), write)
        self._by_request[request] = write
        self._written_at.update((change.field, write.position) for change in write.sets)

    def _has_write_between(self, first: WriteAttempt, second: WriteAttempt) -> bool:
        """An action such as `POST /invoices/7/remind` shows its fields only in an attempt that is applied."""
        fields = [change.field for change in (*first.sets, *second.sets)]
        return any(self._written_at.get(one, first.position) > first.position for one in fields)

    def _is_another_call(self, failed: WriteAttempt, again: WriteAttempt, *, may_restore: bool) -> bool:
        if GaveUp in map(type, self._history.events[failed.position : again.position]):
            return True
        # status=open with the key `step-2` fails, and status=open with the key `undo-1` follows.
        if failed.called.key != again.called.key and (may_restore or self._overlap(failed, again)):
            return True
        if not may_restore or failed.is_reaction:
            return False
        if not again.has_succeeded:
            return is_failed_undo(self._history, again)
        # The step status=open times out, status=open succeeds, and the saga raises the timeout all the same.
        return self._ends_saga(failed, again)

    def _overlap(self, first: WriteAttempt, second: WriteAttempt) -> bool:
        """Return whether an attempt was still under way, as that of an equal tool call in one turn is."""
        arrivals = self._history.calls[first.called.call].arrivals
        return any(one.position == first.position and one.told_position > second.position for one in arrivals)

    def _ends_saga(self, failed: WriteAttempt, again: WriteAttempt) -> bool:
        """Return whether the saga fails because of an attempt, although the same request then succeeds."""
        history = self._history
        if history.claim is Claim.COMPLETED or history.restarted:
            return False
        if blamed := {link.call for link in history.ending.errors} - {None}:
            return failed.called.call in blamed
        later = history.events[again.position :]
        has_other_failure = any(not call.ok and call.started > again.position for call in history.calls)
        return not has_other_failure and GaveUp not in map(type, later)


def request_of(operation: Operation, args: Record) -> object:
    """Return a request without its timestamps, and without what the address of a mock's update adds to it."""
    if operation.restores is None:
        named = (one for one in args.items() if one[0] != operation.ref)
        args = {name: str(value) if isinstance(value, int) else value for name, value in named}
    return operation.full, without_timestamps(args)
