"""Turn each history into a `RunResult`, and accumulate the statistics that span runs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from sagaproof._checks.campaign_check import Fold
from sagaproof._model.history import History
from sagaproof._run.environment import Notes
from sagaproof._search.candidates import Candidates, cells_of
from sagaproof._search.coverage import Coverage
from sagaproof._search.facts import FactBook
from sagaproof._search.judge import Judge
from sagaproof._search.pruning.fingerprints import cause, signature
from sagaproof._search.pruning.rules import fingerprint_of
from sagaproof._search.results import CheckError, Job, Record, RunResult
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof.errors import SagaproofError

__all__ = ["BatchResult", "Evaluator", "PartialResult"]


class PartialResult(NamedTuple):
    """The statistics of one batch, for merging into the campaign's evaluator.

    `folds` are the mergeable campaign checks; the others are fed the `histories`. `going` names those that
    have not raised. `met` and `excluded` come from `Candidates`, `told` holds check errors, and `said` holds
    the data for the runner's notes.
    """

    facts: FactBook
    coverage: Coverage
    folds: Mapping[str, Fold]
    going: frozenset[str]
    histories: Sequence[History]
    met: frozenset[str]
    excluded: Mapping[tuple[str, str], str]
    told: Sequence[CheckError]
    said: Notes


class BatchResult(NamedTuple):
    """The results of a batch, up to the `error` that ended it, if any.

    `partial_result` is None if the campaign's own evaluator saw the runs.
    """

    results: Sequence[RunResult]
    partial_result: PartialResult | None = None
    error: SagaproofError | None = None


class Evaluator:
    """Evaluates the runs of a campaign or of one batch. Pass a batch's `export` to the campaign's `join`."""

    def __init__(self, subject: Subject, settings: Settings, judge: Judge | None = None) -> None:
        self._settings = settings
        if judge is None:
            judge = Judge(subject.checks, settings, subject.sometimes)
        self.judge = judge
        self.facts = FactBook()
        self.coverage = Coverage()
        self.candidates = Candidates(
            settings, restarts=subject.driver.restarts, cancels=subject.driver.asynchronous
        )
        self._unjoined = judge.folds.export()[1]
        self._histories: list[History] = []

    def evaluate(self, history: History, job: Job) -> RunResult:
        """Extract everything that the search needs from a history, so that it can be discarded."""
        if not history.plan:
            history.twin = history
        record, violated = self.judge.judge(history)
        record.added, record.escalated = job.added, bool(history.cases)
        record.cells = cells_of(history)
        extensions = self._extend(record, history)
        self.facts.add(history)
        self.coverage.add(history)
        self.judge.compare(history)
        return RunResult(
            record,
            violated,
            _seems_inert(history),
            self.judge.met(history),
            extensions,
        )

    def _extend(self, record: Record, history: History) -> int:
        """Count the plan's extensions. Unless this is the last level, store them and the fingerprints."""
        if len(record.plan) >= self._settings.faults:
            return self.candidates.count(history)
        record.extensions = self.candidates.of(history)
        record.signature, record.whole = fingerprint_of(history, record), signature(history, whole=True)
        record.dated, record.cause = history.dated, cause(history)
        record.timed = history.timed or history.dated
        return len(record.extensions)

    def keep(self, history: History) -> None:
        """Retain a history for export if a campaign check needs whole histories."""
        if self._unjoined:
            self._histories.append(history.bare())

    def export(self, said: Notes) -> PartialResult:
        """Return the accumulated statistics, with the runner's notes (`said`)."""
        folds, unjoined = self.judge.folds.export()
        return PartialResult(
            self.facts,
            self.coverage,
            folds,
            unjoined | folds.keys(),
            self._histories,
            frozenset(self.candidates.met),
            self.candidates.excluded,
            self.judge.errors,
            said,
        )

    def join(self, later: PartialResult, twin: History) -> None:
        """Merge the statistics of the next batch, whose fault-free run is `twin`."""
        self.facts.join(later.facts)
        self.coverage.join(later.coverage)
        self.candidates.join(later.met, later.excluded)
        for check_error in later.told:
            self.judge.note_error(*check_error)
        for history in later.histories:
            history.twin = twin
        self.judge.folds.join(later.folds, later.histories, later.going)


def _seems_inert(history: History) -> bool:
    """Return whether only the faulted call could distinguish this run from the fault-free one."""
    twin = history.twin
    return (
        len(history.plan) == 1
        and twin is not None
        and signature(history) == signature(twin, faulted_in=history)
    )
