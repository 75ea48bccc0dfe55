"""Work that a run submits to a `ThreadPoolExecutor` belongs to the run, whenever the pool was started."""

from __future__ import annotations

import asyncio
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from concurrent.futures.thread import ThreadPoolExecutor
from contextlib import contextmanager
from functools import wraps
from typing import Any, Final

from sagaproof._run.active_run import ActiveRun, run_of_thread

__all__ = ["Job", "jobs_about_to_start", "pending_jobs", "pools_follow_runs"]

_RUN_IN_EXECUTOR: Final = asyncio.BaseEventLoop.run_in_executor.__code__


class Job:
    """One submitted call. `loop` is the event loop that awaits it, `thread` the worker once it started."""

    def __init__(self, run: ActiveRun, pool: ThreadPoolExecutor, loop: object) -> None:
        self.run = run
        self.pool = pool
        self.loop = loop
        self.thread: threading.Thread | None = None

    def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call the function with the worker thread as part of the run."""
        self.thread = threading.current_thread()
        adopted = self.run.adopt()
        try:
            return function(*args, **kwargs)
        finally:
            if adopted:
                self.run.release()


_pending: Final[set[Job]] = set()


def pending_jobs(run: ActiveRun | None) -> list[Job]:
    """The jobs of a run that are queued or running."""
    return [job for job in _pending.copy() if job.run is run]


def jobs_about_to_start(run: ActiveRun | None) -> bool:
    """Whether a queued job of the run has a free worker that has not picked it up yet."""
    jobs = pending_jobs(run)
    return any(
        sum(job.pool is pool and job.thread is not None for job in jobs) < pool._max_workers  # noqa: SLF001
        for pool in {job.pool for job in jobs if job.thread is None}
    )


@contextmanager
def pools_follow_runs() -> Iterator[None]:
    """Patch `ThreadPoolExecutor.submit`. Work submitted from outside a run is left alone."""
    original: Callable[..., Future[Any]] = ThreadPoolExecutor.submit

    @wraps(original)
    def submit(pool: ThreadPoolExecutor, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        run = run_of_thread()
        if run is None or type(pool).__name__ == "InterpreterPoolExecutor":  # that one pickles its work
            return original(pool, fn, *args, **kwargs)
        caller = sys._getframe(1)  # noqa: SLF001
        job = Job(run, pool, caller.f_locals["self"] if caller.f_code is _RUN_IN_EXECUTOR else None)
        future = original(pool, job.call, fn, *args, **kwargs)
        _pending.add(job)
        future.add_done_callback(lambda _: _pending.discard(job))
        return future

    ThreadPoolExecutor.submit = submit  # type: ignore[method-assign,assignment]
    try:
        yield
    finally:
        ThreadPoolExecutor.submit = original  # type: ignore[method-assign]
        _pending.clear()
