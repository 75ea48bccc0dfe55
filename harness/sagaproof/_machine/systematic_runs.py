"""Make the systematic runs of a machine, in workers if possible, and keep those without faults."""

import pickle
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from typing import Final

from sagaproof._machine.budget import Budget
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._model.history import History
from sagaproof._model.script import Script
from sagaproof._search.parallel.batching import BatchExecutor
from sagaproof._search.parallel.executor import MadeRuns, Run, Worker
from sagaproof._search.parallel.selection import pool_for
from sagaproof.errors import UsageError

_FORK_RUNS_MIN: Final = 12
_EXECUTOR_RUNS_MIN: Final = 200
"""Fewer runs do not pay for the workers. Those of an executor have to import the agent each time."""


class SystematicRuns:
    """`trials` are those of the machine's own level. `before_run` may raise to stop the search.

    Workers only save time: a run that is aborted or raises there is made again in this process, which then
    reports it like any other.
    """

    def __init__(self, trials: ScriptRuns, budget: Budget, before_run: Callable[[], None]) -> None:
        self._trials = trials
        self._budget = budget
        self._before_run = before_run
        self._fault_free: dict[str, History] = {}
        self._pool: BatchExecutor | None = None
        self._uses_workers = trials.settings.workers > 1 or bool(trials.settings.executor)

    def forget(self) -> None:
        """Drop the kept runs, and the workers' copies, because the runner has learned which fields vary."""
        self._fault_free.clear()
        self.close()

    def close(self) -> None:
        """Stop the workers. They start again when they are needed."""
        if self._pool is not None:
            self._pool.close()
        self._pool = None

    def keep(self, fault_free: History) -> History:
        """Keep a run that was made elsewhere, and return the first of its script."""
        if fault_free.is_aborted:  # it lacks its script
            return fault_free
        return self._fault_free.setdefault(repr(fault_free.script), fault_free)

    def fault_free(self, script: Script) -> History:
        """Return the fault-free run of a script."""
        key = repr(script)
        if key not in self._fault_free:
            self._before_run()
            self._fault_free[key] = self._trials.fault_free(script)
        return self._fault_free[key]

    def of(self, run: Run) -> History:
        """Return the history of a run."""
        fault_free = self.fault_free(run.script)
        self._before_run()
        return self._trials.run(run.script, run.plan, fault_free) if run.plan else fault_free

    def each_of(
        self, runs: Sequence[Run], meanwhile: Callable[[], None] = lambda: None
    ) -> Generator[History]:
        """Call `meanwhile`, for which forked workers do not wait, and then yield the history of each run."""
        is_remote = bool(self._trials.settings.executor)
        made: Iterator[History | None] = iter(())
        if is_remote:
            meanwhile()
        if self._uses_workers and len(runs) >= (_EXECUTOR_RUNS_MIN if is_remote else _FORK_RUNS_MIN):
            made = self._in_workers(runs[: self._budget.runs_left])
        if is_remote:
            # No run may be made here while the leak guard is off for the executor's traffic.
            with closing(self):
                made = iter([*made])
        else:
            meanwhile()
        for run in runs:
            history = next(made, None)
            if history is None:
                yield self.of(run)
                continue
            history.twin = history.twin or self.fault_free(run.script)
            yield history
            self._before_run()

    def _in_workers(self, runs: Sequence[Run]) -> Iterator[History | None]:
        """Hand runs to the workers at once. The histories may end early."""
        trials = self._trials
        if trials.runner.env.databases.is_shared:
            return self._stay_local("all runs share one database")
        if self._pool is None:
            try:
                pickle.dumps([history.bare() for history in self._fault_free.values()])
            except Exception as error:  # noqa: BLE001  # pickling the user's values can raise anything
                return self._stay_local(f"its runs cannot be pickled: {error}")
            worker = Worker(trials.subject, trials.settings, trials.runner, dict(self._fault_free))
            self._pool = pool_for(worker, trials.runner.note)
        try:
            return self._received(self._pool.make(runs))
        except UsageError as error:  # the agent cannot be sent to a cluster, or the platform has no fork
            return self._stay_local(error.what)

    def _received(self, batches: Iterator[MadeRuns]) -> Iterator[History | None]:
        for batch in batches:
            self._trials.runner.env.merge_notes(batch.notes)
            self._budget.runs_in_workers += batch.runs
            yield from batch.histories
            if self._budget.is_out_of_time:
                return

    def _stay_local(self, why: str) -> Iterator[None]:
        self._uses_workers = False
        self._trials.runner.note(f"the machine made its runs without workers: {why}")
        return iter(())
