"""Find out what a saga says when a compensation works, to compare it with a run in which that one fails.

Most sagas raise or log something after every rollback. Only what they add reports the failed compensation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import NamedTuple
from weakref import WeakKeyDictionary

from sagaproof._model.event import AtPoint
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof._model.point import Phase, Point
from sagaproof._model.script import Script
from sagaproof._model.statements import statements_of


class _Control(NamedTuple):
    statements: Counter[str]
    successes: frozenset[Point]


class ControlRuns:
    """Caches a summary of each control run. The search has usually made it already, as the parent plan."""

    def __init__(self) -> None:
        # A machine's scripts share their name, so the fault-free run stands for the script.
        self._known: WeakKeyDictionary[History, dict[Plan, _Control]] = WeakKeyDictionary()

    def said_anyway(
        self, history: History, fault_free: History, run: Callable[[Script, Plan], History]
    ) -> dict[int, Counter[str]]:
        """Return the `History.said_anyway` of a run."""
        undos = [call for call in history.calls if call.phase is Phase.UNDO]
        if not undos or history.plan.has_choices or history.is_interleaved or history.ending.how == "hung":
            return {}
        known = self._known.setdefault(fault_free, {})
        if len(history.plan) == 1:
            known[history.plan] = _summary(history)
        if not (history.ending.errors or history.logs or history.cases):
            return {}
        planned = {injection.point for injection in history.plan}
        said = {}
        for undo in undos:
            if undo.ok or undo.first.point not in planned:
                continue
            earlier = {event.point for event in history.events[: undo.started] if isinstance(event, AtPoint)}
            plan = Plan(injection for injection in history.plan if injection.point in earlier)
            if plan not in known:
                known[plan] = _summary(run(history.script, plan) if plan else fault_free)
            if undo.first.point in known[plan].successes:
                said[undo.index] = known[plan].statements
        return said


def _summary(history: History) -> _Control:
    working = (call.first.point for call in history.calls if call.ok)
    return _Control(statements_of(history), frozenset(working))
