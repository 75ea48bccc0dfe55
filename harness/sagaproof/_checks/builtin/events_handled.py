"""`events-handled`: a handler accepts each event before its sender gives up."""

from collections.abc import Iterator
from typing import NamedTuple

from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.event import Called, Finished, HandlerReturned, Notified, Responded, Sent, StoreWrite
from sagaproof._model.history import History
from sagaproof._model.point import Point


class _LostEvent(NamedTuple):
    """`last_delivery` is the part of the history that led to the final `error`."""

    type: str
    error: str
    last_delivery: slice


class EventsHandled(Builtin):
    """No event is lost because its handler raises at every delivery.

    A handler may raise in order to get the event again. It may keep raising while one of its own calls fails,
    or if the saga that it waits for has failed. Reached by an event that is delivered to a handler.
    """

    slug = "events-handled"
    traits = Traits(
        "basic",
        Mistake.LOST_EVENT,
        "symptom",
        scope="run",
        needs_journal=True,
        illustrates=Mistake.LOST_EVENT,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only if an event is delivered."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check each event that its sender gave up on."""
        if Notified not in history.kinds:
            return NOT_REACHED
        for lost in _lost_events(history):
            if not history.plan or _is_new_mistake(lost, history):
                error = lost.error.partition("\n")[0]
                return violated(
                    f"the handler raised at every delivery of {lost.type}",
                    because=f"its last error was {error}",
                )
        return HELD


def _lost_events(history: History) -> Iterator[_LostEvent]:
    """Yield the events whose deliveries have run out, and have all raised."""
    latest: dict[Point, int] = {}
    accepted: dict[int, Point] = {}
    types: dict[Point, str] = {}
    given_up: dict[tuple[str, int], _LostEvent] = {}
    for position, event in enumerate(history.events):
        if isinstance(event, Notified):
            latest[event.point] = position
            accepted[position] = event.point
            types[event.point] = event.type
        elif isinstance(event, HandlerReturned) and event.error and event.point in latest:
            point = event.point
            accepted.pop(latest[point], None)
            if event.is_final:
                delivery = slice(latest[point], position)
                given_up[point.operation, point.n] = _LostEvent(types[point], event.error, delivery)
    for point in accepted.values():  # such as the first of two copies
        given_up.pop((point.operation, point.n), None)
    yield from given_up.values()


def _is_new_mistake(lost: _LostEvent, history: History) -> bool:
    """Return whether the handler is to blame for a loss that takes a fault to occur."""
    for event in history.events[lost.last_delivery]:
        # A real sender goes on for days, and so outlasts a failure of what the handler depends on.
        if isinstance(event, Responded) and not event.ok:
            return False
        if isinstance(event, Called | StoreWrite) and event.fault is not None:
            return False
    usual = history.twin
    if usual is None or all(sent.type != lost.type for sent in usual.of(Sent)):
        return True
    if any(other.type == lost.type for other in _lost_events(usual)):
        return False  # the fault-free run reports it
    # A handler cannot tell a row that was rolled back from one that is not committed yet.
    endings = [history.ending, *(saga.ending for saga in history.of(Finished))]
    return all(ending.claim is Claim.COMPLETED for ending in endings)
