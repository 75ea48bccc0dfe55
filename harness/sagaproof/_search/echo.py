"""The echo of a fault: what of the rest of its run another fault in its place could have reached.

Faults that look alike mostly differ in how far they reach: one attempt, the whole call, its operation, its
system, the next process. Where two runs have the same echo, there was the same occasion for that to show.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from itertools import dropwhile, takewhile
from typing import Any, Final

from sagaproof._model.event import Called, Died, Landed, Meddled, Noted, Sent
from sagaproof._model.faults import FAULTS
from sagaproof._model.history import History
from sagaproof._model.plan import Injection
from sagaproof._model.point import Point

__all__ = ["echo"]

_POINTS: Final = frozenset({Called, Noted, Sent})
_LATE: Final = frozenset({Landed, Meddled})


def echo(history: History, added: Injection) -> Hashable:
    """How often the call came again, whether its operation or system were called, and whether anybody died.

    Of a fault that ended in a death: the way there, and how much came late, before it or after.
    """
    at = added.point
    events: list[Any] = history.events
    rest = [*dropwhile(lambda event: type(event) not in _POINTS or event.point != at, events)][1:]
    dies = Died in history.kinds and any(type(event) is Died for event in rest)
    if dies and (FAULTS[added.fault].may_kill or history.crash_state is not None):
        way = _points(takewhile(lambda event: type(event) is not Died, rest))
        late = sum(type(event) in _LATE for event in rest)
        return (tuple(point.operation for point in way), late, history.crash_state is None)
    system = at.operation.partition(".")[0] + "."
    near = [point for point in _points(rest) if point.operation.startswith(system)]
    calls = [point.n for point in near if point.operation == at.operation]
    again = calls.count(at.n)
    return (again, len(calls) > again, len(near) > len(calls), dies)


def _points(events: Iterable[Any]) -> list[Point]:
    return [event.point for event in events if type(event) in _POINTS]
