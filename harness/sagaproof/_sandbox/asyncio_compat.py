"""The harness's only use of asyncio's private API.

Virtual time has to know when a loop is idle and when its next timer is due, and asyncio has no public way
to tell. Where a function does not call `require`, `replace_select` has checked its attribute for that loop.
"""
# ruff: noqa: SLF001

import asyncio
import math
import selectors
from asyncio.selector_events import BaseSelectorEventLoop
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from sagaproof._sandbox.patching import require
from sagaproof.errors import UsageError

type Events = list[tuple[selectors.SelectorKey, int]]
type Select = Callable[[float | None], Events]


def set_running_loop(loop: asyncio.AbstractEventLoop | None) -> None:
    """Make a loop the running one of this thread."""
    require(asyncio, "_set_running_loop")(loop)


@contextmanager
def outside_loop() -> Iterator[None]:
    """Allow another event loop to run inside a callback of the current one."""
    loop = running_loop()
    if loop is None:
        yield
        return
    task = asyncio.current_task()
    _set_current_task(loop, None)
    set_running_loop(None)
    try:
        yield
    finally:
        set_running_loop(loop)
        _set_current_task(loop, task)


def running_loop() -> asyncio.AbstractEventLoop | None:
    """Return the running loop of this thread, if any."""
    loop: asyncio.AbstractEventLoop | None = require(asyncio, "_get_running_loop")()
    return loop


def running_task() -> asyncio.Task[Any] | None:
    """Return the current task, or None in a callback and in a thread without a loop."""
    return None if running_loop() is None else asyncio.current_task()


def _set_current_task(loop: asyncio.AbstractEventLoop, task: asyncio.Task[Any] | None) -> None:
    require(asyncio.tasks, "_swap_current_task")(loop, task)


def require_asyncio_loop(loop: object) -> None:
    """Raise `UsageError` for an event loop of another library."""
    if not isinstance(loop, asyncio.BaseEventLoop):
        raise UsageError(
            f"it runs on {type(loop).__module__}, whose connections cannot be guarded and whose time is real",
            advice="Run this test on the event loop of asyncio.",
        )


def replace_select(loop: Any, select: Select) -> Select:
    """Replace the function in which a selector event loop blocks, and return the original."""
    require_asyncio_loop(loop)
    for name in ("_selector", "_ready", "_scheduled", "_clock_resolution"):
        require(loop, name)
    original: Select = loop._selector.select
    loop._selector.select = select
    return original


def has_original_select(loop: Any) -> bool:
    """Return whether a loop has a selector whose `select` is not replaced. A closed loop has none."""
    selector = getattr(loop, "_selector", None)
    return selector is not None and "select" not in vars(selector)


@contextmanager
def before_each_iteration(callback: Callable[[Any], None]) -> Iterator[None]:
    """Pass each selector event loop to `callback` before each of its iterations."""
    base: Any = asyncio.BaseEventLoop
    patched: Any = BaseSelectorEventLoop
    require(base, "_run_once")

    def run_once(loop: Any) -> None:
        callback(loop)
        base._run_once(loop)

    patched._run_once = run_once
    try:
        yield
    finally:
        del patched._run_once


def has_ready_callbacks(loop: Any) -> bool:
    """Return whether a loop has work for its next iteration. False for a loop that is not asyncio's own."""
    return bool(getattr(loop, "_ready", None))


def is_waited_for(task: asyncio.Future[Any]) -> bool:
    """Return, in the first callback of a task that is done, whether it has others, as `await` adds one."""
    handles = getattr(task.get_loop(), "_ready", ())
    return any(handle._args and handle._args[0] is task for handle in list(handles))


def is_sleep(timer: Any) -> bool:
    """Return whether a timer ends an `asyncio.sleep`. Any other may be a deadline."""
    return timer._callback is require(asyncio.futures, "_set_result_unless_cancelled")


def watches_files(loop: Any) -> bool:
    """Return whether a loop waits for a socket or a pipe, besides its own wake-up socket."""
    return len(loop._selector.get_map()) > 1


def timers_of(loop: Any) -> list[asyncio.TimerHandle]:
    """Return the timers of a loop as a heap, which may include cancelled ones."""
    require_asyncio_loop(loop)
    timers: list[asyncio.TimerHandle] = require(loop, "_scheduled")
    return timers


def next_timer(loop: Any) -> float:
    """Return when the next timer of a loop is due, in the loop's time; infinity if it has none."""
    return min((timer.when() for timer in timers_of(loop) if not timer.cancelled()), default=math.inf)


def coarsen_clock(loop: Any, resolution_s: float) -> None:
    """Let a loop treat a timer as due if it is less than `resolution_s` away."""
    loop._clock_resolution = max(loop._clock_resolution, resolution_s)


def thread_of(loop: Any) -> int | None:
    """Return the id of the thread that is running a loop, if any."""
    if not isinstance(loop, asyncio.BaseEventLoop):
        return getattr(loop, "_thread_id", None)  # another implementation need not have it
    thread: int | None = _optional(loop, "_thread_id")
    return thread


def awaited_by(task: asyncio.Task[Any]) -> asyncio.Future[Any] | None:
    """Return the future for which a task is waiting, if any."""
    future: asyncio.Future[Any] | None = _optional(task, "_fut_waiter")
    return future


def _optional(owner: object, name: str) -> Any:
    """Like `require`, for an attribute whose value may be None."""
    try:
        return getattr(owner, name)
    except AttributeError:
        return require(type(owner), name)
