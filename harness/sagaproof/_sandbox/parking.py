"""Pause the code of one saga, in a thread or in a task, until another one wakes it."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from sagaproof._sandbox.asyncio_compat import running_loop
from sagaproof._sandbox.greenlet_bridge import is_bridged, wait
from sagaproof._sandbox.idle_threads import parked
from sagaproof._sandbox.loop_waiter import delayed_jobs
from sagaproof._sandbox.thread_pools import current_job

_SLICE_S: Final = 1.5
"""A watchdog without a signal interrupts a thread only between waits. A shorter wait would count as work."""


def can_park() -> bool:
    """Whether the caller can wait without blocking an event loop."""
    return running_loop() is None or is_bridged()


@contextmanager
def parked_thread() -> Iterator[None]:
    """Enclose a wait of the calling thread that must not delay event loops or the jobs of its pool."""
    job, ident = current_job(), threading.get_ident()
    parked.add(ident)
    if job is not None:
        delayed_jobs.add(job)
        job.leave_turn()
    try:
        yield
    finally:
        parked.discard(ident)
        if job is not None:
            delayed_jobs.discard(job)


class Sleeper:
    """One wait of the code that creates it. `wake` may be called from any thread, also before `sleep`."""

    def __init__(self) -> None:
        self._loop = running_loop()
        self._future = None if self._loop is None else self._loop.create_future()
        self._event = threading.Event()
        self._ident, self._job = threading.get_ident(), current_job()

    def sleep(self) -> None:
        """Wait for `wake`. In an event loop, this must be called below `bridged`."""
        if self._future is not None:
            wait(self._future)
            return
        with parked_thread():
            while not self._event.wait(_SLICE_S):
                pass

    def wake(self) -> None:
        """End the wait."""
        if self._loop is None:
            # From now on the thread counts as working, although it may need a moment to notice.
            parked.discard(self._ident)
            if self._job is not None:
                delayed_jobs.discard(self._job)
            self._event.set()
        elif running_loop() is self._loop:
            self._resolve()
        else:
            with suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._resolve)

    def _resolve(self) -> None:
        if self._future is not None and not self._future.done():
            self._future.set_result(None)
