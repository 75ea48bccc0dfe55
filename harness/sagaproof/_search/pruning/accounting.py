"""Count the run, pruned and skipped plans of one level of one script.

The invariant reachable = run + pruned + skipped holds however the campaign ends.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import PointClass
from sagaproof._search.campaign import Level, StandIn
from sagaproof._search.collector import Collector
from sagaproof._search.frontier import Extension, ExtensionGroup
from sagaproof._search.pruning.evidence import Evidence, Partition
from sagaproof._search.results import EQUIVALENT_FAULTS, NO_EFFECT, Record
from sagaproof._search.store import ResultStore

__all__ = ["LevelLedger", "VirtualPlan"]


class VirtualPlan(NamedTuple):
    """An extension of an inert plan. It is never run, and is counted like `parent` plus `injection`."""

    parent: Plan
    injection: Injection
    share: int


class LevelLedger:
    """Accounts for the extensions of `parents`. Create it after the audit has settled the representatives.

    `owns` tells whether this shard counts the extensions of a plan. `records` holds the records of the runs,
    except at the `last` level.
    """

    def __init__(
        self,
        level: Level,
        store: ResultStore,
        collector: Collector,
        parents: Sequence[Record],
        owns: Callable[[Plan], bool],
        *,
        last: bool,
    ) -> None:
        self.last = last
        self.level = level
        self.owns = owns
        self.store = store
        self._collector = collector
        self._inert = [parent for parent in parents if parent.inert]
        self.parents = [parent for parent in parents if not parent.inert]
        self.left = {parent.plan: parent.weighed() for parent in self.parents}
        self._to_do = sum(len(parent.extensions) for parent in self.parents if owns(parent.plan))
        self._carried: dict[Plan, Mapping[int, int]] = {}
        self.records: list[Record] = []

    def count(self, virtuals: Sequence[VirtualPlan]) -> list[VirtualPlan]:
        """Count plans pruned through their parents, and return the next level's virtual plans."""
        for parent in filter(lambda parent: self.owns(parent.plan), self.parents):
            self._prune(self.left[parent.plan], len(parent.extensions))
            for record in parent.stands_for:
                self._collector.mark_pruned(record.cells, len(record.extensions))
        more = [virtual for one in virtuals for virtual in self._follow(one)]
        for record in self._inert:
            assert record.parent is not None
            if self.owns(record.parent):
                self._prune(Counter(record.left) + Counter({NO_EFFECT: 1}), len(record.extensions))
                self._collector.mark_pruned(record.cells, len(record.extensions))
            more += [VirtualPlan(record.parent, added, record.share) for added in record.extensions]
        return more

    def _follow(self, virtual: VirtualPlan) -> list[VirtualPlan]:
        """Count the extensions of a virtual plan by those of its real counterpart."""
        like = self.store.run_for(virtual.parent.plus(virtual.injection))
        if like is None:
            self.level.bound = "lower"
            return []
        if self.owns(like.plan):
            self.level.prune(NO_EFFECT, virtual.share * len(like.extensions))
        return [VirtualPlan(like.plan, added, virtual.share) for added in like.extensions]

    def _prune(self, left: Mapping[str, int], extensions: int) -> None:
        for rule, plans in left.items():
            self.level.prune(rule, plans * extensions)

    def enter(self, extension: Extension, record: Record) -> None:
        """Store a run's outcome, and its record if it will be extended."""
        self._to_do -= self.owns(extension.parent.plan)
        self.store.enter(extension, record)
        if not self.last:
            record.parent, record.left = extension.parent.plan, self.left[extension.parent.plan]
            self.store.add(record)
            self.records.append(record)

    def unconfirmed(self, parent: Record, partition: Partition, evidence: Evidence) -> ExtensionGroup:
        """Return the pruned extensions whose representative had an echo that the evidence does not cover."""
        children = self.store.children(parent)
        new = {
            at
            for at in set(partition.left.values())
            if (run := children[at]) is not None and run.echo not in evidence.echoes(parent.extensions[at])
        }
        return ExtensionGroup(
            parent, [number for number, instead in partition.left.items() if instead in new]
        )

    def carry(self, parent: Record, partition: Partition, evidence: Evidence, script: str) -> None:
        """Count extensions pruned as equivalent faults, or as skipped if their representative never ran."""
        unconfirmed = set(self.unconfirmed(parent, partition, evidence).numbers)
        left = (
            {at: one for at, one in partition.left.items() if at not in unconfirmed}
            if unconfirmed
            else partition.left
        )
        self._carried[parent.plan] = left
        children = self.store.children(parent)
        plan_of = cache(lambda number: Extension(parent, number).plan)
        for number, instead in left.items():
            verdicts = children[instead]
            if verdicts is None:
                continue
            stand_in = StandIn(plan_of(number), script, EQUIVALENT_FAULTS, plan_of(instead))
            if not self.last:
                record = self.store.by_plan[stand_in.instead]
                record.left = (
                    Counter(record.left) + Counter(self.left[parent.plan]) + Counter({EQUIVALENT_FAULTS: 1})
                )
                self.store.instead[stand_in.plan] = stand_in.instead
            if self.owns(parent.plan):
                self._to_do -= 1
                self.level.prune(EQUIVALENT_FAULTS, 1)
                cells = self._cell(parent.extensions[number], parent.extensions[instead], verdicts.where)
                self._collector.mark_pruned(cells, 1, stand_in)
                if verdicts.violated:
                    self._collector.mark_suspect(cells, 1, stand_in)

    def _cell(self, added: Injection, instead: Injection, at: PointClass) -> Sequence[tuple[PointClass, str]]:
        """Return the cell of a pruned fault whose representative was injected `at` this point class."""
        if added.point == instead.point:
            return ((at, added.fault),)
        alone = self.store.by_plan.get(Plan.of(added))
        return () if alone is None else alone.cells

    def suspect(self, script: str) -> None:
        """Count the extensions of pruned records whose representative violates a check."""
        for parent in self.parents:
            if not parent.stands_for or not self.owns(parent.plan):
                continue
            children, left = self.store.children(parent), self._carried.get(parent.plan, {})
            run = ((number, left.get(number, number)) for number in range(len(children)))
            bad = [
                (number, instead) for number, instead in run if (one := children[instead]) and one.violated
            ]
            for record in parent.stands_for if bad else ():
                number, instead = bad[0]
                left_out = record.plan.plus(record.extensions[number])
                stand_in = StandIn(left_out, script, record.rule, Extension(parent, instead).plan)
                self._collector.mark_suspect(record.cells, len(bad), stand_in)

    @property
    def left_to_do(self) -> int:
        """The number of plans that are neither run nor pruned yet."""
        return self._to_do

    def skip_remaining(self) -> None:
        """Count the remaining plans as skipped."""
        if self.left_to_do:
            self.level.skip(self.left_to_do)
