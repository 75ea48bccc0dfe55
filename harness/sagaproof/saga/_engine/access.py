"""How the engine reaches its journal: directly, or in a thread so that an event loop keeps running.

Only the journal's own methods run in that thread. The state of a saga is changed by the caller.

A write cannot be cancelled once it has begun, so waiting for the journal is never interrupted. A
cancellation that arrives meanwhile is raised at the task's next `checkpoint` or ordinary suspension.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import ContextVar, copy_context
from typing import Any, Final, Protocol
from weakref import WeakSet

MAY_BLOCK: Final = ContextVar("MAY_BLOCK", default=False)
"""Whether the caller is a synchronous method of `AsyncRuntime`, which cannot suspend."""

_DEFERRED: Final[WeakSet[asyncio.Task[Any]]] = WeakSet()
"""The tasks that were cancelled while they waited for a journal."""


class Mutex(Protocol):
    """A re-entrant lock that is held from a check of a saga's state to the write that depends on it."""

    @property
    def would_suspend(self) -> bool:
        """Whether another task would have to wait for it."""

    async def __aenter__(self) -> None: ...

    async def __aexit__(self, *error: object) -> None: ...


class Access:
    """Calls the journal directly, and never suspends."""

    async def run[**P, T](self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Call a function that uses the journal."""
        return function(*args, **kwargs)

    def mutex(self, lock: threading.RLock) -> Mutex:
        """Return the mutex of the saga whose memory `lock` guards."""
        return _ThreadMutex(lock)


class _ThreadMutex:
    would_suspend = False

    def __init__(self, lock: threading.RLock) -> None:
        self._lock = lock

    async def __aenter__(self) -> None:
        self._lock.acquire()

    async def __aexit__(self, *error: object) -> None:
        self._lock.release()


def access_from_loop(journal: object) -> Access:
    """Return the access for an `AsyncRuntime`. A journal that never waits sets `blocking = False`."""
    return _ThreadedAccess() if getattr(journal, "blocking", True) else Access()


class _ThreadedAccess(Access):
    def __init__(self) -> None:
        # Not the loop's executor: a locked journal would fill it, and stall DNS and the sync tools.
        # One thread is enough, since SQLite has one writer at a time.
        self._threads = ThreadPoolExecutor(1, thread_name_prefix="saga-journal")

    async def run[**P, T](self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        is_exiting = not threading.main_thread().is_alive()  # executors then refuse work
        if MAY_BLOCK.get() or is_exiting or _is_in_virtual_time():
            return function(*args, **kwargs)
        # Both lists are emptied, so that neither the thread nor the future keeps a lease alive.
        jobs = [(function, args, kwargs)]
        results: list[T] = []

        def work() -> None:
            job, positional, named = jobs.pop()
            results.append(job(*positional, **named))

        await _wait_for(self._threads.submit(copy_context().run, work))
        return results.pop()

    def mutex(self, _lock: threading.RLock) -> Mutex:
        return _TaskMutex()


def _is_in_virtual_time() -> bool:
    """Return whether the harness drives this loop. A thread would make its runs unrepeatable."""
    clock = getattr(asyncio.get_running_loop(), "sagaproof_clock", None)
    return clock is not None and clock() is not None


class _TaskMutex:
    """Serves tasks in the order of their arrival. Unlike `asyncio.Lock`, it is not tied to one loop."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._last: Future[None] = Future()  # done when the last task in line has left
        self._last.set_result(None)
        self._turn = self._last
        self._owner: object = None
        self._depth = 0

    @property
    def would_suspend(self) -> bool:
        return not self._last.done()

    async def __aenter__(self) -> None:
        caller = current_task() or threading.current_thread()
        if self._owner is not caller:
            turn: Future[None] = Future()
            with self._guard:
                earlier, self._last = self._last, turn
            try:
                await _wait_for(earlier)
            except BaseException:
                earlier.add_done_callback(lambda _: turn.set_result(None))
                raise
            self._owner, self._turn = caller, turn
        self._depth += 1

    async def __aexit__(self, *error: object) -> None:
        self._depth -= 1
        if not self._depth:
            self._owner = None
            self._turn.set_result(None)


async def _wait_for(work: Future[None]) -> None:
    """Wait until the work is done, deferring any cancellation."""
    if work.done() or MAY_BLOCK.get():
        return work.result()
    waiting = asyncio.wrap_future(work)
    cancellation: tuple[Any, ...] | None = None
    while not waiting.done():
        try:
            await asyncio.wait([waiting])
        except asyncio.CancelledError as error:
            cancellation = error.args[:1]
    if cancellation is not None and (task := current_task()) is not None:
        # `asyncio.timeout` recognizes its own cancellation by the count, and anyio by the message.
        task.uncancel()
        task.cancel(*cancellation)
        _DEFERRED.add(task)
    return waiting.result()


async def checkpoint() -> None:
    """Raise a cancellation that was deferred. Without one, this does not suspend."""
    if _DEFERRED and (task := current_task()) is not None and task in _DEFERRED:
        _DEFERRED.discard(task)
        await asyncio.sleep(0)


async def then_checkpoint[T](work: Coroutine[Any, Any, T]) -> T:
    """Run an entry point of the engine. A deferred cancellation must not hit the caller's later code."""
    try:
        result = await work
    except Exception, asyncio.CancelledError:
        await checkpoint()
        raise
    await checkpoint()
    return result


def current_task() -> asyncio.Task[Any] | None:
    """Return the running task; None outside an event loop."""
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None
