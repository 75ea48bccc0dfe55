"""Choose the calls whose response is held back while their siblings go on.

A hold is a choice, so it is added only after the last fault of a plan, and a fault only after the hold. A run
in which nothing is concurrent gets none. Of the calls from one line, one stands for all.
"""

from collections.abc import Callable, Iterable, Iterator

from sagaproof._model.event import AtPoint, Called, Choice
from sagaproof._model.fault_table import HELD
from sagaproof._model.history import Call, History
from sagaproof._model.overlap import are_concurrent, holds_of, is_sent_during
from sagaproof._model.plan import Injection
from sagaproof._model.point import Phase
from sagaproof._search.settings import Settings


def possible_holds(
    history: History, after_plan: Callable[[], Iterable[AtPoint | Choice]], settings: Settings
) -> Iterator[Injection]:
    """Yield the holds that can be added to a plan, at the points after its fault."""
    if not any(call.first.beside for call in history.calls):
        return
    if history.plan.has_choices or history.is_interleaved or history.restarted:
        return
    points, places = {event.point for event in after_plan()}, set()
    for call in history.calls:
        first = call.first
        place = (first.point.operation, first.site, first.callers)
        is_new = first.point in points and place not in places
        if is_new and _can_be_held(call, settings) and _may_matter(history, call):
            places.add(place)
            yield Injection(first.point, HELD)


def _can_be_held(call: Call, settings: Settings) -> bool:
    # The locks of an open transaction may keep the siblings from going on.
    if call.operation.is_commit or call.first.uncommitted or call.first.fault is not None:
        return False
    return not any(exclusion.covers(call.operation.full, HELD) for exclusion in settings.exclude)


def _may_matter(history: History, call: Call) -> bool:
    earlier, later = history.calls[: call.index], history.calls[call.index + 1 :]
    if call.phase is Phase.UNDO:
        return any(_may_overtake(history, undo, call) for undo in later)
    if history.plan:
        # After `first=422`, hold `second`.
        return any(not failed.ok and are_concurrent(history, failed, call) for failed in earlier)
    # Hold `first`. The search then adds `second=422`.
    return any(are_concurrent(history, call, sibling) for sibling in later)


def _may_overtake(history: History, undo: Call, held: Call) -> bool:
    """Whether only a hold can show that the undo of an earlier step does not wait, as in a thread pool."""
    step, later_step = _step_of(history, undo), _step_of(history, held)
    if step is None or later_step is None or not 0 <= step.answered < later_step.started:
        return False
    is_open = are_concurrent(history, held, undo) and not is_sent_during(undo, held)
    return is_open and not are_concurrent(history, step, later_step)


def _step_of(history: History, undo: Call) -> Call | None:
    return None if undo.undoes is None or undo.undoes.call is None else history.calls[undo.undoes.call]


def during_hold(history: History, points: list[AtPoint]) -> list[AtPoint]:
    """Return the calls that are made while a response is held. A later fault needs no hold to matter."""
    holds = {hold.point for hold in holds_of(history.plan)}
    if not holds:
        return points
    attempts = [attempt for call in history.calls for attempt in call.arrivals]
    held = [attempt for attempt in attempts if attempt.called.point in holds]
    meanwhile = {
        attempt.called.point
        for attempt in attempts
        if any(one.position < attempt.position < one.told_position for one in held)
    }
    return [point for point in points if isinstance(point, Called) and point.point in meanwhile]
