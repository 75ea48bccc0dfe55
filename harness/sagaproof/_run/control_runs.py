"""Find out what a saga says when a compensation works, to compare it with a run in which that one fails.

Most sagas raise or log something after every rollback. Only what they add reports the failed compensation.
"""

from collections import Counter
from collections.abc import Callable, Hashable
from contextlib import suppress
from functools import partial
from typing import Final
from weakref import WeakKeyDictionary

from sagaproof._model.event import AtPoint
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof._model.point import Phase, Point
from sagaproof._model.script import Script
from sagaproof._model.statements import differing_values, statements_of
from sagaproof.errors import NotInjected

_LAGS_S: Final = (1.0, 0.0)
"""How much longer each call takes in a repeated run. Without a lag, no deadline of the saga can pass."""


def _successes(history: History) -> frozenset[Point]:
    return frozenset(call.first.point for call in history.calls if call.ok)


class _Control:
    """The statements of a run, and its successful calls."""

    def __init__(self, history: History) -> None:
        self.successes = _successes(history)
        self._statements = statements_of(history)
        self._repeated: Counter[str] | None = None

    def in_terms_of(self, other: Counter[str], repeat: Callable[[float], History]) -> Counter[str]:
        """Return the statements, with another run's values for those that change anyway, like a UUID."""
        statements, added = self._statements.copy(), other - self._statements
        for own in (self._statements - other).elements():
            for new in added.elements():
                differing = differing_values(own, new)
                if differing and differing <= self._varying_values(own, repeat):
                    statements[new] += 1
                    added[new] -= 1
                    break
        return statements

    def _varying_values(self, statement: str, repeat: Callable[[float], History]) -> set[int]:
        if self._repeated is None:
            self._repeated = self._statements_again(repeat)
        if statement in self._repeated:
            return set()
        differences = (differing_values(statement, again) for again in self._repeated)
        return min(filter(None, differences), key=len, default=set())

    def _statements_again(self, repeat: Callable[[float], History]) -> Counter[str]:
        """Return the statements of a repeated run in which the same calls succeed."""
        for lag_s in _LAGS_S:
            with suppress(NotInjected):
                again = repeat(lag_s)
                if _successes(again) == self.successes:
                    return statements_of(again)
        return self._statements


class ControlRuns:
    """Caches a summary of each control run. The search has usually made it already, as the parent plan.

    `run_varied` makes a run at another time, with other random values, and with a lag in each call. A failed
    compensation may shift times, durations and random ids by its retries, and that alone does not report it.
    `variant` identifies whatever else than its plan a run depends on.
    """

    def __init__(
        self,
        run: Callable[[Script, Plan], History],
        run_varied: Callable[[Script, Plan, float], History],
        variant: Callable[[], Hashable] = lambda: None,
    ) -> None:
        self._variant = variant
        self._run = run
        self._run_varied = run_varied
        # A machine's scripts share their name, so the fault-free run stands for the script.
        self._known: WeakKeyDictionary[History, dict[Hashable, dict[Plan, _Control]]] = WeakKeyDictionary()

    def said_anyway(self, history: History, fault_free: History) -> dict[int, Counter[str]]:
        """Return the `History.said_anyway` of a run."""
        undos = [call for call in history.calls if call.phase is Phase.UNDO]
        if not undos or history.plan.has_choices or history.is_interleaved or history.ending.how == "hung":
            return {}
        known = self._known.setdefault(fault_free, {}).setdefault(self._variant(), {})
        if len(history.plan) == 1:
            known[history.plan] = _Control(history)
        if not statements_of(history):
            return {}
        planned = {injection.point for injection in history.plan}
        said = {}
        for undo in undos:
            if undo.ok or undo.first.point not in planned:
                continue
            earlier = {event.point for event in history.events[: undo.started] if isinstance(event, AtPoint)}
            plan = Plan(injection for injection in history.plan if injection.point in earlier)
            if plan not in known:
                known[plan] = _Control(self._run(history.script, plan) if plan else fault_free)
            if undo.first.point in known[plan].successes:
                repeat = partial(self._run_varied, history.script, plan)
                said[undo.index] = known[plan].in_terms_of(statements_of(history), repeat)
        return said
