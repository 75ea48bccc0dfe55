"""The echo of a fault: what of the rest of its run another fault in its place could have reached.

Faults that look alike mostly differ in how far they reach: one attempt, the whole call, its operation, its
system, the next process. Where two runs have the same echo, there was the same occasion for that to show.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from itertools import dropwhile, takewhile
from typing import Any, Final

from sagaproof._model.event import Called, Died, Ended, Landed, Meddled, Noted, Sent
from sagaproof._model.faults import FAULTS
from sagaproof._model.history import History
from sagaproof._model.plan import Injection

__all__ = ["echo"]

_POINTS: Final = frozenset({Called, Noted, Sent})
_LATE: Final = frozenset({Landed, Meddled})


def echo(history: History, added: Injection) -> Hashable:
    """How often the call came again, whether its operation or system were called, and whether anybody died.

    Other calls that have a fault of their own show nothing, nor does what comes after the end of the saga.

    Of a fault that ended in a death: the way there, and how much came late, before it or after.
    """
    at = added.point
    events: list[Any] = history.events
    rest = [*dropwhile(lambda event: type(event) not in _POINTS or event.point != at, events)][1:]
    dies = Died in history.kinds and any(type(event) is Died for event in rest)
    if dies and (FAULTS[added.fault].may_kill or history.crash_state is not None):
        way = _arrivals(rest, until=Died)
        late = sum(type(event) in _LATE for event in rest)
        return (tuple(one.point.operation for one in way), late, history.crash_state is None)
    system = at.operation.partition(".")[0] + "."
    own = added.fault if FAULTS[added.fault].macro else None
    later = _arrivals(rest, until=Ended)
    again = sum(one.point[:2] == at[:2] for one in later)
    others = {one.point.operation for one in later if one.fault in {None, own} and one.point[:2] != at[:2]}
    return (
        again,
        at.operation in others,
        any(name.startswith(system) for name in others - {at.operation}),
        dies,
    )


def _arrivals(events: Iterable[Any], *, until: type) -> list[Called | Noted | Sent]:
    return [
        event for event in takewhile(lambda one: type(one) is not until, events) if type(event) in _POINTS
    ]
