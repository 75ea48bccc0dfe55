"""Prolong a fault that the code survives by retrying, so that its error path runs too.

It makes no difference who retries: a loop, a decorator, an SDK or a workflow engine. The runs show it, so no
configuration has to be read. The number of further plans does not depend on the number of attempts.
"""

from collections.abc import Iterator

from sagaproof._model.event import AtPoint, Called
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.plan import ALL, Injection, Plan
from sagaproof._search.settings import Settings


def can_prolong(fault: str, settings: Settings) -> bool:
    """Return whether a fault is prolonged if it is retried. A test that sets `durations` gets only those."""
    return settings.has_level_durations and FAULTS[fault].can_last


def longer_plans(history: History, settings: Settings, *, has_problem: bool = False) -> tuple[Plan, ...]:
    """Return the plans in which the last fault of a run lasts until a retry gives up.

    A fault that hit one attempt leads to the plan in which it hits all, unless its run `has_problem` already.
    That plan in turn shows any retries inside others, such as those of an SDK inside the user's loop.
    """
    plan = history.plan
    if not plan or plan.has_choices or history.is_aborted:
        return ()
    last = _last_injection(history)
    if not can_prolong(last.fault, settings):
        return ()
    durations: list[int] = []
    has_lasting_plan = FAULTS[last.fault].spans and "all" in settings.durations
    if last.times == ALL:
        durations.extend(_ends_of_inner_retries(_retries_after(last, history)))
    elif last.times == 1 and not has_lasting_plan and not has_problem and is_retried(last, history):
        durations.append(ALL)
    others = [injection for injection in plan if injection != last]
    return tuple(Plan.of(last._replace(times=times), *others) for times in durations)


def is_retried(injection: Injection, history: History) -> bool:
    """Return whether the code repeated the attempt at which a fault began, and the fault could last."""
    if not FAULTS[injection.fault].can_last:
        return False
    for position, relayed in history.failed_relays.items():
        if relayed.point == injection.point:
            return relayed.was_resent or any(rerun > position for rerun in history.reruns_at)
    return bool(_retries_after(injection, history))


def _last_injection(history: History) -> Injection:
    """Return the fault that the run met last. Changing an earlier one could move the later points."""
    if len(history.plan) == 1:
        return history.plan[0]
    planned = {injection.point: injection for injection in history.plan}
    points = (event.point for event in reversed(history.events) if isinstance(event, AtPoint))
    return next(planned[point] for point in points if point in planned)


def _retries_after(injection: Injection, history: History) -> list[Called]:
    """Return the attempts that repeat the one at which a fault began."""
    attempts = history.of(Called)
    failed = next((called for called in attempts if called.point == injection.point), None)
    if failed is None:
        return []  # the point is no call
    return [later for later in attempts if later.repeats(failed)]


def _ends_of_inner_retries(retries: list[Called]) -> Iterator[int]:
    """Yield each number of failed attempts after which another layer retries for the first time."""
    layers = {retry.retried_by for retry in retries[:1]}
    for failures, retry in enumerate(retries, start=1):
        if retry.retried_by not in layers:
            layers.add(retry.retried_by)
            yield failures
