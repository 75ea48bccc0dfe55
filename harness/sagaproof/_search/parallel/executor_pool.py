"""Run batches on any `concurrent.futures.Executor`, sending it the pickled campaign.

Whether the executor uses threads, processes or machines, each task passes its batch to a `WorkerProcess` in
which the campaign is set up once.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, Executor, Future
from typing import Any

from sagaproof._search.parallel.batching import Batch
from sagaproof._search.parallel.worker_process import WorkerProcess
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof.errors import UsageError

try:
    import cloudpickle  # type: ignore[import-untyped]
except ImportError as error:
    raise UsageError(
        "cloudpickle, which --saga-executor needs, is not installed",
        advice='Install it: pip install "cloudpickle>=3", or "distributed>=2024.8" for Dask.',
    ) from error

__all__ = ["ExecutorPool", "close_worker_processes", "pickled"]


class ExecutorPool:
    """A pool backed by the executor that `make` returns, which is replaced if it breaks.

    Tasks are idempotent and may run twice. `campaign` comes from `pickled`. `workers` is the number to keep
    busy; 0 means the local core count.
    """

    def __init__(self, make: Callable[[], Executor], campaign: bytes, workers: int = 0) -> None:
        self._make = make
        self._campaign = campaign
        self._executor = make()
        self.workers = workers or os.cpu_count() or 1

    def submit(self, work: str, script: str, batch: Batch) -> Future[Any]:
        """Queue a batch for the next free worker."""
        return self._executor.submit(_do, self._campaign, work, script, batch)

    def result(self, future: Future[Any]) -> Any:
        """Wait for the result of a batch."""
        return future.result()

    def renew(self, error: BrokenExecutor) -> str:
        """Replace the executor and describe the failure."""
        self._executor.shutdown()
        self._executor = self._make()
        return str(error)

    def close(self) -> None:
        """Shut down the executor once its running batches finish."""
        self._executor.shutdown(cancel_futures=True)
        close_worker_processes(self._campaign)


def pickled(subject: Subject, settings: Settings) -> bytes:
    """Serialize a campaign for worker processes. Raise `UsageError` if the subject cannot be pickled."""
    try:
        campaign: bytes = cloudpickle.dumps((subject, settings))
    except Exception as error:  # pickling user code can raise anything
        raise UsageError(
            f"{subject.name} cannot be sent to a cluster: {type(error).__name__}: {error}",
            advice="Give it nothing that holds a connection, a lock or a file; or use --saga-workers.",
        ) from error
    return campaign


_lock = threading.Lock()
_idle: dict[bytes, list[WorkerProcess]] = {}


def _do(campaign: bytes, work: str, script: str, batch: Batch) -> Any:
    """Run a batch in an idle or new worker process, closing those of earlier campaigns."""
    with _lock:
        others = _idle.keys() - {campaign}
        process = _idle[campaign].pop() if _idle.get(campaign) else WorkerProcess(campaign)
    for other in others:
        close_worker_processes(other)
    try:
        done = process.do(work, script, batch)
    except BaseException:
        process.close()
        raise
    with _lock:
        _idle.setdefault(campaign, []).append(process)
    return done


def close_worker_processes(campaign: bytes) -> None:
    """Close this process's idle worker processes for a campaign."""
    with _lock:
        stations = _idle.pop(campaign, [])
    for process in stations:
        process.close()
