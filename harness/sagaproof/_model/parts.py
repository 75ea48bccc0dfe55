"""Cut the history of one saga, or of one item of a loop, out of a whole run."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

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
    Logged,
    Rejected,
    Responded,
    Rested,
    StateChanged,
    Wrote,
)
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY

OF_A_CALL: Final = (Responded, Rejected, Landed, ConcurrentWrite)
"""The events that only have the number of their call."""


class Part(NamedTuple):
    """The history of a part. `calls` has the number in the whole run of each of its logical calls."""

    history: History
    calls: list[int]


def part_of(history: History, is_own: Sequence[bool], logs: Iterable[Logged]) -> Part:
    """Return the part with some of the events. In it, the other effects are changes by another writer."""
    numbering = _Numbering()
    events: list[Event] = []
    positions: list[int] = []
    for event, is_kept in zip(history.events, is_own, strict=True):
        positions.append(len(events))
        if isinstance(event, Wrote | Rested):
            events.append(event)
        elif is_kept:
            events.append(numbering.apply(event))
        elif isinstance(event, StateChanged):
            events.append(event._replace(call=None, is_foreign=True))
        elif isinstance(event, Applied):
            events += (Wrote(event.at, event.effect.system, change) for change in event.effect.changes)
    positions.append(len(events))
    has_fault = any(getattr(event, "fault", None) for event in events)
    calls = numbering.calls

    def moved(records: Iterable[Logged]) -> tuple[Logged, ...]:
        return tuple(
            one._replace(position=positions[one.position], errors=numbering.links(one.errors))
            for one in records
        )

    part = History(
        history.script,
        history.plan.faults if has_fault else EMPTY,
        events,
        operations=history.operations,
        tables=history.tables,
        injected={one: history.injected[one] for one in history.plan.faults} if has_fault else {},
        dated=history.dated,
        timed=history.timed,
        logs=moved(logs),
        said_anyway={calls[undo]: said for undo, said in history.said_anyway.items() if undo in calls},
    )
    part.is_part, part.remarks = True, moved(history.remarks)
    return Part(part, [call for call in calls if call is not None])


class _Numbering:
    """Numbers the calls and effects of a part from 0, as a history requires."""

    def __init__(self) -> None:
        self.calls: dict[int | None, int] = {}
        self._effects: dict[int | None, int] = {}

    def apply(self, event: Event) -> Event:
        if isinstance(event, Called):
            call = self.calls.setdefault(event.call, len(self.calls))
            retried = self.calls.get(event.retried_commit)
            return event._replace(call=call, undoes=self._binding(event.undoes), retried_commit=retried)
        if isinstance(event, Applied):
            effect = event.effect
            new = self._effects[effect.id] = len(self._effects)
            call, undoes = self.calls[effect.call], self._effects.get(effect.undoes)
            takes_back = tuple(self._effects[one] for one in event.takes_back if one in self._effects)
            return event._replace(
                effect=effect._replace(id=new, call=call, undoes=undoes), takes_back=takes_back
            )
        if isinstance(event, OF_A_CALL) or (isinstance(event, StateChanged) and event.call is not None):
            return event._replace(call=self.calls[event.call])
        return Ended(event.at, self._ending(event.ending)) if isinstance(event, Finished | Ended) else event

    def _binding(self, undoes: Binding | None) -> Binding | None:
        return undoes and undoes._replace(
            call=self.calls.get(undoes.call),
            effect=self._effects.get(undoes.effect),
            others=tuple(self.calls[other] for other in undoes.others if other in self.calls),
        )

    def _ending(self, ending: Ending) -> Ending:
        return ending._replace(errors=self.links(ending.errors))

    def links(self, errors: tuple[ErrorLink, ...]) -> tuple[ErrorLink, ...]:
        """Renumber a chain of exceptions."""
        return tuple(link._replace(call=self.calls.get(link.call)) for link in errors)
