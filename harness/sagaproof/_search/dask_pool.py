"""Workers of a Dask cluster, which looks after them itself."""

from __future__ import annotations

from concurrent.futures import BrokenExecutor, CancelledError, Future
from concurrent.futures import TimeoutError as FutureTimeout
from contextlib import suppress
from typing import Any, Final

from sagaproof._search.cluster import scheduler_of
from sagaproof._search.crew import Lost
from sagaproof._search.executor_pool import ExecutorPool, end_stations
from sagaproof.errors import UsageError

try:
    from distributed import Client, KilledWorker
except ImportError as error:
    raise UsageError(
        "distributed, which --saga-executor=dask://HOST:PORT needs, is not installed",
        advice='Install it: pip install "distributed>=2024.8"',
    ) from error

__all__ = ["DaskPool"]

_PATIENCE_S: Final = 10


class DaskPool(ExecutorPool):
    """The executor of a Dask client. Raises `UsageError` for an address that does not answer.

    Dask runs again what a worker had in hand that died itself, and says nothing of it.
    """

    def __init__(self, url: str, campaign: bytes) -> None:
        self._client = _client(url)
        super().__init__(lambda: self._client.get_executor(pure=False), campaign, max(1, self._count()))

    def _count(self) -> int:
        workers = self._client.scheduler_info(n_workers=-1)["workers"]
        return sum(worker["nthreads"] for worker in workers.values())

    def result(self, future: Future[Any]) -> Any:
        """Wait for it, for as long as there are workers."""
        while True:
            try:
                return future.result(timeout=_PATIENCE_S)
            except KilledWorker as error:
                raise Lost("several workers of the cluster died, the last one") from error
            except CancelledError as error:
                raise Lost("the connection to the cluster, or its last worker, was lost") from error
            except FutureTimeout:
                if not future.done() and not self._count():
                    raise Lost("no worker of the cluster is left: the last one died") from None

    def renew(self, error: BrokenExecutor) -> str:
        """The cluster looks after its workers."""
        return str(error)

    def close(self) -> None:
        """Leave the cluster; what is still under way there is given up."""
        self._executor.shutdown(wait=False)
        with suppress(OSError, TimeoutError):
            self._client.run(end_stations, self._campaign, on_error="ignore")
        self._client.close()


def _client(url: str) -> Any:
    scheduler = scheduler_of(url)
    try:
        return Client(  # type: ignore[no-untyped-call]
            f"tcp://{scheduler}", timeout=_PATIENCE_S, set_as_default=False
        )
    except (OSError, TimeoutError, ValueError) as error:
        raise UsageError(
            f"no Dask scheduler answers at {scheduler} ({type(error).__name__})",
            advice="Start one (dask scheduler), and workers (dask worker tcp://HOST:PORT --nthreads 1).",
        ) from error
