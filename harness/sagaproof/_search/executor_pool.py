"""Workers behind any `concurrent.futures.Executor`: the campaign goes to them pickled.

Whatever they are, threads, processes or machines, each task hands its batch to a station: a process beside
it, in which the campaign is set up once.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, Executor, Future
from typing import Any

from sagaproof._search.crew import Batch
from sagaproof._search.settings import Settings
from sagaproof._search.station import Station
from sagaproof._search.subject import Subject
from sagaproof.errors import UsageError

try:
    import cloudpickle  # type: ignore[import-untyped]
except ImportError as error:
    raise UsageError(
        "cloudpickle, which --saga-executor needs, is not installed",
        advice='Install it: pip install "cloudpickle>=3", or "distributed>=2024.8" for Dask.',
    ) from error

__all__ = ["ExecutorPool", "end_stations", "pickled"]


class ExecutorPool:
    """An executor that `make` gives, and another one if that breaks. A task may run twice, to the same end.

    `campaign` is what `pickled` gave. So many `workers` are kept busy; 0: as many as there are cores here.
    """

    def __init__(self, make: Callable[[], Executor], campaign: bytes, workers: int = 0) -> None:
        self._make = make
        self._campaign = campaign
        self._executor = make()
        self.workers = workers or os.cpu_count() or 1

    def submit(self, work: str, script: str, batch: Batch) -> Future[Any]:
        """Have it done by the next worker that is free."""
        return self._executor.submit(_do, self._campaign, work, script, batch)

    def result(self, future: Future[Any]) -> Any:
        """Wait for it."""
        return future.result()

    def renew(self, error: BrokenExecutor) -> str:
        """Go on with a new executor; returns what is known of the death."""
        self._executor.shutdown()
        self._executor = self._make()
        return str(error)

    def close(self) -> None:
        """Shut the executor down, once the batches that it has begun are over."""
        self._executor.shutdown(cancel_futures=True)
        end_stations(self._campaign)


def pickled(subject: Subject, settings: Settings) -> bytes:
    """A campaign for stations. Raises `UsageError` for a subject that cannot be pickled."""
    try:
        campaign: bytes = cloudpickle.dumps((subject, settings))
    except Exception as error:  # whatever the parts of somebody else's saga raise
        raise UsageError(
            f"{subject.name} cannot be sent to a cluster: {type(error).__name__}: {error}",
            advice="Give it nothing that holds a connection, a lock or a file; or use --saga-workers.",
        ) from error
    return campaign


_lock = threading.Lock()
_idle: dict[bytes, list[Station]] = {}


def _do(campaign: bytes, work: str, script: str, batch: Batch) -> Any:
    """Do it at a station that is idle, or at a new one; those of earlier campaigns are ended."""
    with _lock:
        others = _idle.keys() - {campaign}
        station = _idle[campaign].pop() if _idle.get(campaign) else Station(campaign)
    for other in others:
        end_stations(other)
    try:
        done = station.do(work, script, batch)
    except BaseException:
        station.close()
        raise
    with _lock:
        _idle.setdefault(campaign, []).append(station)
    return done


def end_stations(campaign: bytes) -> None:
    """End the idle stations that this process has for a campaign."""
    with _lock:
        stations = _idle.pop(campaign, [])
    for station in stations:
        station.close()
