"""The result of the judge, and how it replaces the guesses of the gate in the events of a run."""

from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from sagaproof._model.changes import Field
from sagaproof._model.claim import Ending, ErrorLink
from sagaproof._model.effect import Binding
from sagaproof._model.event import (
    Applied,
    Called,
    ConcurrentWrite,
    Ended,
    Event,
    Finished,
    Landed,
    Redelivered,
    Rejected,
    Responded,
    StateChanged,
)
from sagaproof._model.history import History
from sagaproof._model.point import Phase
from sagaproof._model.updates.writes import WriteAttempt, attempt_behind


class WriteKind(Enum):
    """What a write is to its saga."""

    STEP = auto()
    RELEASE = auto()  # a step that takes an earlier one back
    RESTORE = auto()
    MARK = auto()


class WriteRole(NamedTuple):
    """The kind of a call, and the call and the effect that it takes back. `others` is as in `Binding`."""

    kind: WriteKind
    target: int | None = None
    effect: int | None = None
    others: tuple[int, ...] = ()


@dataclass(slots=True)
class Judgement:
    """Calls are given by the position of their first attempt, and effects by their ids."""

    writes: dict[int, WriteAttempt]
    roles: dict[int, WriteRole] = field(default_factory=dict)
    targets: dict[int, int] = field(default_factory=dict)
    """For each effect that restores a field, the effect that had replaced its value."""
    taken_back: dict[int, list[int]] = field(default_factory=dict)
    """For each effect, those of which nothing is left after it."""
    assumed: frozenset[Field] = frozenset()
    """The fields of mocks whose first values no response has shown."""


def rewritten(history: History, judgement: Judgement) -> History:
    """Return a history whose calls are grouped and bound as judged. Their points stay as they are."""
    rewriter = _Rewriter(history, judgement)
    result = history.bare()
    result.events = [rewriter.event(position, event) for position, event in enumerate(history.events)]
    if rewriter.renumbers:
        result.logs, result.remarks = (
            tuple(one._replace(errors=rewriter.links(one.errors)) for one in records)
            for records in (history.logs, history.remarks)
        )
    return result


class _Rewriter:
    def __init__(self, history: History, judgement: Judgement) -> None:
        self._history = history
        self._judgement = judgement
        first_attempts = {
            arrival.position: judgement.writes[arrival.position].call
            if arrival.position in judgement.writes
            else call.started
            for call in history.calls
            for arrival in call.arrivals
        }
        numbers = {first: number for number, first in enumerate(sorted(set(first_attempts.values())))}
        self._number = {position: numbers[first] for position, first in first_attempts.items()}
        """The number of the call of each attempt, by position."""
        self.renumbers = any(
            self._number[arrival.position] != call.index
            for call in history.calls
            for arrival in call.arrivals
        )
        self._is_compensating = False

    def event(self, position: int, event: Event) -> Event:
        """Return an event as it is after the judgement."""
        if isinstance(event, Called):
            return self._called(position, event)
        if isinstance(event, Applied):
            return self._applied(position, event)
        return self._renumbered(position, event) if self.renumbers else event

    def _called(self, position: int, called: Called) -> Called:
        write = self._judgement.writes.get(position)
        if write is not None:
            role = self._judgement.roles[write.call]
            phase = Phase.FORWARD if role.kind is WriteKind.STEP else Phase.UNDO
            self._is_compensating |= phase is Phase.UNDO and not write.operation.is_commit
            called = called._replace(phase=phase, undoes=self._binding(role), sets=write.sets)
        elif called.phase is Phase.UNDO:
            self._is_compensating = True
            if self.renumbers and called.undoes is not None:
                called = called._replace(
                    undoes=called.undoes._replace(call=self._of_call(called.undoes.call))
                )
        elif called.phase is Phase.QUERY and not self._is_compensating:
            called = called._replace(phase=Phase.FORWARD)
        if not self.renumbers:
            return called
        return called._replace(
            call=self._number[position], retried_commit=self._of_call(called.retried_commit)
        )

    def _binding(self, role: WriteRole) -> Binding | None:
        if role.target is None:
            return None
        others = tuple(self._number[other] for other in role.others)
        return Binding(
            self._number[role.target],
            role.effect,
            certain=not {change.field for change in self._judgement.writes[role.target].sets}
            <= self._judgement.assumed,
            is_rollback=role.kind is WriteKind.RESTORE,
            others=others,
        )

    def _applied(self, position: int, applied: Applied) -> Applied:
        effect, judgement = applied.effect, self._judgement
        operation = self._history.calls[effect.call].operation
        if self.renumbers:
            effect = effect._replace(call=self._at(effect.call, position, is_late=applied.late))
        if effect.id not in judgement.taken_back or operation.is_commit:
            return applied if effect is applied.effect else applied._replace(effect=effect)
        effect = effect._replace(
            operation=operation.name, cls=operation.cls, undoes=judgement.targets.get(effect.id)
        )
        return applied._replace(effect=effect, takes_back=tuple(judgement.taken_back[effect.id]))

    def _renumbered(self, position: int, event: Event) -> Event:
        if isinstance(event, Responded):
            attempts = self._history.calls[event.call].arrivals
            attempt = next((one for one in attempts if one.told_position == position), attempts[0])
            return event._replace(call=self._number[attempt.position])
        if isinstance(event, Rejected | Landed | ConcurrentWrite):
            is_late = isinstance(event, Landed) or (isinstance(event, Rejected) and event.late)
            return event._replace(call=self._at(event.call, position, is_late=is_late))
        if isinstance(event, StateChanged) and event.call is not None:
            return event._replace(call=self._at(event.call, position, is_late=self._lands_next(position)))
        if isinstance(event, Ended):
            return Ended(event.at, self._ending(event.ending), event.last and self._ending(event.last))
        if isinstance(event, Finished | Redelivered) and event.ending is not None:
            return event._replace(ending=self._ending(event.ending))
        return event

    def _lands_next(self, position: int) -> bool:
        later = (one for one in self._history.events[position:] if isinstance(one, Landed | Responded))
        return isinstance(next(later, None), Landed)

    def _of_call(self, call: int | None) -> int | None:
        return None if call is None else self._number[self._history.calls[call].started]

    def _at(self, call: int, position: int, *, is_late: bool) -> int:
        return self._number[attempt_behind(self._history.calls[call], position, is_late=is_late).position]

    def _ending(self, ending: Ending) -> Ending:
        return ending._replace(errors=self.links(ending.errors))

    def links(self, errors: tuple[ErrorLink, ...]) -> tuple[ErrorLink, ...]:
        """Renumber a chain of exceptions. Each names its call as the gate has numbered it."""
        return tuple(link._replace(call=self._of_error(link)) for link in errors)

    def _of_error(self, link: ErrorLink) -> int | None:
        if link.call is None or link.call >= len(self._history.calls):
            return link.call
        arrivals = self._history.calls[link.call].arrivals
        attempt = next((one for one in arrivals if one.called.point.attempt == link.attempt), arrivals[0])
        return self._number[attempt.position]
