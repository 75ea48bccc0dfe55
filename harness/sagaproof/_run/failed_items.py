"""Find out whether a saga treats the items of a loop one by one, and goes on after one has failed.

If the last item fails, a job that skips it looks like a saga that gives up and forgets its earlier steps. So
does a job that is cancelled halfway. A run with a fault in the first item tells them apart.
"""

from collections.abc import Callable, Hashable, Iterator
from contextlib import suppress
from typing import Final
from weakref import WeakKeyDictionary, WeakSet

from sagaproof._model.claim import Claim
from sagaproof._model.event import Called
from sagaproof._model.fault import applicable
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.loops import (
    AFTER,
    Loop,
    failed_calls,
    has_undone_other_work,
    is_done,
    loop_of,
    place_of,
)
from sagaproof._model.overlap import are_concurrent
from sagaproof._model.plan import ALL, Injection, Plan
from sagaproof._model.point import Phase
from sagaproof._model.script import Script
from sagaproof.errors import NotInjected

_REJECTION: Final = "422"
_TRIES_MAX: Final = 4


class FailedItems:
    """Caches the answer for each single fault. The search has usually made the run with it already.

    `may_inject` says whether the test allows a fault at a call, and expects the saga to fail then.
    """

    def __init__(self, run: Callable[[Script, Plan], History]) -> None:
        self.may_inject: Callable[[Called, str], bool] = lambda _called, _fault: False
        self._run = run
        self._known: WeakKeyDictionary[History, dict[Injection, bool]] = WeakKeyDictionary()
        self._tried_for_inner_loop: WeakSet[History] = WeakSet()

    def are_skipped(self, history: History, fault_free: History) -> bool:
        """Return the `History.skips_failed_items` of a run."""
        loop = loop_of(history)
        if loop is not None and (inner_loop := self._inner_loop(loop, fault_free)):
            fault_free.inner_loop = inner_loop
            loop = loop_of(history)
        if loop is None:
            return False
        known = self._known.setdefault(fault_free, {})
        goes_on = _goes_on(history, loop)
        if len(history.plan) == 1 and (not goes_on or _has_skipped(history, loop)):
            known[history.plan[0]] = goes_on
        if goes_on or max(loop.items) == 0:
            return goes_on
        for injection in self._in_first_item(history, fault_free, loop):
            if injection not in known:
                known[injection] = self._skipping_run(injection, fault_free) is not None
            if known[injection]:
                return True
        return False

    def _can_fail(self, call: Call, fault: str) -> bool:
        return applicable(FAULTS[fault], call.operation, Phase.FORWARD) and self.may_inject(call.first, fault)

    def _in_first_item(self, history: History, fault_free: History, loop: Loop) -> Iterator[Injection]:
        """Yield the fault of a run that has returned at its line in the first item, and then rejections."""
        failed = failed_calls(history)[0]
        calls = [call for call in fault_free.calls if 0 <= loop.usual_items[call.index] < loop.last]
        writes = list(filter(_is_step, calls))
        alike = [call for call in calls if place_of(call) == place_of(failed)]
        points = {arrival.called.point for arrival in failed.arrivals}
        own = [one for one in history.plan.faults if one.point in points]
        if alike and own and history.claim is Claim.COMPLETED and self._can_fail(alike[0], own[0].fault):
            yield own[0]._replace(point=alike[0].first.point)
        for step in {place_of(call): call for call in reversed(writes)}.values():
            if self._can_fail(step, _REJECTION):
                yield Injection(step.first.point, _REJECTION)

    def _inner_loop(self, loop: Loop, fault_free: History) -> frozenset[Hashable]:
        """Return the lines of what looks like an item, if a failure in it also skips the next one.

        `check; hold; check; hold; ship` may be one order with two lines, or two orders.
        """
        if fault_free in self._tried_for_inner_loop:
            return frozenset()
        self._tried_for_inner_loop.add(fault_free)
        items = [
            [call for call in fault_free.calls if loop.usual_items[call.index] == item]
            for item in range(loop.last + 1)
        ]
        for item, calls in enumerate(items[:-1]):
            lines = frozenset(map(place_of, calls))
            step = next(filter(_is_step, calls), None)
            if step is None or place_of(items[-1][-1]) in lines or not self._can_fail(step, _REJECTION):
                continue
            control = self._skipping_run(Injection(step.first.point, _REJECTION), fault_free)
            reached = None if control is None else loop_of(control)
            return lines if reached is not None and item + 1 not in reached.items else frozenset()
        return frozenset()

    def _skipping_run(self, injection: Injection, fault_free: History) -> History | None:
        """Let an item fail, although the saga may retry or fall back. Return the run if it goes on."""
        plan = [injection]
        with suppress(NotInjected):
            for _ in range(_TRIES_MAX):
                control = self._run(fault_free.script, Plan.of(*plan))
                control.twin = fault_free
                failed, loop = failed_calls(control), loop_of(control)
                if len(failed) < len(plan):
                    plan[-1] = plan[-1]._replace(times=ALL)
                    continue
                if loop is None or not _goes_on(control, loop):
                    break
                if _has_skipped(control, loop):
                    return control
                later = control.calls[failed[-1].index + 1 :]
                steps = (call for call in later if _is_step(call) and call.undoes is None)
                instead = next(
                    (call for call in steps if not are_concurrent(control, call, failed[-1])), None
                )
                if instead is None or not self._can_fail(instead, _REJECTION):
                    break
                plan.append(Injection(instead.first.point, _REJECTION, plan[-1].times))
        return None


def _is_step(call: Call) -> bool:
    return call.operation.writes and not call.operation.is_commit


def _has_skipped(history: History, loop: Loop) -> bool:
    """Return whether the failed item was given up. A saga also goes on after a fallback."""
    return not is_done(history, loop, loop.items[failed_calls(history)[0].index])


def _goes_on(history: History, loop: Loop) -> bool:
    """Return whether a saga has done further work after an item had failed, and has returned."""
    failed = failed_calls(history)[0]
    if history.claim is not Claim.COMPLETED or loop.items[failed.index] == AFTER:
        return False
    if has_undone_other_work(history, loop):
        return False  # it only tries each item before it rolls all of them back
    if siblings := _concurrent_items(history, loop):
        # They begin in any case. A saga that gives up cancels them, or leaves out the steps after them.
        return all(call.last_told for call in siblings) and is_done(history, loop, AFTER)
    later = [call for call in history.calls if loop.items[call.index] > loop.items[failed.index]]
    return bool(later) and later[0].started > failed.arrivals[-1].told_position >= 0


def _concurrent_items(history: History, loop: Loop) -> list[Call]:
    """Return the calls of other items that are concurrent with the failed one."""
    failed = failed_calls(history)[0]
    others = (call for call in history.calls if 0 <= loop.items[call.index] != loop.items[failed.index])
    return [call for call in others if are_concurrent(history, call, failed)]
