"""Count the run, pruned and skipped plans of one level of one script.

The invariant reachable = run + pruned + skipped holds however the campaign ends.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from sagaproof._model.plan import Injection, Plan
from sagaproof._search.campaign import Level, StandIn
from sagaproof._search.collector import Collector
from sagaproof._search.frontier import Extension
from sagaproof._search.results import NO_EFFECT, SAME_TRACE, Record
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
        like = self.store.by_plan.get(virtual.parent.plus(virtual.injection))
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

    def suspect(self, script: str) -> None:
        """Count the extensions of pruned records whose representative violates a check."""
        for parent in self.parents:
            if not parent.stands_for or not self.owns(parent.plan):
                continue
            bad = [number for number, one in enumerate(self.store.children(parent)) if one and one.violated]
            for record in parent.stands_for if bad else ():
                number = bad[0]
                left_out = record.plan.plus(record.extensions[number])
                stand_in = StandIn(left_out, script, SAME_TRACE, Extension(parent, number).plan)
                self._collector.mark_suspect(record.cells, len(bad), stand_in)

    @property
    def left_to_do(self) -> int:
        """The number of plans that are neither run nor pruned yet."""
        return self._to_do

    def skip_remaining(self) -> None:
        """Count the remaining plans as skipped."""
        if self.left_to_do:
            self.level.skip(self.left_to_do)
