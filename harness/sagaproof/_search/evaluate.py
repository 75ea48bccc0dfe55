"""Turn each history into a `RunResult`, and accumulate the statistics that span runs."""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from sagaproof._checks.base import without_fates
from sagaproof._checks.campaign_check import Fold
from sagaproof._checks.protocol import RunName
from sagaproof._drivers.protocol import engine_of
from sagaproof._model.history import History
from sagaproof._search.candidates import Candidates, cells_of
from sagaproof._search.consequences import row_of
from sagaproof._search.coverage import Coverage
from sagaproof._search.facts import FactAccumulator
from sagaproof._search.fingerprints import Fingerprint, fingerprint_of, signature
from sagaproof._search.judge import CheckError, Judge, doubted_failures
from sagaproof._search.results import RunResult
from sagaproof._search.retries import longer_plans
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject


class Statistics(NamedTuple):
    """The state that a worker's evaluator accumulated over one batch.

    `folds` are the mergeable campaign checks; the others are fed the `histories`. `active` names those that
    have not raised. `matched` and `excluded` come from `Candidates`.
    """

    facts: FactAccumulator
    coverage: Coverage
    folds: Mapping[str, Fold]
    active: frozenset[str]
    histories: Sequence[History]
    matched: frozenset[str]
    excluded: Mapping[tuple[str, str], str]
    errors: Sequence[CheckError]
    has_doubts: bool


class Evaluator:
    """Evaluates the runs of a campaign or a batch. Pass a batch's `export` to the campaign's `merge`."""

    def __init__(
        self,
        subject: Subject,
        settings: Settings,
        on_error: Callable[[str, RunName | None], None] | None = None,
    ) -> None:
        self._settings = settings
        self.judge = Judge(subject.checks, settings, subject.sometimes, on_error)
        self.facts = FactAccumulator()
        self.coverage = Coverage()
        self.candidates = Candidates(
            settings,
            restarts=subject.driver.restarts,
            cancels=subject.driver.asynchronous,
            has_activities=bool(engine_of(subject.driver)),
        )
        self._needs_histories = bool(self.judge.campaign_checks.export()[1])
        self._histories: list[History] = []

    def evaluate(self, history: History) -> RunResult:
        """Extract everything that the search needs from a history, so that it can be discarded."""
        if not history.plan:
            history.twin = history
        if history.is_aborted:
            cells, stages = cells_of(history), self.judge.sometimes.stages(history)
            return RunResult(
                history.plan,
                None,
                {},
                frozenset(),
                cells,
                stages,
                inert=False,
                extension_count=0,
                is_aborted=True,
            )
        violations, passed, caveats = self.judge.judge(history)
        is_last = len(history.plan.faults) >= self._settings.faults
        extensions = () if is_last else self.candidates.of(history)
        self.facts.add(history)
        self.coverage.add(history)
        if _is_comparable(history):
            self.judge.campaign_checks.observe(history)
        causes = self.judge.diagnose(history, violations)
        # A problem that is accepted, or may be by a baseline, must not hide the error path.
        has_problem = not self._settings.has_baseline and any(
            not self._settings.accepts(cause) for cause in causes
        )
        longer = longer_plans(history, self._settings, has_problem=has_problem)
        further = self.candidates.beyond_limit(history) if is_last and not has_problem else ()
        return RunResult(
            history.plan,
            history.claim,
            without_fates(violations),
            passed,
            cells_of(history),
            self.judge.sometimes.stages(history),
            _is_inert(history),
            self.candidates.count(history) - len(further) if is_last else len(extensions),
            extensions,
            _fingerprint(history) if self._settings.prunes and not is_last else None,
            caveats,
            causes,
            self.candidates.choices(history),
            (*longer, *map(history.plan.plus, further)),
            # Below strict, a second fault is in a compensation. At strict, there are too many pairs to list.
            row=row_of(history, faults_max=2 if self._settings.profile.is_lenient else 1),
        )

    def retain(self, history: History) -> None:
        """Retain a history for export if a campaign check needs whole histories."""
        if self._needs_histories and _is_comparable(history):
            self._histories.append(history.bare())

    def export(self) -> Statistics:
        """Return the accumulated statistics."""
        folds, unmergeable = self.judge.campaign_checks.export()
        return Statistics(
            self.facts,
            self.coverage,
            folds,
            unmergeable | folds.keys(),
            self._histories,
            frozenset(self.candidates.matched),
            self.candidates.excluded,
            self.judge.errors,
            self.judge.has_doubts,
        )

    def merge(self, batch: Statistics, baseline: History) -> None:
        """Merge the statistics of the next batch, whose fault-free run is `baseline`."""
        self.facts.merge(batch.facts)
        self.coverage.merge(batch.coverage)
        self.candidates.merge(batch.matched, batch.excluded)
        self.judge.has_doubts |= batch.has_doubts
        for error in batch.errors:
            self.judge.add_error(*error)
        for history in batch.histories:
            history.twin = baseline
        self.judge.campaign_checks.merge(batch.folds, batch.histories, batch.active)


def _fingerprint(history: History) -> Fingerprint:
    """A run that can only warn must not stand in for an equal one that can fail."""
    fingerprint = fingerprint_of(history)
    if doubted_failures(history):
        return fingerprint._replace(
            trace=(fingerprint.trace, "doubted"), full_trace=(fingerprint.full_trace, "doubted")
        )
    return fingerprint


def _is_comparable(history: History) -> bool:
    """Return whether a run is of one saga and one request, and beyond doubt, as comparing checks assume."""
    return not history.plan.has_choices and not history.is_interleaved and not doubted_failures(history)


def _is_inert(history: History) -> bool:
    """Return whether only the faulted call could distinguish this run from the fault-free one."""
    fault_free = history.twin
    return (
        len(history.plan) == 1
        and not history.plan.has_choices
        and not doubted_failures(history)
        and fault_free is not None
        and signature(history) == signature(fault_free, faulted_in=history)
    )
