"""Audit pruning: run a sample of the pruned plans and compare each with its representative."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import NamedTuple, TypeAlias

from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof._search.campaign import Level
from sagaproof._search.judge import Judge
from sagaproof._search.pruning.fingerprints import signature
from sagaproof._search.pruning.rules import PrunedRecord, left_out
from sagaproof._search.results import Record
from sagaproof.errors import NotInjected

__all__ = ["Ask", "Audit", "Pair", "alike"]


class Pair(NamedTuple):
    """A pruned plan, `found`, and the plan that it should behave like, `expected`.

    `less`: `expected` lacks a fault that was assumed to have no effect.
    """

    expected: Plan
    found: Plan
    less: bool = False


def alike(pair: Pair, run: Callable[[Plan], History], judge: Judge) -> bool:
    """Run both plans and compare traces and verdicts."""
    one = run(pair.expected)
    try:
        other = run(pair.found)
    except NotInjected:
        return False
    verdicts = [judge.judge(history)[0].violated for history in (one, other)]
    return (
        signature(one, faulted_in=other if pair.less else None) == signature(other)
        and verdicts[0] == verdicts[1]
    )


Ask: TypeAlias = Callable[[Pair], bool]
"""Compares a pair of plans; see `alike`."""


class Audit(NamedTuple):
    """Audits one level of one script, until `exhausted` reports that the budget is used up.

    `prepare` receives all pairs in order and returns the function that compares them. Mismatches go to
    `note`, and counts to `level`.
    """

    prepare: Callable[[Sequence[Pair]], Ask]
    level: Level
    note: Callable[[str], None]
    exhausted: Callable[[], bool]
    rng: random.Random
    share: float

    def stand_ins(self, parents: Sequence[Record]) -> list[Record]:
        """Return the records that differ from their representative, so that they are extended after all."""
        chosen = [(entry, _pairs(entry)) for entry in left_out(parents, self.rng, self.share)]
        ask = self.prepare([pair for _, pairs in chosen for pair in pairs])
        wrong = [entry for entry, pairs in chosen if not all(self._agrees(ask, pair) for pair in pairs)]
        for record, representative, _ in wrong:
            representative.stands_for = tuple(one for one in representative.stands_for if one is not record)
            self._report_mismatch(record.plan, representative.plan, "switched off there")
        return [entry.record for entry in wrong]

    def inert(self, records: Sequence[Record]) -> None:
        """Clear `inert` on the records whose extensions behave differently from their parent's."""
        chosen = [(record, self._pairs_without_fault(record)) for record in records]
        ask = self.prepare([pair for _, pairs in chosen for pair in pairs])
        for record, pairs in chosen:
            if not all(self._agrees(ask, pair) for pair in pairs):
                record.inert = False
                assert record.parent is not None
                self._report_mismatch(record.plan, record.parent, "switched off there")

    def _pairs_without_fault(self, record: Record) -> list[Pair]:
        """Pair a sample of an inert record's extensions with the same plans minus the inert fault."""
        assert record.parent is not None
        sample = [one for one in record.extensions if self.rng.random() < self.share]
        return [Pair(record.parent.plus(one), record.plan.plus(one), less=True) for one in sample]

    def _report_mismatch(self, plan: Plan, instead: Plan, what: str) -> None:
        self.note(f"the reduction was wrong for '{plan}' (taken for '{instead}'): {what}")

    def _agrees(self, ask: Ask, pair: Pair) -> bool:
        """Return whether a pruned plan matches its representative. Assume so if the budget is used up."""
        same = None if self.exhausted() else ask(pair)
        if same is None:
            return True
        self.level.audited += 1
        self.level.mismatched += not same
        return same


def _pairs(entry: PrunedRecord) -> list[Pair]:
    representative, record = entry.representative.plan, entry.record.plan
    return [Pair(representative.plus(one), record.plus(other)) for one, other in entry.audited]
