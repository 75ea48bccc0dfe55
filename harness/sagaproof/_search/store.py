"""Store the results of one script's runs compactly.

Most runs have the maximum number of faults and are never extended. They get no record, only a slot under
their parent that points to one of a few shared outcomes.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

from sagaproof._model.claim import Claim
from sagaproof._model.plan import Plan
from sagaproof._model.point import PointClass
from sagaproof._search.frontier import Extension
from sagaproof._search.results import Record, restarts_saga

__all__ = ["ResultStore", "Verdicts"]

H = TypeVar("H", bound=Hashable)


class Verdicts(NamedTuple):
    """A run's reported outcome, its verdicts by slug, and the point class of its last fault."""

    claim: Claim | None
    violated: frozenset[str]
    held: frozenset[str]
    where: PointClass


class _Children(NamedTuple):
    parent: Record
    verdicts: list[Verdicts | None]


class ResultStore:
    """The results of one script.

    `like` is the store of a script that is identical until a crash. `by_plan` holds the records of extendable
    plans.
    """

    def __init__(self, like: ResultStore | None = None) -> None:
        self.like = like
        self.by_plan: dict[Plan, Record] = {}
        self.parents: list[list[Record]] = []
        self._children: dict[Plan, _Children] = {}
        self._values: dict[Hashable, Any] = {}
        self.learn()

    def learn(self) -> None:
        """Copy the crash-free results that `like` has so far."""
        if self.like is not None:
            lives = {plan: record for plan, record in self.like.by_plan.items() if record.lives}
            self.by_plan = lives | self.by_plan

    def to_extend(self, k: int) -> int:
        """Return the number of k-fault plans that are not yet known to be pruned."""
        own = sum(len(record.extensions) for record in self.parents[k - 1])
        if self.like is None:
            return own
        alike = (record.extensions for record in self.like.parents[k - 1] if record.lives)
        return own + sum(sum(map(restarts_saga, extensions)) for extensions in alike)

    def add(self, record: Record) -> None:
        """Store a record, interning the parts that it shares with others."""
        known = self._values.get(record.extensions)
        record.extensions = known or self._shared(tuple(map(self._shared, record.extensions)))
        record.signature, record.whole = self._shared(record.signature), self._shared(record.whole)
        self.by_plan[record.plan] = record

    def enter(self, extension: Extension, record: Record) -> None:
        """Store the outcome of an extension."""
        parent = extension.parent
        if parent.plan not in self._children:
            self._children[parent.plan] = _Children(parent, [None] * len(parent.extensions))
        where, _ = record.cells[record.plan.index(extension.injection)]
        violated, held = self._shared(record.violated), self._shared(record.held)
        verdicts = Verdicts(record.claim, violated, held, where)
        self._children[parent.plan].verdicts[extension.number] = self._shared(verdicts)

    def _shared(self, value: H) -> H:
        known: H = self._values.setdefault(value, value)
        return known

    def children(self, parent: Record) -> Sequence[Verdicts | None]:
        """Return the outcome of each extension of a record, or None for one that was not run."""
        known = self._children.get(parent.plan)
        return [None] * len(parent.extensions) if known is None else known.verdicts

    def record_of(self, plan: Plan) -> Record:
        """Return the record of a plan. Raise `KeyError` if it was not run."""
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

    def subset_violates(self, plan: Plan, slug: str) -> bool:
        """Return whether a subset of the plan already violates the same check."""
        records = (self.by_plan.get(part) for part in plan.proper_subsets())
        return any(record is not None and slug in record.violated for record in records)

    def nearest_held(self, plan: Plan, slug: str) -> Plan | None:
        """Return the most similar plan that passed the check, with more faults only as a last resort.

        Ties go to the smaller plan, then to one with the same parent.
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
        """Yield each plan that passed a check, with its parent."""
        if self.like is not None:
            alike = self.like._held_by_children(slug, faults_max)  # noqa: SLF001  # another ResultStore
            yield from (held for held in alike if not any(map(restarts_saga, held[0])))
        for plan, (parent, verdicts) in self._children.items():
            if faults_max is None or len(plan) < faults_max:
                for added, found in zip(parent.extensions, verdicts, strict=True):
                    if found is not None and slug in found.held:
                        yield plan.plus(added), plan
