"""Compare a run that holds a response back with the fault-free run that holds the same one.

What a saga rightly does may depend on which response comes first, as when it takes the faster of two quotes.
"""

from collections.abc import Callable
from weakref import WeakKeyDictionary

from sagaproof._model.history import History
from sagaproof._model.overlap import holds_of
from sagaproof._model.plan import Plan
from sagaproof._model.script import Script


class HeldTwins:
    """Caches the fault-free runs with a hold."""

    def __init__(self, run: Callable[[Script, Plan], History]) -> None:
        self._run = run
        self._known: WeakKeyDictionary[History, dict[Plan, History]] = WeakKeyDictionary()

    def twin_of(self, history: History, fault_free: History) -> History:
        """Return the run to compare a history with, given the run of its script under the empty plan."""
        holds = holds_of(history.plan)
        if not holds or not {hold.point for hold in holds} <= {call.first.point for call in fault_free.calls}:
            return fault_free  # a call that only a fault reaches, such as an undo
        known = self._known.setdefault(fault_free, {})
        if holds not in known:
            known[holds] = self._run(history.script, holds)
        return known[holds]
