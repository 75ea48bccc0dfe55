"""Run batches in forks of this process, which inherit the campaign and its fixtures."""

import gc
import multiprocessing
import signal
import warnings
from concurrent.futures import BrokenExecutor, Future, ProcessPoolExecutor
from typing import Any, Final

from sagaproof._sandbox.system_proxies import read_system_proxies, use_system_proxies
from sagaproof._search.parallel.batching import Batch
from sagaproof._search.parallel.executor import Worker
from sagaproof.errors import UsageError

_TERMINATED: Final = -signal.SIGTERM
"""The exit code of the workers that the pool stops after one dies. It is not reported."""


class ForkPool:
    """A forking `ProcessPoolExecutor`. Only plans and results are pickled."""

    def __init__(self, workers: int, worker: Worker) -> None:
        if "fork" not in multiprocessing.get_all_start_methods():
            raise UsageError(
                f"workers={workers}: this platform has no fork",
                advice="Use one worker, or shards (--saga-shard).",
            )
        self.workers = workers
        self._worker = worker
        self._executor = self._new_executor()
        self._processes: list[Any] = []

    def _new_executor(self) -> ProcessPoolExecutor:
        fork = multiprocessing.get_context("fork")
        arguments = (self._worker, read_system_proxies())
        return ProcessPoolExecutor(self.workers, fork, initializer=_initialize, initargs=arguments)

    def submit(self, work: str, script: str, batch: Batch) -> Future[Any]:
        """Queue a batch for the next free worker."""
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # the threads of this process are left behind
            future = self._executor.submit(_run_batch, work, script, batch)
        self._processes = [*self._live_processes().values()] or self._processes
        return future

    def result(self, future: Future[Any]) -> Any:
        """Wait for the result of a batch."""
        return future.result()

    def renew(self, _error: BrokenExecutor) -> str:
        """Fork new workers and describe how the old ones died."""
        self._executor.shutdown(wait=True, cancel_futures=True)
        codes = [process.exitcode for process in self._processes]
        self._executor = self._new_executor()
        deaths = [
            f"worker {number} of {self.workers} {_describe_exit(code)}"
            for number, code in enumerate(codes, start=1)
            if code and code != _TERMINATED
        ]
        return " and ".join(deaths) or "a worker died"

    def close(self) -> None:
        """Stop the workers, killing busy ones."""
        for process in self._live_processes().values():
            process.kill()
        self._executor.shutdown(wait=True, cancel_futures=True)

    def _live_processes(self) -> dict[int, Any]:
        """Return the executor's private list of processes, which is empty once it is broken."""
        return getattr(self._executor, "_processes", None) or {}


def _describe_exit(code: int) -> str:
    if code > 0:
        return f"ended with exit code {code}"
    try:
        return f"died of {signal.Signals(-code).name}"
    except ValueError:
        return f"died of signal {-code}"


_local: list[Worker] = []


def _initialize(worker: Worker, proxies: dict[str, Any]) -> None:
    """Initialize a worker, leaving Ctrl-C to the parent."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    gc.freeze()  # collecting inherited objects would copy all their pages
    use_system_proxies(proxies)
    _local[:] = [worker]
    worker.runner.env.begin_in_fork()


def _run_batch(work: str, script: str, batch: Batch) -> Any:
    return getattr(_local[0], work)(script, batch)
