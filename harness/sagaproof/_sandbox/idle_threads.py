"""Tell whether a thread is working, blocked, polling, or an idle worker of a pool."""

import queue
import threading
from collections.abc import Iterator
from collections.abc import Set as AbstractSet
from concurrent.futures.thread import ThreadPoolExecutor
from contextlib import contextmanager
from threading import get_ident
from types import FrameType
from typing import Final

from sagaproof._sandbox.asyncio_compat import thread_of
from sagaproof._sandbox.call_sites import frames_of, stacks, with_slashes
from sagaproof._sandbox.patching import require

_threads: Final[list[int]] = []

parked: Final[set[int]] = set()
"""The idents of the threads that wait for their turn. They do not keep an event loop's time from jumping."""


@contextmanager
def polling() -> Iterator[None]:
    """Mark the calling thread as waiting, so that the engine's event loop may advance the clock."""
    _threads.append(get_ident())
    try:
        yield
    finally:
        _threads.remove(get_ident())


def is_polling(ident: int) -> bool:
    """Whether the thread with this ident is inside `polling`."""
    return ident in _threads


_WAITING: Final = ("/threading.py", "/queue.py")
_CONDITION_WAIT: Final = threading.Condition.wait.__code__
_JOIN: Final = frozenset({"Thread.join", "Thread._wait_for_tstate_lock"})

_SHORT_WAIT_S: Final = 1.0
"""A wait with a timeout up to this long counts as work: the thread is about to continue by itself."""


def busy_threads(besides: AbstractSet[int] = frozenset()) -> frozenset[int]:
    """The idents of all threads except idle workers and `besides`. The calling thread counts as busy."""
    besides = besides | {thread.ident or 0 for thread in threading.enumerate() if is_available_worker(thread)}
    return frozenset(
        ident for ident, frame in stacks().items() if ident not in besides and not is_idle(frame)
    )


def is_idle(frame: FrameType) -> bool:
    """Whether the thread with this innermost frame is a worker that has no work.

    Workers of concurrent.futures (and so of asyncio), anyio and aiosqlite are recognised. An aiosqlite
    worker inside a query looks the same as an idle one; `LoopWaiter` tracks its queries instead.
    """
    queued = False
    for inner in frames_of(frame):
        code = inner.f_code
        file = with_slashes(code.co_filename)
        if not file.endswith(_WAITING):
            if code.co_name == "_worker":
                return file.endswith("concurrent/futures/thread.py")
            if file.endswith("aiosqlite/core.py"):
                return True
            is_anyio = code.co_name == "run" and file.endswith("anyio/_backends/_asyncio.py")
            return queued and is_anyio and is_blocked(frame)
        queued = queued or file.endswith("/queue.py")
    return False


def is_blocked(frame: FrameType, *, indefinitely: bool = False) -> bool:
    """Whether the thread with this innermost frame waits for another thread and has not been woken yet.

    This covers `Thread.join` and everything built on `threading.Condition`: events, queues and futures.
    With `indefinitely`, a wait that has a timeout does not count.
    """
    if not waits_for_thread(frame):
        return False
    timeout = frame.f_locals.get("timeout")
    return timeout is None or timeout < 0 or (not indefinitely and timeout > _SHORT_WAIT_S)


def waits_for_thread(frame: FrameType) -> bool:
    """Like `is_blocked`, however short the timeout is."""
    code = frame.f_code
    if code is not _CONDITION_WAIT and code.co_qualname not in _JOIN:
        return False
    names = frame.f_locals
    if code is _CONDITION_WAIT:
        return names.get("waiter") in getattr(names.get("self"), "_waiters", ())
    return getattr(names.get("self"), "ident", None) in stacks()


def loop_thread_of(thread: threading.Thread) -> int | None:
    """For an anyio worker, the ident of the thread that runs the event loop for which it works."""
    if not _is_anyio_worker(thread):
        return None
    if not is_shared_worker(thread):
        return thread_of(getattr(thread, "loop", None))
    # A shared worker has no loop of its own. Only the frame of its current job names one.
    run_job = require(type(thread), "_run_job").__code__
    for frame in frames_of(stacks().get(thread.ident or 0)):
        if frame.f_code is run_job:
            return thread_of(frame.f_locals.get("loop"))
    return None


def _is_anyio_worker(thread: threading.Thread) -> bool:
    return type(thread).__module__.startswith("anyio.")


def is_shared_worker(thread: threading.Thread) -> bool:
    """Whether this is a worker of the pool that all event loops share since anyio 4.17.

    Such a worker outlives the loop that started it, and anyio replaces its pool in a forked child.
    """
    return _is_anyio_worker(thread) and not hasattr(thread, "loop")


def is_available_worker(thread: threading.Thread) -> bool:
    """Whether a shared worker can be given the next job.

    That is so from just before it delivers a result, and so the next run may begin while it still looks busy.
    """
    return is_shared_worker(thread) and thread in require(require(thread, "pool"), "idle_workers")


def idle_pools() -> dict[int, ThreadPoolExecutor | None]:
    """Return the pool of each idle worker by thread ident, or None if there is no pool to reset in a child.

    An idle pool does not prevent a fork, because the child starts new workers when it needs them.
    """
    pools: dict[int, ThreadPoolExecutor | None] = {}
    shared = {thread.ident for thread in threading.enumerate() if is_shared_worker(thread)}
    for ident, innermost in stacks().items():
        if is_idle(innermost):
            if ident in shared:
                pools[ident] = None
            for frame in frames_of(innermost):
                if frame.f_code.co_name == "_worker":
                    pools[ident] = frame.f_locals["executor_reference"]()
    return pools


def forget_workers(pool: ThreadPoolExecutor) -> None:
    """In a forked child, reset a pool whose workers stayed in the parent."""
    vars(pool).update(_threads=set(), _idle_semaphore=threading.Semaphore(0), _work_queue=queue.SimpleQueue())
