"""Turn pending extensions into jobs within the budget, and pass their results to the collector."""

from __future__ import annotations

import time
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import closing
from itertools import islice
from typing import Final, NamedTuple

from sagaproof._model.history import History
from sagaproof._model.script import Script
from sagaproof._run.runner import Runner
from sagaproof._search.campaign import Campaign, Level
from sagaproof._search.collector import Collector
from sagaproof._search.evaluate import BatchResult, Evaluator
from sagaproof._search.frontier import Extension, ExtensionGroup, Order, in_turns
from sagaproof._search.parallel.executor import PlanExecutor
from sagaproof._search.pruning.accounting import LevelLedger
from sagaproof._search.pruning.rules import is_inert
from sagaproof._search.results import Job, Record, RunResult
from sagaproof._search.store import ResultStore

__all__ = ["Progress", "Scheduler"]

_TURN: Final = 200
"""The number of plans that a script runs per turn when the budget is short."""


class Progress(NamedTuple):
    """The current level, runs made, known runs left at this level, and findings so far."""

    k: int
    runs: int
    left: int
    findings: int


class Scheduler:
    """Enforces the budget and numbers the plans of a campaign.

    Stops at the first violation of a check named in `enough`. `baselines` holds the fault-free runs by script
    name.
    """

    def __init__(  # noqa: PLR0917  # the collaborators of one campaign
        self,
        campaign: Campaign,
        collector: Collector,
        evaluator: Evaluator,
        runner: Runner,
        executor: PlanExecutor,
        baselines: Mapping[str, History],
        on_progress: Callable[[Progress], None] | None,
        enough: frozenset[str],
    ) -> None:
        self._campaign = campaign
        self._settings = campaign.settings
        self._evaluator = evaluator
        self._collector = collector
        self._runner = runner
        self._executor = executor
        self._baselines = baselines
        self._on_progress = on_progress
        self._enough = enough
        self._has_enough = False
        self._is_short = False
        self._turn: int | None = None
        self._deadline = float("inf")
        self._number = 0
        self._runs = 0
        self._orders: dict[str, Order] = {}

    def begin(self, now: float) -> None:
        """Start the time budget at `now`, a `time.perf_counter` value."""
        if self._settings.seconds_max is not None:
            self._deadline = now + self._settings.seconds_max

    def is_exhausted(self) -> bool:
        """Return whether the search must stop."""
        return (
            self._has_enough or self._runs >= self._settings.runs_max or time.perf_counter() > self._deadline
        )

    def limit(self, scripts: int, plans: int) -> None:
        """Start a level with this many known plans, noting whether the budget may be too short for it."""
        left = self._settings.runs_max - self._runs
        self._is_short = self._settings.seconds_max is not None or plans > left
        self._turn = _TURN if self._is_short and scripts > 1 else None

    def run(
        self,
        script: Script,
        groups: list[ExtensionGroup],
        ledger: LevelLedger,
    ) -> Generator[None, None, None]:
        """Run plans within the budget.

        If the budget is short, run the most promising plans first and yield to give other scripts a turn.
        """
        if self._is_short and not self.is_exhausted():
            groups = self._in_order(script, groups)
        if self._turn is None:
            self.run_turn(script, groups, ledger)
            return
        for turn in in_turns(groups, self._turn):
            if self.is_exhausted():
                return
            self.run_turn(script, turn, ledger)
            yield

    def run_turn(
        self,
        script: Script,
        groups: list[ExtensionGroup],
        ledger: LevelLedger,
    ) -> None:
        """Run plans in the given order, within the budget."""
        placed = [(self._reserve_numbers(len(siblings.parent.extensions)), siblings) for siblings in groups]
        if ledger.last:
            placed = [(place, siblings) for place, siblings in placed if ledger.owns(siblings.parent.plan)]
        count = min(
            sum(len(siblings.numbers) for _, siblings in placed), self._settings.runs_max - self._runs
        )
        if count <= 0:
            return
        jobs = (Job(extension.plan, extension.injection) for _, extension in _numbered(placed))
        with closing(self._executor.run(script, islice(jobs, count), count)) as coming:
            for result, (place, extension) in zip(
                self._results(script, coming), _numbered(placed), strict=False
            ):
                self._record_extension(script, result, extension, ledger, place)

    def _reserve_numbers(self, plans: int) -> int:
        """Reserve sequence numbers, also for plans of other shards, and return the first."""
        self._number += plans
        return self._number - plans + 1

    def _results(self, script: Script, coming: Iterator[BatchResult]) -> Iterator[RunResult]:
        """Yield results until the budget is used up, merging each batch's statistics."""
        while not self.is_exhausted() and (returned := next(coming, None)) is not None:
            yield from returned.results
            if returned.partial_result is not None:
                self._evaluator.join(returned.partial_result, self._baselines[script.name])
                self._runner.merge_notes(returned.partial_result.said)
            if returned.error is not None:
                raise returned.error

    def _record_extension(
        self, script: Script, result: RunResult, extension: Extension, ledger: LevelLedger, place: int
    ) -> None:
        self._report_progress(ledger.level.k, ledger.left_to_do)
        result.record.inert = self._settings.reduce and is_inert(result.record, extension.parent)
        ledger.enter(extension, result.record)  # store first, so that a finding has its run even after Ctrl-C
        self._count(
            result, script, ledger.store, ledger.level if ledger.owns(extension.parent.plan) else None, place
        )

    def take(
        self, result: RunResult, script: Script, store: ResultStore, level: Level, *, counts: bool = True
    ) -> Record:
        """Store a run that has no parent, and count it unless another shard does."""
        store.add(result.record)
        self._count(result, script, store, level if counts else None, self._reserve_numbers(1))
        return result.record

    def _count(
        self, result: RunResult, script: Script, store: ResultStore, level: Level | None, place: int
    ) -> None:
        """Count a run in its level, which is None if another shard owns it."""
        self._has_enough = self._has_enough or not self._enough.isdisjoint(result.violated)
        self._runs += 1
        if level is None:
            return
        if level.k >= self._settings.faults:
            self._campaign.levels[-1].skipped += result.extensions
        self._collector.count(result, script, store, number=place)
        level.run += 1

    def _in_order(self, script: Script, groups: list[ExtensionGroup]) -> list[ExtensionGroup]:
        """Put the most promising plans first."""
        if script.name not in self._orders:
            self._orders[script.name] = Order(self._baselines[script.name])
        return self._orders[script.name].of(groups, self._evaluator.facts.facts().undos)

    def _report_progress(self, k: int, left: int) -> None:
        if self._on_progress is not None and self._runs % 50 == 0:
            self._on_progress(Progress(k, self._runs, left, len(self._collector.findings())))


def _numbered(placed: Iterable[tuple[int, ExtensionGroup]]) -> Iterator[tuple[int, Extension]]:
    """Yield each extension with its sequence number."""
    for first, (parent, numbers) in placed:
        for number in numbers:
            yield first + number, Extension(parent, number)
