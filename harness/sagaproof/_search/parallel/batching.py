"""Send plans to a worker pool in batches and return the results in order."""

import time
from collections import deque
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import BrokenExecutor, Future
from contextlib import ExitStack, closing
from itertools import islice
from math import ceil
from typing import Any, Final, Protocol

from sagaproof._intercept.network_guard import unguarded
from sagaproof._model.plan import Plan
from sagaproof._model.script import OPAQUE
from sagaproof._search.parallel.executor import BatchResult, LocalExecutor, MadeRuns, Run
from sagaproof._search.pruning import Pair
from sagaproof.errors import WorkerDied

_BATCH_RUNS: Final = 100
_BATCH_S: Final = 0.03
"""A batch is worth sending once it has this many runs or takes this many seconds."""

_MACHINE_BATCH_RUNS: Final = 6
"""The runs of a machine are too unlike for the first to tell how long a batch takes."""

_GROWTH: Final = 10
"""The maximum batch size as a multiple of the minimum. The time budget is checked between batches."""

_BATCHES: Final = 3
"""The number of batches per worker into which the remaining work is split, subject to the minimum size."""

_AHEAD: Final = 2
_MACHINE_AHEAD: Final = 16

type Batch = "Sequence[Plan] | Sequence[Pair] | Sequence[Run]"
type _Submitted = tuple[Batch, Future[Any]]


class BatchLost(Exception):
    """A pool gave up on a batch after retrying it. The message says how its workers died."""


class Pool(Protocol):
    """Workers that have the campaign set up."""

    workers: int

    def submit(self, work: str, script: str, batch: Batch) -> Future[Any]:
        """Call the method `work` of a `Worker`. Raise `BrokenExecutor` if one has died."""

    def result(self, future: Future[Any]) -> Any:
        """Wait for a result. Raise `BrokenExecutor` if a worker died, or `BatchLost` if a retry is futile."""

    def renew(self, error: BrokenExecutor) -> str:
        """Replace dead workers and describe how they died."""

    def close(self) -> None:
        """Stop all workers, including busy ones."""


class BatchExecutor:
    """Runs plans in a pool that `open_pool` creates once there is enough work to justify it.

    If a worker dies, its batch is rerun alone and `note` is called; a second death ends the campaign. Nothing
    runs in this process if `local` is None, or while a `remote` pool is open, because the leak guard is then
    off to allow its traffic.
    """

    def __init__(
        self,
        open_pool: Callable[[], Pool],
        local: LocalExecutor | None,
        note: Callable[[str], None],
        *,
        remote: bool = False,
    ) -> None:
        self._open_pool = open_pool
        self._local = local
        self._note = note
        self._pool: Pool | None = None
        self._min_size = 0
        self._remote = remote
        self._opened = ExitStack()

    def close(self) -> None:
        """Stop the workers. They are restarted if more work arrives."""
        self._pool = None
        self._opened.close()

    def _open(self) -> Pool:
        if self._remote:
            self._local = None
            self._opened.enter_context(unguarded())
        return self._opened.enter_context(closing(self._open_pool()))

    def run(self, script: str, plans: Iterator[Plan], count: int) -> Generator[BatchResult]:
        """Run plans, timing the first one locally to choose a batch size."""
        if self._local is not None and not self._min_size:
            began = time.perf_counter()
            yield from self._local.run(script, islice(plans, 1), 1)
            self._min_size = min(_BATCH_RUNS, ceil(_BATCH_S / max(time.perf_counter() - began, 1e-6)))
            count -= 1
        if self._local is not None and count < 2 * self._min_size:
            yield from self._local.run(script, plans, count)
            return
        yield from self._in_order("run", script, plans, count)

    def compare(self, script: str, pairs: Sequence[Pair]) -> Generator[bool]:
        """Compare pairs, locally if they are too few for a batch."""
        if self._local is not None and len(pairs) < max(1, self._min_size):
            yield from self._local.compare(script, pairs)
            return
        for compared in self._in_order("compare", script, iter(pairs), len(pairs)):
            yield from compared.alike
            if compared.error is not None:
                raise compared.error

    def make(self, runs: Sequence[Run]) -> Iterator[MadeRuns]:
        """Start the runs of a machine, and return their histories in order. It may fetch them late."""
        self._min_size = _MACHINE_BATCH_RUNS
        return self._in_order("make", OPAQUE.name, iter(runs), len(runs), _MACHINE_AHEAD)

    def _in_order(
        self, work: str, script: str, items: Iterator[Any], count: int, ahead: int = _AHEAD
    ) -> Iterator[Any]:
        """Submit some batches for each worker at once, and return the result of each batch."""
        if self._pool is None:
            self._pool = self._open()
        batches = self._split(items, count, self._pool.workers)
        submitted = ((batch, self._submit(work, script, batch)) for batch in batches)
        return self._results(work, script, deque(islice(submitted, self._pool.workers * ahead)), submitted)

    def _results(
        self, work: str, script: str, ahead: deque[_Submitted], later: Iterator[_Submitted]
    ) -> Iterator[Any]:
        """Yield the results of the batches that are `ahead`, and submit a `later` one for each."""
        assert self._pool is not None
        while ahead:
            batch, future = ahead[0]
            try:
                done = self._pool.result(future)
            except BrokenExecutor as error:
                ahead = deque(self._rerun_lost(work, script, ahead, error))
                continue
            except BatchLost as lost:
                raise _died(str(lost), script, batch) from lost
            ahead.popleft()
            ahead += islice(later, 1)
            yield done

    def _split(self, items: Iterator[Any], left: int, workers: int) -> Iterator[Batch]:
        """Yield shrinking batches so that all workers finish at about the same time.

        This is guided self-scheduling (Polychronopoulos and Kuck, 1987).
        """
        most = self._min_size * _GROWTH or _BATCH_RUNS
        while left > 0:
            size = min(most, max(self._min_size, ceil(left / (workers * _BATCHES))))
            yield [*islice(items, size)]
            left -= size

    def _submit(self, work: str, script: str, batch: Batch) -> Future[Any]:
        assert self._pool is not None
        try:
            return self._pool.submit(work, script, batch)
        except BrokenExecutor as error:
            failed: Future[Any] = Future()
            failed.set_exception(error)
            return failed

    def _rerun_lost(
        self, work: str, script: str, ahead: deque[_Submitted], error: BrokenExecutor
    ) -> Iterator[_Submitted]:
        """Rerun lost batches one at a time, to identify any that kills its worker."""
        assert self._pool is not None
        lost = [self._lost(future) is not None for _, future in ahead]
        self._note(f"{self._pool.renew(error)}: its plans were run again")
        for (batch, future), is_lost in zip(ahead, lost, strict=True):
            again = self._submit(work, script, batch) if is_lost else future
            died = self._lost(again)
            if died is not None:
                raise self._killed(work, script, batch, died)
            yield batch, again

    def _lost(self, future: Future[Any]) -> BrokenExecutor | None:
        """Wait for a batch and return its worker's death, if any. Other errors are raised later."""
        assert self._pool is not None
        try:
            self._pool.result(future)
        except BrokenExecutor as error:
            return error
        except Exception:  # noqa: BLE001  # raised later, when the result is read
            return None
        return None

    def _killed(self, work: str, script: str, batch: Batch, error: BrokenExecutor) -> WorkerDied:
        """Build the error for a batch that killed two workers, naming the plan that kills a third, if any."""
        assert self._pool is not None
        died = self._pool.renew(error)
        for at in range(len(batch)):
            one = batch[at : at + 1]
            again = self._lost(self._submit(work, script, one))
            if again is not None:
                return _died(self._pool.renew(again), script, one)
        return _died(died, script, batch)


def _died(how: str, script: str, batch: Batch) -> WorkerDied:
    plans = [f"'{one.plan if isinstance(one, Pair) else one}'" for one in batch]
    named = "" if script == OPAQUE.name else f"script {script}, "
    return WorkerDied(
        f"{how} on the same plans as the previous worker",
        where=f"{named}plan {', '.join(plans)}",
        advice="Something terminates the process (os._exit, a signal, lack of memory). Replay "
        "that plan alone "
        "to see it.",
    )
