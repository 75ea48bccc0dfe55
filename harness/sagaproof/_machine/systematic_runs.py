"""Make the systematic runs of a machine: once for all levels, in workers if possible, and within a budget."""

import pickle
from collections import OrderedDict
from collections.abc import Generator, Sequence
from contextlib import closing
from typing import Final

from sagaproof._machine.codegen import source_of
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._sandbox import real_time
from sagaproof._search.parallel.executor import Run, Worker
from sagaproof._search.parallel.selection import pool_for
from sagaproof.errors import UsageError

_FAULT_FREE_MAX: Final = 512
_FAULTED_MAX: Final = 2048
_FORK_RUNS_MIN: Final = 24
_EXECUTOR_RUNS_MIN: Final = 200
"""Fewer runs do not pay for starting the workers. Those of an executor have to import the agent."""


class SystematicRuns:
    """A history does not depend on the level that judges it, so the latest ones are kept.

    `trials` are those of the machine's own level. Workers only save time: a run that is aborted or raises
    there is made again in this process, which then reports it like any other.
    """

    def __init__(self, trials: ScriptRuns) -> None:
        self.keeps_faulted_runs = False
        self._trials = trials
        self._fault_free: OrderedDict[str, History] = OrderedDict()
        self._faulted: dict[tuple[str, Plan], History] = {}
        self._began = real_time.monotonic()
        self._runs_in_workers = 0
        settings = trials.settings
        self._uses_workers = settings.workers > 1 or bool(settings.executor)

    @property
    def count(self) -> int:
        """The number of all the machine's runs so far, including those made only for comparison."""
        return self._trials.runs + self._runs_in_workers

    @property
    def runs_left(self) -> int:
        """How many more runs the budget allows. It is 0 when the time is up."""
        seconds = self._trials.settings.seconds_max
        if seconds is not None and real_time.monotonic() - self._began > seconds:
            return 0
        return max(0, self._trials.settings.runs_max - self.count)

    def forget(self) -> None:
        """Drop the kept runs, because the runner has learned which fields vary."""
        self._fault_free.clear()
        self._faulted.clear()

    def fault_free(self, script: Script) -> History:
        """Return the fault-free run of a script, whatever the budget."""
        key = source_of(script)
        if key not in self._fault_free:
            self._fault_free[key] = self._trials.fault_free(script)
            if len(self._fault_free) > _FAULT_FREE_MAX:
                self._fault_free.popitem(last=False)
        self._fault_free.move_to_end(key)
        return self._fault_free[key]

    def of(self, run: Run) -> History | None:
        """Return the history of a run, or None if the budget does not allow it."""
        history = self._kept(run)
        if history is not None or not self.runs_left:
            return history
        fault_free = self.fault_free(run.script)
        return self._keep(run, self._trials.run(run.script, run.plan, fault_free)) if run.plan else fault_free

    def each_of(self, runs: Sequence[Run]) -> Generator[tuple[int, History]]:
        """Yield the index and history of each run that the budget allows. Make no other run meanwhile."""
        made: set[int] = set()
        new = [number for number, run in enumerate(runs) if self._uses_workers and self._kept(run) is None]
        new = new[: self.runs_left]
        if len(new) >= (_EXECUTOR_RUNS_MIN if self._trials.settings.executor else _FORK_RUNS_MIN):
            with closing(self._in_workers([runs[number] for number in new])) as histories:
                for number, history in zip(new, histories, strict=False):
                    if history is not None:
                        made.add(number)
                        yield number, self._keep(runs[number], history)
        for number, run in enumerate(runs):
            if number not in made and (history := self.of(run)) is not None:
                yield number, history

    def _in_workers(self, runs: Sequence[Run]) -> Generator[History | None]:
        trials = self._trials
        if trials.runner.env.databases.is_shared:
            self._stay_local("all runs share one database")
            return
        scripts = {repr(run.script): run.script for run in runs}
        baselines = {key: self.fault_free(script) for key, script in scripts.items()}
        try:
            pickle.dumps([history.bare() for history in baselines.values()])
        except Exception as error:  # noqa: BLE001  # pickling the user's values can raise anything
            self._stay_local(f"its runs cannot be pickled: {error}")
            return
        worker = Worker(trials.subject, trials.settings, trials.runner, baselines)
        try:
            with closing(pool_for(worker, trials.runner.note)) as pool:
                for batch in pool.make(runs):
                    trials.runner.env.merge_notes(batch.notes)
                    self._runs_in_workers += batch.runs
                    yield from batch.histories
                    if not self.runs_left:
                        return
        except UsageError as error:  # the agent cannot be sent to a cluster, or the platform has no fork
            self._stay_local(error.what)

    def _stay_local(self, why: str) -> None:
        self._uses_workers = False
        self._trials.runner.note(f"the machine made its runs without workers: {why}")

    def _kept(self, run: Run) -> History | None:
        key = source_of(run.script)
        return self._fault_free.get(key) if run.plan == EMPTY else self._faulted.get((key, run.plan))

    def _keep(self, run: Run, history: History) -> History:
        if self.keeps_faulted_runs and len(self._faulted) < _FAULTED_MAX:
            self._faulted[source_of(run.script), run.plan] = history
        return history
