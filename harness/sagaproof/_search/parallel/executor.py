"""The interface for running plans, its in-process implementation, and the worker side of a pool."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, NamedTuple, Protocol

from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._run.runner import Runner
from sagaproof._search.evaluate import BatchResult, Evaluator
from sagaproof._search.judge import Judge
from sagaproof._search.parallel.address import executor_of, is_factory
from sagaproof._search.pruning.audit import Ask, Pair, alike
from sagaproof._search.results import CheckError, Job
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof.errors import SagaproofError

__all__ = ["AuditResult", "LocalExecutor", "PlanExecutor", "Worker", "executor_for"]


class PlanExecutor(Protocol):
    """Runs the plans of one campaign. Each script's fault-free run is made beforehand."""

    def run(self, script: Script, jobs: Iterator[Job], count: int, /) -> Generator[BatchResult, None, None]:
        """Consume `count` jobs lazily and yield their results in order."""

    def prepare(self, script: Script, pairs: Sequence[Pair]) -> Ask:
        """Return a function that compares these pairs. Call it in order; pairs may be skipped."""

    def close(self) -> None:
        """Release any workers."""


class LocalExecutor:
    """Runs plans lazily in the current process."""

    def __init__(self, runner: Runner, evaluator: Evaluator, baselines: dict[str, History]) -> None:
        self._runner = runner
        self._evaluator = evaluator
        self._baselines = baselines

    def run(self, script: Script, jobs: Iterator[Job], _count: int) -> Generator[BatchResult, None, None]:
        """Run plans one at a time, using the campaign's own evaluator."""
        for job in jobs:
            history = self._run(script, job.plan)
            yield BatchResult([self._evaluator.evaluate(history, job)])

    def prepare(self, script: Script, _pairs: Sequence[Pair]) -> Ask:
        """Return a function that runs each pair on demand."""
        return lambda pair: alike(pair, lambda plan: self._run(script, plan), self._evaluator.judge)

    def close(self) -> None:
        """Do nothing, since there are no workers."""

    def _run(self, script: Script, plan: Plan) -> History:
        return self._runner.run(script, plan, self._baselines[script.name])


class AuditResult(NamedTuple):
    """The comparison of each pair in a batch, and the errors that checks raised."""

    alike: Sequence[bool]
    told: Sequence[CheckError]
    error: SagaproofError | None = None


class Worker:
    """Runs batches in a worker process. A batch depends only on its plans, so it can be rerun."""

    def __init__(
        self, subject: Subject, settings: Settings, runner: Runner, baselines: dict[str, History]
    ) -> None:
        self.runner = runner
        self._subject = subject
        self._settings = settings
        self._scripts = {script.name: script for script in subject.all_scripts()}
        self._baselines = baselines

    def run(self, script: str, jobs: Iterable[Job]) -> BatchResult:
        """Run plans up to the first error."""
        evaluator = Evaluator(self._subject, self._settings)
        results = []
        error = None
        try:
            for job in jobs:
                history = self._run(script, job.plan)
                results.append(evaluator.evaluate(history, job))
                evaluator.keep(history)
        except SagaproofError as ended:
            error = ended
        return BatchResult(results, evaluator.export(self.runner.export_notes()), error)

    def compare(self, script: str, pairs: Iterable[Pair]) -> AuditResult:
        """Compare pairs up to the first error."""
        judge = Judge(self._subject.checks, self._settings)
        found = []
        error = None
        try:
            for pair in pairs:
                found.append(alike(pair, lambda plan: self._run(script, plan), judge))  # noqa: PERF401  # keep partial results
        except SagaproofError as ended:
            error = ended
        return AuditResult(found, judge.errors, error)

    def _run(self, script: str, plan: Plan) -> History:
        if script not in self._baselines:
            fault_free = self._baselines[script] = self.runner.run(self._scripts[script], EMPTY)
            fault_free.twin = fault_free
        return self.runner.run(self._scripts[script], plan, self._baselines[script])


if TYPE_CHECKING:
    from sagaproof._search.parallel.batching import Pool


def executor_for(  # noqa: PLR0917  # the collaborators of one campaign
    subject: Subject,
    settings: Settings,
    runner: Runner,
    evaluator: Evaluator,
    baselines: dict[str, History],
    notes: list[str],
) -> PlanExecutor:
    """Return a local, forking or cluster executor, importing only what it needs.

    Worker deaths are appended to `notes`.
    """
    local = LocalExecutor(runner, evaluator, baselines)
    if settings.workers == 1 and not settings.executor:
        return local
    from sagaproof._search.parallel.batching import BatchExecutor  # noqa: PLC0415  # only needed with workers
    from sagaproof._search.parallel.fork_pool import ForkPool  # noqa: PLC0415  # as above

    # Real crashes fork, which is unsafe in a process that has executor threads.
    local_executor = None if settings.crash == "real" else local
    if settings.executor:
        return BatchExecutor(partial(_remote, subject, settings), local_executor, notes.append, remote=True)
    worker = Worker(subject, settings, runner, baselines)
    return BatchExecutor(partial(ForkPool, settings.workers, worker), local_executor, notes.append)


def _remote(subject: Subject, settings: Settings) -> Pool:
    from sagaproof._search.parallel.executor_pool import ExecutorPool, pickled  # noqa: PLC0415  # an extra

    campaign = pickled(subject, replace(settings, workers=1, executor=""))
    if is_factory(settings.executor):
        workers = settings.workers if settings.workers > 1 else 0
        return ExecutorPool(partial(executor_of, settings.executor), campaign, workers)
    from sagaproof._search.parallel.dask_pool import DaskPool  # noqa: PLC0415  # another extra

    return DaskPool(settings.executor, campaign)
