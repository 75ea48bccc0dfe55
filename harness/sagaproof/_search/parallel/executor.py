"""The interface for running plans, its in-process implementation, and the worker side of a pool."""

from collections.abc import Generator, Iterable, Iterator, Sequence
from functools import partial
from typing import NamedTuple, Protocol

from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._run.environment import Notes
from sagaproof._run.runner import Runner
from sagaproof._search.evaluate import Evaluator, Statistics
from sagaproof._search.judge import Judge
from sagaproof._search.pruning import Pair, behave_alike
from sagaproof._search.results import RunResult
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof.errors import SagaproofError


class BatchResult(NamedTuple):
    """The results of a batch, up to the `error` that ended it, if any.

    A worker also returns the `statistics` of its evaluator and the `notes` of its runner.
    """

    results: Sequence[RunResult]
    statistics: Statistics | None = None
    notes: Notes | None = None
    error: SagaproofError | None = None


class AuditResult(NamedTuple):
    """Whether each pair of a batch behaved alike, up to the `error` that ended it, if any."""

    alike: Sequence[bool]
    error: SagaproofError | None = None


class Run(NamedTuple):
    """A plan with a script that the subject does not list, because a machine has generated it."""

    script: Script
    plan: Plan

    def __str__(self) -> str:
        return str(self.plan)


class MadeRuns(NamedTuple):
    """The history of each `Run` of a batch, or None if it has to be made again. It took `runs` runs.

    A history whose twin is the fault-free run of its script comes without it.
    """

    histories: Sequence[History | None]
    runs: int
    notes: Notes


class PlanExecutor(Protocol):
    """Runs the plans of one campaign. Scripts go by name, and their fault-free runs are made beforehand."""

    def run(self, script: str, plans: Iterator[Plan], count: int, /) -> Generator[BatchResult]:
        """Consume `count` plans lazily and yield their results in order."""

    def compare(self, script: str, pairs: Sequence[Pair], /) -> Generator[bool]:
        """Yield lazily whether each pair behaves alike."""

    def close(self) -> None:
        """Release any workers."""


class Worker:
    """Runs plans in its own process, singly or in batches. A batch has no side effects, so it can be rerun.

    `baselines` holds the fault-free runs by script name. Missing ones are made on demand.
    """

    def __init__(
        self, subject: Subject, settings: Settings, runner: Runner, baselines: dict[str, History]
    ) -> None:
        self.runner = runner
        self.subject = subject
        self.settings = settings
        self._scripts = {script.name: script for script in subject.all_scripts()}
        self.baselines = baselines
        self._portable_twins: dict[History, History] = {}
        """Runs that share a fault-free run share its copy, which is then pickled once for a batch."""

    def run(self, script: str, plans: Iterable[Plan]) -> BatchResult:
        """Run plans up to the first error."""
        evaluator = Evaluator(self.subject, self.settings)
        results = []
        error = None
        try:
            for plan in plans:
                history = self.history(script, plan)
                results.append(evaluator.evaluate(history))
                evaluator.retain(history)
        except SagaproofError as ended:
            error = ended
        return BatchResult(results, evaluator.export(), self.runner.env.export_notes(), error)

    def compare(self, script: str, pairs: Iterable[Pair]) -> AuditResult:
        """Compare pairs up to the first error."""
        judge = Judge(self.subject.checks, self.settings)
        alike = []
        try:
            for pair in pairs:
                alike.append(behave_alike(pair, partial(self.history, script), judge))  # noqa: PERF401  # keep partial results
        except SagaproofError as error:
            return AuditResult(alike, error)
        return AuditResult(alike)

    def make(self, _script: str, runs: Iterable[Run]) -> MadeRuns:
        """Make runs without judging them."""
        before = self.runner.runs
        histories = [self._portable_history(run) for run in runs]
        return MadeRuns(histories, self.runner.runs - before, self.runner.env.export_notes())

    def _portable_history(self, run: Run) -> History | None:
        name = repr(run.script)
        self._scripts[name] = run.script
        try:
            history = self.history(name, run.plan)
        except SagaproofError:
            return None
        if history.is_aborted or history.twin is None or history.twin.is_aborted:
            return None
        portable = history.bare()
        if history.twin is not self.baselines[name]:
            twin = portable.twin = self._portable_twins.setdefault(history.twin, history.twin.bare())
            twin.twin = twin
        return portable

    def history(self, script: str, plan: Plan) -> History:
        """Run one plan."""
        if script not in self.baselines:
            fault_free = self.baselines[script] = self.runner.run(self._scripts[script], EMPTY)
            fault_free.twin = fault_free
        return self.runner.run(self._scripts[script], plan, self.baselines[script])


class LocalExecutor:
    """Runs plans lazily in the current process, with the campaign's own evaluator."""

    def __init__(self, worker: Worker, evaluator: Evaluator) -> None:
        self._worker = worker
        self._evaluator = evaluator

    def run(self, script: str, plans: Iterator[Plan], _count: int) -> Generator[BatchResult]:
        """Run plans one at a time."""
        for plan in plans:
            yield BatchResult([self._evaluator.evaluate(self._worker.history(script, plan))])

    def compare(self, script: str, pairs: Sequence[Pair]) -> Generator[bool]:
        """Compare pairs one at a time."""
        for pair in pairs:
            yield behave_alike(pair, partial(self._worker.history, script), self._evaluator.judge)

    def close(self) -> None:
        """Do nothing, since there are no worker processes."""
