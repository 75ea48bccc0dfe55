"""What a campaign remembers of the runs of one script.

Nearly all runs have the most faults that a plan may have, and are not extended. Of those no record is kept:
each has a place beside its parent, which points to one of the few outcomes that there are.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

from sagaproof._model.claim import Claim
from sagaproof._model.plan import Plan
from sagaproof._model.point import PointClass
from sagaproof._search.record import Record, restarts_saga
from sagaproof._search.task import Task

__all__ = ["Book", "Verdicts"]

H = TypeVar("H", bound=Hashable)


class Verdicts(NamedTuple):
    """The outcome of a run: its claim, the checks by slug, and point class and echo of its last fault."""

    claim: Claim | None
    violated: frozenset[str]
    held: frozenset[str]
    where: PointClass
    echo: Hashable


class _Children(NamedTuple):
    parent: Record
    verdicts: list[Verdicts | None]


class Book:
    """The runs of one script. `like` is the book of a script that is the same until a crash.

    `by_plan` has the records of plans that may be extended, `instead` what was run in the place of such a
    plan that was left out.
    """

    def __init__(self, like: Book | None = None) -> None:
        self.like = like
        self.by_plan: dict[Plan, Record] = {}
        self.parents: list[list[Record]] = []
        self.instead: dict[Plan, Plan] = {}
        self._children: dict[Plan, _Children] = {}
        self._values: dict[Hashable, Any] = {}
        self.learn()

    def learn(self) -> None:
        """Take over what the book of the script like this one has by now: no process died in it."""
        if self.like is not None:
            lives = {plan: record for plan, record in self.like.by_plan.items() if record.lives}
            self.by_plan = lives | self.by_plan
            self.instead = self.like.instead | self.instead

    def to_extend(self, k: int) -> int:
        """How many plans with k faults there are that nothing stands for, as far as is known before them."""
        own = sum(len(record.extensions) for record in self.parents[k - 1])
        if self.like is None:
            return own
        alike = (record.extensions for record in self.like.parents[k - 1] if record.lives)
        return own + sum(sum(map(restarts_saga, extensions)) for extensions in alike)

    def add(self, record: Record) -> None:
        """Keep a record; what it has in common with others is there once."""
        known = self._values.get(record.extensions)
        record.extensions = known or self._shared(tuple(map(self._shared, record.extensions)))
        record.signature, record.whole = self._shared(record.signature), self._shared(record.whole)
        self.by_plan[record.plan] = record

    def enter(self, task: Task, record: Record) -> None:
        """Note the outcome of a task."""
        parent = task.parent
        if parent.plan not in self._children:
            self._children[parent.plan] = _Children(parent, [None] * len(parent.extensions))
        where, _ = record.cells[record.plan.index(task.injection)]
        violated, held = self._shared(record.violated), self._shared(record.held)
        verdicts = Verdicts(record.claim, violated, held, where, record.echo)
        self._children[parent.plan].verdicts[task.number] = self._shared(verdicts)

    def _shared(self, value: H) -> H:
        known: H = self._values.setdefault(value, value)
        return known

    def children(self, parent: Record) -> Sequence[Verdicts | None]:
        """The outcome of each extension of a record; None where it was not run."""
        known = self._children.get(parent.plan)
        return [None] * len(parent.extensions) if known is None else known.verdicts

    def record_of(self, plan: Plan) -> Record:
        """The record of any plan that was run. Raises `KeyError` for others."""
        if plan in self.by_plan:
            return self.by_plan[plan]
        for at, added in enumerate(plan):
            known = self._children.get(Plan(plan[:at] + plan[at + 1 :]))
            if known is None or added not in known.parent.extensions:
                continue
            parent, found = known.parent, known.verdicts[known.parent.extensions.index(added)]
            if found is not None:
                cells = (*parent.cells[:at], (found.where, added.fault), *parent.cells[at:])
                return Record(plan, found.claim, found.violated, found.held, parent.plan, added, cells=cells)
        raise KeyError(plan)

    def run_for(self, plan: Plan) -> Record | None:
        """The record of a plan that may be extended, or of what was run instead of it."""
        return self.by_plan.get(self.instead.get(plan, plan))

    def shown_by_less(self, plan: Plan, slug: str) -> bool:
        """Whether a part of the plan already violates the same check."""
        records = (self.by_plan.get(part) for part in plan.proper_subsets())
        return any(record is not None and slug in record.violated for record in records)

    def nearest_held(self, plan: Plan, slug: str) -> Plan | None:
        """The plan most like this one under which the check held, with more faults only if there is no other.

        Ties go to the smaller plan, then to one that extends the same.
        """
        mine, points = set(plan), {injection.point for injection in plan}
        parent = self.record_of(plan).parent

        def rank(held: tuple[Plan, Plan | None]) -> tuple[int, ...]:
            other, extends = held
            apart = (len(mine.symmetric_difference(other)), len(points ^ {one.point for one in other}))
            return (len(other) > len(plan), *apart, len(other), extends != parent)

        near = [(other, record.parent) for other, record in self.by_plan.items() if slug in record.held]
        best = min(near, key=rank, default=None)
        if best is None or rank(best)[:2] > (False, 1):  # else it has one fault less: nothing is nearer
            most = len(plan) if best is not None and len(best[0]) <= len(plan) else None
            child = min(self._held_by_children(slug, most), key=rank, default=None)
            best = min(filter(None, (best, child)), key=rank, default=None)
        return None if best is None else best[0]

    def _held_by_children(self, slug: str, faults_max: int | None) -> Iterator[tuple[Plan, Plan]]:
        """Each plan under which a check held, with the one that it extends."""
        if self.like is not None:
            alike = self.like._held_by_children(slug, faults_max)  # noqa: SLF001  # a book as well
            yield from (held for held in alike if not any(map(restarts_saga, held[0])))
        for plan, (parent, verdicts) in self._children.items():
            if faults_max is None or len(plan) < faults_max:
                for added, found in zip(parent.extensions, verdicts, strict=True):
                    if found is not None and slug in found.held:
                        yield plan.plus(added), plan
