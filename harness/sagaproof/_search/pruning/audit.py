"""Audit pruning: run a sample of the pruned plans and compare each with its representative."""

from __future__ import annotations

import random
from collections.abc import Callable, Hashable, Sequence
from typing import NamedTuple, TypeAlias

from sagaproof._model.history import History
from sagaproof._model.plan import Injection, Plan
from sagaproof._search.campaign import Level
from sagaproof._search.frontier import Extension
from sagaproof._search.judge import Judge
from sagaproof._search.pruning.evidence import Evidence, Partition
from sagaproof._search.pruning.fingerprints import echo, restarts, signature, signature_since
from sagaproof._search.pruning.rules import PrunedRecord, left_out
from sagaproof._search.results import Record
from sagaproof.errors import NotInjected

__all__ = ["Ask", "Audit", "Pair", "alike"]


class Pair(NamedTuple):
    """A pruned plan, `found`, and the plan that it should behave like, `expected`.

    `since`: compare from this restart onward. `crashed`: compare from the last restart if both runs crashed.
    `less`: `expected` lacks a fault that was assumed to have no effect. `added` is the last fault of
    `expected`, if it represents `found` only when its echo is in `echoes`.
    """

    expected: Plan
    found: Plan
    since: int | None = None
    crashed: bool = False
    less: bool = False
    added: Injection | None = None
    echoes: frozenset[Hashable] = frozenset()


def alike(pair: Pair, run: Callable[[Plan], History], judge: Judge) -> bool | None:
    """Run both plans and compare traces and verdicts. Return None if `found` is not pruned after all."""
    one = run(pair.expected)
    if pair.added is not None and echo(one, pair.added) not in pair.echoes:
        return None
    try:
        other = run(pair.found)
    except NotInjected:
        return False
    verdicts = [judge.judge(history)[0].violated for history in (one, other)]
    return _look_alike(pair, one, other) and verdicts[0] == verdicts[1]


def _look_alike(pair: Pair, one: History, other: History) -> bool:
    if pair.less:
        return signature(one, faulted_in=other) == signature(other)
    if pair.since is not None:
        return signature_since(one, pair.since) == signature_since(other, pair.since)
    if signature(one) == signature(other):
        return True
    both_crashed = one.crash_state is not None and other.crash_state is not None
    return (
        pair.crashed
        and both_crashed
        and signature_since(one, restarts(one)) == signature_since(other, restarts(other))
    )


Ask: TypeAlias = Callable[[Pair], bool | None]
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

    def carried(self, divided: Sequence[tuple[Record, Partition]], evidence: Evidence) -> set[Injection]:
        """Return the faults that were assumed equivalent to another but behaved differently."""
        wrong: set[Injection] = set()
        chosen = [
            (Extension(parent, number), Extension(parent, instead))
            for parent, partition in divided
            for number, instead in partition.left.items()
            if self.rng.random() < self.share
        ]
        pairs = [
            Pair(
                run.plan,
                extension.plan,
                crashed=True,
                added=run.injection,
                echoes=evidence.echoes(run.injection),
            )
            for extension, run in chosen
        ]
        ask = self.prepare(pairs)
        for (extension, instead), pair in zip(chosen, pairs, strict=True):
            if extension.injection not in wrong and not self._agrees(ask, pair):
                wrong.add(extension.injection)
                self._report_mismatch(extension.plan, instead.plan, f"switched off for {extension.injection}")
        return wrong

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
    since = None if entry.record.crash_state is None else entry.record.restart
    representative, record = entry.representative.plan, entry.record.plan
    return [Pair(representative.plus(one), record.plus(other), since) for one, other in entry.audited]
