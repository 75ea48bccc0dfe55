"""Translate a plan that an earlier release has written into a kept test.

Up to 0.2.0, each update with the arguments of a failed one was its retry, even a compensation. It shared that
call's number and lasting fault. In 0.3.0, a request to a REST fake was named by its words, even if its
document says that it does something else. A plan has no version, so a kept test runs it in both senses.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from sagaproof._model.event import AtPoint, Called, Choice, Responded
from sagaproof._model.history import History
from sagaproof._model.plan import ALL, EMPTY, Injection, Plan
from sagaproof._model.point import Point
from sagaproof.errors import NotInjected


def former_meaning(
    plan: Plan, replayed: History | None, run: Callable[[Plan], History | None]
) -> Plan | None:
    """Return the plan that hits the requests which `plan` used to hit, if those are other ones.

    `replayed` is the run of `plan`, or None if it does not apply.
    """
    if replayed is not None and not any(event.resembles or event.formerly for event in replayed.of(Called)):
        return None
    translated = EMPTY
    with suppress(NotInjected):
        # Each fault changes the calls that follow it, so only one can be placed per run.
        while (history := run(translated)) is not None:
            placed = list(_placements(plan, history))
            taken = {injection.point for injection in translated}
            missing = [new for _, new in placed if new.point not in taken]
            if not missing:
                applies = {old for old, _ in placed} == set(plan)
                return translated if applies and translated != plan else None
            translated = translated.plus(missing[0])
    return None


@contextmanager
def explaining(plan: str, translated: Plan) -> Iterator[None]:
    """Add to a failure inside why it has another plan than the given one."""
    try:
        yield
    except AssertionError as failure:
        failure.add_note(
            f"The plan {plan} also stands for {translated}, because an earlier release of sagaproof "
            "counted or named these calls otherwise."
        )
        raise


@dataclass(slots=True)
class _FormerCall:
    """The attempts that used to be one call. Its `injection` hits `left` more of them."""

    operation: str
    n: int
    attempts: int = 0
    has_succeeded: bool = False
    injection: Injection | None = None
    left: int = 0


def _placements(plan: Plan, history: History) -> Iterator[tuple[Injection, Injection]]:
    """Yield each injection that a run reaches by the former count, and its equivalent by today's."""
    planned = {injection.point: injection for injection in plan}
    calls: dict[tuple[str, int], _FormerCall] = {}
    counts: Counter[str] = Counter()
    for event in history.events:
        if isinstance(event, Called):
            operation, address = event.point.operation, event.point[:2]
            if address not in calls:
                alike = (calls[operation, n] for n in event.resembles)
                still_open = [call for call in alike if not call.has_succeeded]
                if still_open:
                    calls[address] = still_open[0]
                else:
                    name = event.formerly or operation
                    counts[name] += 1
                    calls[address] = _FormerCall(name, counts[name])
            yield from _count_attempt(calls[address], event.point, planned)
        elif isinstance(event, Responded) and event.point[:2] in calls:
            calls[event.point[:2]].has_succeeded |= event.ok
        elif isinstance(event, AtPoint | Choice) and event.point in planned:
            yield planned[event.point], planned[event.point]


def _count_attempt(
    call: _FormerCall, point: Point, planned: dict[Point, Injection]
) -> Iterator[tuple[Injection, Injection]]:
    """Count the attempt at a point, and yield its fault unless it inherits that from its own call."""
    call.attempts += 1
    starting = planned.get(point._replace(operation=call.operation, n=call.n, attempt=call.attempts))
    if starting is not None:
        call.injection, call.left = starting, starting.times
    if call.injection is None or call.left == 0:
        return
    if starting is not None or point.attempt == 1:
        yield call.injection, Injection(point, call.injection.fault, call.left)
    if call.left != ALL:
        call.left -= 1
