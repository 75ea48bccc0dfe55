"""Represent pending plans lazily, and prioritize them when the budget is short.

A pending plan is a parent record and an index into its extensions; it is built only when it is run.

A fault determines what happens to the effect and what the caller observes. At each point, one fault of each
such combination comes first. Among those, compensations, irreversible calls, journal writes and recovery come
first (most error-handling bugs are there), then two faults in one step.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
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
from sagaproof._search.results import Record

__all__ = ["Extension", "ExtensionGroup", "Order", "in_turns"]


class Extension(NamedTuple):
    """A pending plan: a parent record and the index of the fault to add."""

    parent: Record
    number: int

    @property
    def injection(self) -> Injection:
        """The added fault."""
        return self.parent.extensions[self.number]

    @property
    def plan(self) -> Plan:
        """The parent's plan plus the added fault."""
        return self.parent.plan.plus(self.injection)


class ExtensionGroup(NamedTuple):
    """Pending extensions of one parent."""

    parent: Record
    numbers: Sequence[int]


def in_turns(groups: Iterable[ExtensionGroup], turn_size: int) -> Iterator[list[ExtensionGroup]]:
    """Split the extensions into turns of equal size, keeping their order. The last may be smaller."""
    turn: list[ExtensionGroup] = []
    room = turn_size
    for siblings in groups:
        numbers = siblings.numbers
        while len(numbers) >= room:
            yield [*turn, ExtensionGroup(siblings.parent, numbers[:room])]
            turn, numbers, room = [], numbers[room:], turn_size
        if numbers:
            turn.append(ExtensionGroup(siblings.parent, numbers))
            room -= len(numbers)
    if turn:
        yield turn


class _Rank(NamedTuple):
    repeats: int
    place: int
    plan: Plan


class Order:
    """Prioritizes the plans of one script. `undos` are the operations known to be compensations."""

    def __init__(self, baseline: History) -> None:
        self._first: dict[Hashable, Injection] = {}
        calls = baseline.calls
        self._telling = {
            c.operation.full
            for c in calls
            if c.phase is not Phase.FORWARD or c.operation.cls is EffectClass.IRREVERSIBLE
        }

    def of(self, groups: Sequence[ExtensionGroup], undos: Iterable[str]) -> list[ExtensionGroup]:
        """Sort extensions by priority, breaking ties by trace order."""
        telling = self._telling | set(undos)
        added = dict.fromkeys(parent.extensions[number] for parent, numbers in groups for number in numbers)
        repeats = {injection: self._repeats(injection) for injection in added}
        ranked: list[tuple[_Rank, ExtensionGroup]] = []
        for parent, numbers in groups:
            before = sum(map(self._repeats, parent.plan))
            place = cache(partial(self._place, plan=parent.plan, telling=telling))
            parts: dict[tuple[int, int], list[int]] = {}
            for number in numbers:
                injection = parent.extensions[number]
                parts.setdefault((before + repeats[injection], place(injection.point)), []).append(number)
            ranked += [
                (_Rank(*rank, parent.plan), ExtensionGroup(parent, part)) for rank, part in parts.items()
            ]
        return [siblings for _, siblings in sorted(ranked, key=itemgetter(0))]

    def _place(self, point: Point, plan: Plan, telling: set[str]) -> int:
        if point.operation in telling or point.restart:
            return 0
        return 1 if any(point.operation == other.point.operation for other in plan) else 2

    def _repeats(self, injection: Injection) -> bool:
        """Return whether an earlier fault at this point has the same effect and observation."""
        fault = FAULTS[injection.fault]
        learns = fault.learnt if fault.learnt in {Learnt.ANSWER, Learnt.DEATH} else None
        halves = (fault.applied, learns, says_not_applied(fault), injection.times, fault.outlasts_key)
        return self._first.setdefault((injection.point, halves), injection) != injection
