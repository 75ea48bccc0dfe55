"""One size of plan of one script: what stands for what, and the counts of what is left out.

reachable = run + pruned + skipped, whatever cut the campaign short.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import PointClass
from sagaproof._search.book import Book
from sagaproof._search.campaign import Level, StandIn
from sagaproof._search.carried import Division, Evidence
from sagaproof._search.judge import Judge
from sagaproof._search.record import Record
from sagaproof._search.task import Lot, Task

__all__ = ["Ghost", "Size"]


class Ghost(NamedTuple):
    """A plan that would have been left out: it extends an inert one, and counts as what `plan` stands for."""

    parent: Plan
    injection: Injection
    share: int


class Size:
    """The plans that extend `parents`. Make it when it is settled which of those stand for others.

    `owns` says of a plan whether what extends it is counted here, or by another shard. `records` are those of
    the runs, unless this is the `last` size.
    """

    def __init__(
        self,
        level: Level,
        book: Book,
        judge: Judge,
        parents: Sequence[Record],
        owns: Callable[[Plan], bool],
        *,
        last: bool,
    ) -> None:
        self.last = last
        self.level = level
        self.owns = owns
        self.book = book
        self._judge = judge
        self._inert = [parent for parent in parents if parent.inert]
        self.parents = [parent for parent in parents if not parent.inert]
        self.left = {parent.plan: parent.weighed() for parent in self.parents}
        self._to_do = sum(len(parent.extensions) for parent in self.parents if owns(parent.plan))
        self._carried: dict[Plan, Mapping[int, int]] = {}
        self.records: list[Record] = []

    def count(self, ghosts: Sequence[Ghost]) -> list[Ghost]:
        """Count what is not extended here; return what follows of it for the next size.

        `ghosts` are those that followed of the size before.
        """
        for parent in filter(lambda parent: self.owns(parent.plan), self.parents):
            self._prune(self.left[parent.plan], len(parent.extensions))
            for record in parent.stands_for:
                self._judge.mark_pruned(record.cells, len(record.extensions))
        more = [ghost for one in ghosts for ghost in self._follow(one)]
        for record in self._inert:
            assert record.parent is not None
            if self.owns(record.parent):
                self._prune(Counter(record.left) + Counter({"R4": 1}), len(record.extensions))
                self._judge.mark_pruned(record.cells, len(record.extensions))
            more += [Ghost(record.parent, added, record.share) for added in record.extensions]
        return more

    def _follow(self, ghost: Ghost) -> list[Ghost]:
        """Count the extensions of a plan that would have been left out, by those of the plan like it."""
        like = self.book.run_for(ghost.parent.plus(ghost.injection))
        if like is None:
            self.level.bound = "lower"
            return []
        if self.owns(like.plan):
            self.level.prune("R4", ghost.share * len(like.extensions))
        return [Ghost(like.plan, added, ghost.share) for added in like.extensions]

    def _prune(self, left: Mapping[str, int], extensions: int) -> None:
        for rule, plans in left.items():
            self.level.prune(rule, plans * extensions)

    def enter(self, task: Task, record: Record) -> None:
        """Note a run; its record is kept if more faults are to be added."""
        self._to_do -= self.owns(task.parent.plan)
        self.book.enter(task, record)
        if not self.last:
            record.parent, record.left = task.parent.plan, self.left[task.parent.plan]
            self.book.add(record)
            self.records.append(record)

    def doubtful(self, parent: Record, division: Division, evidence: Evidence) -> Lot:
        """What was to be left out for a run that then had an echo of which nothing is known."""
        children = self.book.children(parent)
        new = {
            at
            for at in set(division.left.values())
            if (run := children[at]) is not None and run.echo not in evidence.echoes(parent.extensions[at])
        }
        return Lot(parent, [number for number, instead in division.left.items() if instead in new])

    def carry(self, parent: Record, division: Division, evidence: Evidence, script: str) -> None:
        """Count extensions that were left out for others (R5); where those were not run, they are skipped."""
        doubtful = set(self.doubtful(parent, division, evidence).numbers)
        left = (
            {at: one for at, one in division.left.items() if at not in doubtful}
            if doubtful
            else division.left
        )
        self._carried[parent.plan] = left
        children = self.book.children(parent)
        plan_of = cache(lambda number: Task(parent, number).plan)
        for number, instead in left.items():
            verdicts = children[instead]
            if verdicts is None:
                continue
            stand_in = StandIn(plan_of(number), script, "R5", plan_of(instead))
            if not self.last:
                record = self.book.by_plan[stand_in.instead]
                record.left = Counter(record.left) + Counter(self.left[parent.plan]) + Counter({"R5": 1})
                self.book.instead[stand_in.plan] = stand_in.instead
            if self.owns(parent.plan):
                self._to_do -= 1
                self.level.prune("R5", 1)
                cells = self._cell(parent.extensions[number], parent.extensions[instead], verdicts.where)
                self._judge.mark_pruned(cells, 1, stand_in)
                if verdicts.violated:
                    self._judge.mark_suspect(cells, 1, stand_in)

    def _cell(self, added: Injection, instead: Injection, at: PointClass) -> Sequence[tuple[PointClass, str]]:
        """Where the fault that was not put would have been counted; the other one was put `at` this class."""
        if added.point == instead.point:
            return ((at, added.fault),)
        alone = self.book.by_plan.get(Plan.of(added))
        return () if alone is None else alone.cells

    def suspect(self, script: str) -> None:
        """Say of the plans that extend what another one stands for how many violate a check in its place."""
        for parent in self.parents:
            if not parent.stands_for or not self.owns(parent.plan):
                continue
            children, left = self.book.children(parent), self._carried.get(parent.plan, {})
            run = ((number, left.get(number, number)) for number in range(len(children)))
            bad = [
                (number, instead) for number, instead in run if (one := children[instead]) and one.violated
            ]
            for record in parent.stands_for if bad else ():
                number, instead = bad[0]
                left_out = record.plan.plus(record.extensions[number])
                stand_in = StandIn(left_out, script, record.rule, Task(parent, instead).plan)
                self._judge.mark_suspect(record.cells, len(bad), stand_in)

    @property
    def left_to_do(self) -> int:
        """How many plans are neither run nor left out by now."""
        return self._to_do

    def skip_the_rest(self) -> None:
        """Count that as skipped."""
        if self.left_to_do:
            self.level.skip(self.left_to_do)
