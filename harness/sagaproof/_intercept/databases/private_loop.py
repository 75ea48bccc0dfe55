"""Run the harness's own async database calls, unnoticed by the event loop and the clock of the saga."""

import _thread
import asyncio
import os
from collections.abc import Coroutine
from functools import cache
from typing import Any


def run_privately[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Block until a coroutine has run on a loop in another thread."""
    done = _thread.allocate_lock()
    done.acquire()
    future = asyncio.run_coroutine_threadsafe(coroutine, _loop(os.getpid()))
    future.add_done_callback(lambda _: done.release())
    done.acquire()
    return future.result()


@cache
def _loop(_pid: int) -> asyncio.AbstractEventLoop:
    """Start the loop of this process. A thread from `threading` would belong to the current run."""
    loops: list[asyncio.AbstractEventLoop] = []
    started = _thread.allocate_lock()
    started.acquire()

    def serve() -> None:
        loops.append(asyncio.SelectorEventLoop())
        started.release()
        loops[0].run_forever()

    _thread.start_new_thread(serve, ())
    started.acquire()
    return loops[0]
