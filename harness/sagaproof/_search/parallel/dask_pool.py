"""Run batches on a Dask cluster."""

from concurrent.futures import BrokenExecutor, CancelledError, Future
from concurrent.futures import TimeoutError as FutureTimeout
from contextlib import suppress
from typing import Any, Final

from sagaproof._search.parallel.batching import BatchLost
from sagaproof._search.parallel.executor_pool import ExecutorPool, close_worker_processes
from sagaproof._search.settings import scheduler_of
from sagaproof.errors import UsageError

try:
    from distributed import Client, KilledWorker
except ImportError as error:
    raise UsageError(
        "distributed, which --saga-executor=dask://HOST:PORT needs, is not installed",
        advice='Install it: pip install "distributed>=2024.8"',
    ) from error

_TIMEOUT_S: Final = 10


class DaskPool(ExecutorPool):
    """A pool backed by a Dask client. Raises `UsageError` if the scheduler does not respond.

    Dask silently reruns the tasks of a Dask worker that dies.
    """

    def __init__(self, url: str, campaign: bytes) -> None:
        self._client = _client(url)
        super().__init__(lambda: self._client.get_executor(pure=False), campaign, max(1, self._count()))

    def _count(self) -> int:
        workers = self._client.scheduler_info(n_workers=-1)["workers"]
        return sum(worker["nthreads"] for worker in workers.values())

    def result(self, future: Future[Any]) -> Any:
        """Wait for a result for as long as the cluster has workers."""
        while True:
            try:
                return future.result(timeout=_TIMEOUT_S)
            except KilledWorker as error:
                raise BatchLost("several workers of the cluster died, the last one") from error
            except CancelledError as error:
                raise BatchLost("the connection to the cluster, or its last worker, was lost") from error
            except FutureTimeout:
                if not future.done() and not self._count():
                    raise BatchLost("no worker of the cluster is left: the last one died") from None

    def renew(self, error: BrokenExecutor) -> str:
        """Describe the failure. The cluster replaces its own workers."""
        return str(error)

    def close(self) -> None:
        """Disconnect, abandoning unfinished batches."""
        self._executor.shutdown(wait=False)
        with suppress(OSError, TimeoutError):
            self._client.run(close_worker_processes, self._campaign, on_error="ignore")
        self._client.close()


def _client(url: str) -> Any:
    scheduler = scheduler_of(url)
    try:
        return Client(  # type: ignore[no-untyped-call]
            f"tcp://{scheduler}", timeout=_TIMEOUT_S, set_as_default=False
        )
    except (OSError, TimeoutError, ValueError) as error:
        raise UsageError(
            f"no Dask scheduler responds at {scheduler} ({type(error).__name__})",
            advice="Start one (dask scheduler), and workers (dask worker tcp://HOST:PORT --nthreads 1).",
        ) from error
