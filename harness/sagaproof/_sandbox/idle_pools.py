"""Thread pools without work do not prevent a fork: in the child they start new workers when needed."""

from __future__ import annotations

import queue
import threading
from concurrent.futures.thread import ThreadPoolExecutor

from sagaproof._sandbox.idle import is_idle
from sagaproof._sandbox.where import frames_of, stacks

__all__ = ["forget_workers", "idle_pools"]


def idle_pools() -> dict[int, ThreadPoolExecutor | None]:
    """The pool of each idle worker, by thread ident. None if the pool is gone and the worker about to end."""
    pools = {}
    for ident, innermost in stacks().items():
        if is_idle(innermost):
            for frame in frames_of(innermost):
                if frame.f_code.co_name == "_worker":
                    pools[ident] = frame.f_locals["executor_reference"]()
    return pools


def forget_workers(pool: ThreadPoolExecutor) -> None:
    """In a forked child, reset a pool whose workers stayed in the parent."""
    vars(pool).update(_threads=set(), _idle_semaphore=threading.Semaphore(0), _work_queue=queue.SimpleQueue())
