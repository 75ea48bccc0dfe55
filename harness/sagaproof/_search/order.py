"""Which plans come first where there is not time for all: those that are likely to find something.

A fault is two halves, what becomes of the effect and what its caller learns. At each point one fault of each
combination comes before all others. Among those, what goes back, what cannot go back, what is kept and what
a new process does comes first (most bugs of error handling lie there), then two faults in one step.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from functools import cache, partial
from operator import itemgetter
from typing import NamedTuple

from sagaproof._model.certainty import says_not_applied
from sagaproof._model.fault import Learnt
from sagaproof._model.faults import FAULTS
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Phase, Point
from sagaproof._search.task import Lot

__all__ = ["Order"]


class _Rank(NamedTuple):
    repeats: int
    place: int
    plan: Plan


class Order:
    """The order for one script; `undos` are operations that are known to take something back."""

    def __init__(self, baseline: History) -> None:
        self._first: dict[Hashable, Injection] = {}
        calls = baseline.calls
        self._telling = {
            c.operation.full
            for c in calls
            if c.phase is not Phase.FORWARD or c.operation.cls is EffectClass.IRREVERSIBLE
        }

    def of(self, lots: Sequence[Lot], undos: Iterable[str]) -> list[Lot]:
        """The same tasks in order; what ranks alike stays in the order of the trace."""
        telling = self._telling | set(undos)
        added = dict.fromkeys(parent.extensions[number] for parent, numbers in lots for number in numbers)
        repeats = {injection: self._repeats(injection) for injection in added}
        ranked: list[tuple[_Rank, Lot]] = []
        for parent, numbers in lots:
            before = sum(map(self._repeats, parent.plan))
            place = cache(partial(self._place, plan=parent.plan, telling=telling))
            parts: dict[tuple[int, int], list[int]] = {}
            for number in numbers:
                injection = parent.extensions[number]
                parts.setdefault((before + repeats[injection], place(injection.point)), []).append(number)
            ranked += [(_Rank(*rank, parent.plan), Lot(parent, part)) for rank, part in parts.items()]
        return [lot for _, lot in sorted(ranked, key=itemgetter(0))]

    def _place(self, point: Point, plan: Plan, telling: set[str]) -> int:
        if point.operation in telling or point.restart:
            return 0
        return 1 if any(point.operation == other.point.operation for other in plan) else 2

    def _repeats(self, injection: Injection) -> bool:
        """Whether a fault of the same two halves was put there before it."""
        fault = FAULTS[injection.fault]
        learns = fault.learnt if fault.learnt in {Learnt.ANSWER, Learnt.DEATH} else None
        halves = (fault.applied, learns, says_not_applied(fault), injection.times, fault.outlasts_key)
        return self._first.setdefault((injection.point, halves), injection) != injection
