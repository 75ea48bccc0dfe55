"""Choose the points that get a further fault because an earlier one has led the saga onto another path."""

from collections.abc import Iterable
from typing import Final

from sagaproof._checks.analysis.fallbacks import Fallback, fallbacks_of
from sagaproof._checks.analysis.unusual_steps import unusual_steps
from sagaproof._model.event import AtPoint
from sagaproof._model.history import Call, History, amended
from sagaproof._model.point import Point
from sagaproof._search.levels import LEVELS
from sagaproof._search.settings import Settings

PLAIN_FAULTS: Final = LEVELS["basic"].faults or frozenset()
"""The faults of which a plan may have more than `faults=`."""

_UNCOUNTED_MAX: Final = 2
"""A loop over 20 mirrors must not lead to plans with 20 faults."""


def fallbacks_taken(history: History, settings: Settings) -> tuple[Fallback, ...]:
    """Return the fallbacks that the faults of a run have caused."""
    if not unusual_steps(history):
        return ()
    is_declared = history.fallbacks == settings.fallbacks  # a copy would be searched again
    return fallbacks_of(history if is_declared else amended(history, fallbacks=settings.fallbacks)).taken


def new_points(history: History, settings: Settings) -> set[Point]:
    """Return the points of the steps that only a fault reaches, and all that follow a fallback.

    A failure after a fallback has other steps to compensate than the same failure without one.
    """
    steps = unusual_steps(history)
    points = _points_of(steps)
    if fallbacks_taken(history, settings):
        points.update(
            event.point for event in history.events[steps[0].started :] if isinstance(event, AtPoint)
        )
    return points


def points_beyond_limit(history: History, settings: Settings) -> set[Point]:
    """Return the points that get a fault although a plan has as many as `faults=` allows.

    It takes one fault to reach a fallback, a second to have it compensated, and a third to fail that. So the
    faults that select a path do not count. Only points that no shorter plan reaches need a further one.
    """
    plan = history.plan
    if settings.faults < 2 or plan.has_choices or any(one.fault not in PLAIN_FAULTS for one in plan):
        return set()
    failures = list(dict.fromkeys(fallback.failure for fallback in fallbacks_taken(history, settings)))
    steps = unusual_steps(history)
    # A fallback for another step has been tried by itself. A third provider takes the failure of the second.
    chain = failures[:1] + [call for call in failures[1:] if call in steps]
    selecting = [injection.fault for injection in plan if injection.point in _points_of(chain)]
    if len(set(selecting)) != 1 or len(plan) - min(len(selecting), _UNCOUNTED_MAX) >= settings.faults:
        return set()
    if len(selecting) == len(plan):
        return new_points(history, settings)
    if any(not step.ok for step in steps):  # a rollback may only begin when the other way has failed too
        return _points_of(history.undo_calls)
    return _points_of(undo for step in steps for undo in history.undos_of.get(step.index, ()))


def _points_of(calls: Iterable[Call]) -> set[Point]:
    return {arrival.called.point for call in calls for arrival in call.arrivals}
