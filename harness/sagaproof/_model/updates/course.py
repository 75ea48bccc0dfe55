"""Compare the course of a run with the fault-free one, to tell the saga's steps from its reactions."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field
from typing import Final

from sagaproof._model.changes import FieldChange
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Record
from sagaproof._model.event import (
    Died,
    GaveUp,
    Redelivered,
    Relayed,
    Restarted,
    ToolRequested,
    ToolReturned,
)
from sagaproof._model.history import Call, History, once_per_history
from sagaproof._model.masking import mask
from sagaproof._model.operation import MCP_RESULT, EffectClass, Operation
from sagaproof._model.point import Phase
from sagaproof._model.timestamps import without_timestamps
from sagaproof._model.tool_calls import untroubled_maker
from sagaproof._model.updates.writes import WriteAttempt, request_of

_BOUNDS: Final = frozenset({ToolRequested, ToolReturned, Died, Restarted, Redelivered})

_DIGITS: Final = 9


@dataclass(slots=True, eq=False)
class Stretch:
    """A part of a run that succeeds or fails as a whole: a turn of an agent, or all that is outside turns.

    `name` is the same for its counterpart in another run. `due` has the writes that the counterpart in the
    fault-free run makes, and this one has not made yet; it is None if there is no counterpart. The event at
    which it `ended`, such as a crash, belongs to it.
    """

    name: Hashable
    began: int
    ended: int
    has_failed: bool
    due: Counter[Hashable] | None = None
    requests: list[Hashable] = field(default_factory=list)
    has_successful_tool: bool = False

    @property
    def is_parallel(self) -> bool:
        """Whether it is a turn with several tool calls, whose writes may come in any order."""
        return len(self.requests) > 1


class Course:
    """Says of each write whether the saga would also have made it if nothing had gone wrong."""

    def __init__(self, history: History, fault_free: History | None) -> None:
        self._history = history
        self._created = _created_keys(history)
        self._starts: list[int] = []
        self._stretches: list[Stretch] = []
        self._divide()
        if fault_free is not None:
            usual = _usual_writes(fault_free)
            for stretch in self._stretches:
                if stretch.name in usual:
                    stretch.due = usual[stretch.name].copy()
        self._failures = self._find_failures()

    def stretch_at(self, position: int) -> Stretch:
        """Return the stretch to which a position belongs."""
        return self._stretches[bisect_right(self._starts, position) - 1]

    def is_after_failure(self, position: int) -> bool:
        """Return whether anything has gone wrong in a stretch before this position."""
        began = self.stretch_at(position).began
        return any(began <= failure < position for failure in self._failures)

    def takes_due(self, write: WriteAttempt, decisive: Iterable[FieldChange]) -> bool:
        """Return whether the fault-free run makes a write that is still to come here, and tick it off.

        Of a commit, only the `decisive` changes are compared. The text of an error may well differ.
        """
        due = self.stretch_at(write.position).due
        operation, args = write.operation, write.called.args
        if due is None:
            return False
        names = self._names(operation, args, decisive)
        if not all(due[name] > 0 for name in names):
            return False
        due.subtract(self._names(operation, args, write.sets) if operation.is_commit else names)
        return True

    def requests_for(self, write: WriteAttempt) -> list[str]:
        """Return the outcomes of the parallel tool calls whose own work a write is.

        `set_status(status="solved")` makes its step, although `issue_credit` has just failed beside it. The
        arguments show that. A tool such as `reopen()` has to be the only possible maker, and to succeed.
        """
        stretch, events = self.stretch_at(write.position), self._history.events
        if not stretch.is_parallel:
            return []
        maker = untroubled_maker(events, write.position)
        outcomes: dict[int, str] = {}
        for event in events[stretch.began : stretch.ended + 1]:
            if isinstance(event, ToolRequested):
                if write.sets and all(change.after in event.args.values() for change in write.sets):
                    outcomes[event.step] = "unknown"
            elif isinstance(event, ToolReturned):
                has_maker_succeeded = event.step == maker and event.outcome == "ok"
                if event.step in outcomes or has_maker_succeeded:
                    outcomes[event.step] = event.outcome
        return list(outcomes.values())

    def has_started_again(self, position: int) -> bool:
        """Return whether the saga has reacted to the latest failure by repeating its work.

        A mail fails, and the saga issues its credit, closes its ticket and sends the mail once more. The
        update looks like a restore with the wrong value. The calls around it show that it is a step.
        """
        stretch = self.stretch_at(position)
        failure = max((at for at in self._failures if stretch.began <= at < position), default=None)
        if failure is None:
            return False
        before: set[Hashable] = set()
        after: set[Hashable] = set()
        for call in self._history.calls:
            if call.sets_fields or call.phase is not Phase.FORWARD or call.operation.cls is EffectClass.READ:
                continue
            for arrival in call.arrivals:
                if stretch.began <= arrival.position < stretch.ended:
                    requests = before if arrival.position <= failure else after
                    requests.add(self._masked(request_of(call.operation, arrival.called.args)))
        return not before.isdisjoint(after)

    def is_of_new_attempt(self, write: WriteAttempt) -> bool:
        """Return whether a write is to objects that the saga has created since the latest failure."""
        history = self._history
        failure = max((at for at in self._failures if at < write.position), default=write.position)
        since = (one for one in history.effects if failure < history.applied_at[one.id] < write.position)
        created = {change.key for effect in since for change in effect.changes if change.before is None}
        keys = {change.field.key for change in write.sets} or {write.subject[1]}
        return keys <= created

    def may_set_back(self, position: int) -> bool:
        """Return whether setting an old value is a step at this position, although it is not due.

        If a saga fails although no call does, as when it finds an order invalid, then it is a restore.
        """
        stretch = self.stretch_at(position)
        if self.is_after_failure(position):
            return False
        if stretch.has_successful_tool:  # `reopen` succeeds beside a `reply` that is refused without a call
            return True
        has_later_failure = any(position <= failure <= stretch.ended for failure in self._failures)
        return not stretch.has_failed or (stretch.due is None and has_later_failure)

    def steps(self) -> dict[Hashable, Counter[Hashable]]:
        """Return the writes that are steps in a run that has been judged, by the name of their stretch."""
        steps: dict[Hashable, Counter[Hashable]] = {}
        made: dict[Stretch, Counter[Hashable]] = {stretch: Counter() for stretch in self._stretches}
        for call in filter(_is_step, self._history.calls):
            made[self.stretch_at(call.started)].update(
                self._names(call.operation, call.first.args, call.first.sets)
            )
        for stretch, names in made.items():
            steps[stretch.name] = steps.get(stretch.name, Counter()) | names
        return steps

    def _names(self, operation: Operation, args: Record, sets: Iterable[FieldChange]) -> list[Hashable]:
        """Describe a write without the ids and times that differ between runs."""
        if operation.is_commit:
            return [self._masked((one.field, _value_or_amount(one))) for one in sets]
        return [self._masked(request_of(operation, args))]

    def _masked(self, value: object) -> Hashable:
        return without_timestamps(mask(value, self._created))

    def _divide(self) -> None:
        history = self._history
        end, has_failed = len(history.events), history.claim is not Claim.COMPLETED
        outside = self._begin(0, Stretch(None, 0, end, has_failed))
        turn, waiting = outside, set[int]()
        for position, event in enumerate(history.events if history.kinds & _BOUNDS else ()):
            if isinstance(event, ToolRequested):
                if not waiting:
                    turn = self._begin(position, Stretch((), position, end, has_failed=False))
                waiting.add(event.step)
                turn.requests.append(self._masked(event.args))
                turn.name = tuple(turn.requests)
            elif isinstance(event, ToolReturned) and event.step in waiting:
                waiting.remove(event.step)
                turn.has_failed |= event.outcome != "ok"
                turn.has_successful_tool |= event.outcome == "ok"
                if not waiting:
                    turn.ended = position
                    self._begin(position, outside)
            elif _is_lost_result(event) and waiting and not turn.is_parallel:
                # The model asks again within the same request, so the tool's steps are due again.
                turn.ended = position
                turn = self._begin(position, Stretch(turn.name, position + 1, end, has_failed=False))
            elif isinstance(event, Died | Restarted | Redelivered):
                if waiting:
                    turn.ended, turn.has_failed = position, True
                waiting.clear()
                if isinstance(event, Redelivered):
                    outside.has_failed = event.ending is None or event.ending.claim is not Claim.COMPLETED
                # The saga may start again, and then all of its steps are due again.
                outside = self._begin(position, Stretch(None, 0, end, has_failed))

    def _find_failures(self) -> list[int]:
        """Return the positions at which something went wrong that the saga may react to."""
        history = self._history
        failures = [at for at, relayed in history.failed_relays.items() if not relayed.was_resent]
        if history.kinds & {GaveUp, Died, Restarted}:
            events = enumerate(history.events)
            failures += (at for at, event in events if isinstance(event, GaveUp | Died | Restarted))
        for call in history.calls:
            for arrival in call.arrivals:
                if arrival.called.fault is None and arrival.told is not None and arrival.told.ok:
                    continue
                # If all ends well, a retry has dealt with it.
                if not call.ok or self.stretch_at(arrival.position).has_failed:
                    failures.append(arrival.position)
        return failures

    def _begin(self, position: int, stretch: Stretch) -> Stretch:
        self._starts.append(position)
        self._stretches.append(stretch)
        return stretch


def _value_or_amount(change: FieldChange) -> object:
    """Return what a commit adds to a number, or else its value. A skipped item shifts later balances."""
    before, after = change.before, change.after
    if isinstance(before, int | float) and isinstance(after, int | float):
        return (round(after - before, _DIGITS),)  # unlike any value of a column
    return after


@once_per_history
def _usual_writes(fault_free: History) -> dict[Hashable, Counter[Hashable]]:
    return Course(fault_free, None).steps()


def _is_lost_result(event: object) -> bool:
    return isinstance(event, Relayed) and bool(event.fault) and event.point.operation == MCP_RESULT.full


def _is_step(call: Call) -> bool:
    if not call.sets_fields:
        return False
    return call.phase is Phase.FORWARD or (call.undoes is not None and not call.undoes.is_rollback)


def _created_keys(history: History) -> frozenset[str]:
    return frozenset(
        change.key for effect in history.effects for change in effect.changes if change.before is None
    )
