"""Keep the response to one call back until the rest of the saga cannot go on without it.

That takes next to no virtual time, so a saga that waits for the call notices nothing but the order.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from threading import get_ident
from types import FrameType
from typing import Final

from sagaproof._sandbox import real_time, thread_pools
from sagaproof._sandbox.asyncio_compat import has_ready_callbacks, is_sleep, timers_of
from sagaproof._sandbox.call_sites import frames_of, stacks
from sagaproof._sandbox.cpu_time import CpuAwareStopwatch, cpu_times
from sagaproof._sandbox.idle_threads import is_idle, waits_for_thread
from sagaproof._sandbox.loop_waiter import has_idle_loop
from sagaproof._sandbox.thread_pools import Job, jobs_about_to_start, pending_jobs

SLEEPS_MAX: Final = 5
"""The response outlasts the backoff of a sibling. Code that sleeps more often may be polling for it."""

_TURNS_MAX: Final = 50
"""A task that keeps the loop busy for this many turns without a call may be polling, too."""

_TICK_S: Final = 1e-4
_POLL_S: Final = 0.0005

_STILL_S: Final = 0.25
"""Threads that hardly use a processor for this long are waiting too, as for a lock."""

_BUSY_S: Final = 2.0
"""The real time without a call after which busy threads may be spinning until the response arrives."""


async def hold_task(timeout_s: float, wait: Callable[[float], Awaitable[None]]) -> None:
    """Hold a response in a loop in virtual time. `wait` lets time pass that is no sleep of the saga."""
    loop = asyncio.get_running_loop()
    began = loop.time()
    for _ in range(SLEEPS_MAX):
        if not await _becomes_idle(loop, wait):
            return
        seconds = _sleep_to_outlast(loop, began, timeout_s)
        if seconds is None:
            return
        await asyncio.sleep(seconds)


def _sleep_to_outlast(loop: asyncio.AbstractEventLoop, began: float, timeout_s: float) -> float | None:
    """Return the time until the next task of an idle loop wakes up, if the response can take that long."""
    timers = [timer for timer in list(timers_of(loop)) if not timer.cancelled()]
    wake_up = min((timer.when() for timer in timers if is_sleep(timer)), default=math.inf)
    deadline = min((timer.when() for timer in timers if not is_sleep(timer)), default=math.inf)
    # A timeout would be another fault. Half the time to a deadline is left for the rest of the saga.
    return wake_up - loop.time() if wake_up - began < min(timeout_s, (deadline - began) / 2) else None


async def _becomes_idle(loop: asyncio.AbstractEventLoop, wait: Callable[[float], Awaitable[None]]) -> bool:
    """Let the other tasks run, and return whether they all come to wait."""
    while True:
        before = loop.time()
        for _ in range(_TURNS_MAX):
            await asyncio.sleep(0)
            if not has_ready_callbacks(loop):
                await wait(_TICK_S)  # time passes only when no thread or socket is about to wake a task
                break
        # Each call takes longer than a tick.
        if loop.time() - before < 2 * _TICK_S:
            return not has_ready_callbacks(loop)


def hold_job(job: Job, is_polled: Callable[[], bool]) -> None:
    """Hold a response in the worker of a pool. `is_polled` says that the saga does nothing but sleep."""
    _wait_for_others(job, is_polled)
    job.give_way()


def hold_awaited_job(
    job: Job, loop: asyncio.AbstractEventLoop, timeout_s: float, block: Callable[[float], None]
) -> None:
    """Hold a response in a job that a loop in virtual time awaits. `block` lets its time pass."""
    began = loop.time()
    for _ in range(SLEEPS_MAX):
        _wait_for_others(job, lambda: False)
        seconds = _sleep_to_outlast(loop, began, timeout_s)
        if seconds is None:
            break
        block(seconds + _TICK_S)
    job.give_way()


def _wait_for_others(job: Job, is_polled: Callable[[], bool]) -> None:
    clock = job.run.clock
    job.leave_turn()
    job.release()
    patience, seen, quiet_polls = CpuAwareStopwatch(), clock.elapsed, 0
    checked_at, used = 0.0, _processor_time(job)
    # Threads go on while their stacks are read, so one look is not enough.
    while quiet_polls < 2 and patience.elapsed() < _BUSY_S:
        real_time.sleep(_POLL_S)
        quiet_polls = quiet_polls + 1 if _do_others_wait(job, is_polled=is_polled()) else 0
        if clock.elapsed != seen and not is_polled():
            patience, seen, quiet_polls, checked_at = CpuAwareStopwatch(), clock.elapsed, 0, 0.0
        elif patience.elapsed() > checked_at + _STILL_S:
            checked_at, used_before, used = patience.elapsed(), used, _processor_time(job)
            if abs(used - used_before) < _STILL_S / 5:
                return


def _other_threads(job: Job) -> set[int]:
    workers = {other.thread.ident or 0 for other in pending_jobs(job.run) if other.thread}
    return ((job.run.foreground | workers) & stacks().keys()) - {get_ident()}


def _processor_time(job: Job) -> float:
    return sum(sum(cpu_times(ident)) for ident in _other_threads(job))


def _do_others_wait(job: Job, *, is_polled: bool) -> bool:
    if jobs_about_to_start(job.run):
        return False
    others = _other_threads(job) - (job.run.foreground if is_polled else set())
    return all(_waits(ident, frame) for ident, frame in stacks().items() if ident in others)


def _waits(ident: int, frame: FrameType) -> bool:
    if has_idle_loop(ident) or is_idle(frame):
        return True
    if not waits_for_thread(frame):
        return False
    # These waits end by themselves: that for a new worker to start, and that of a job for its turn.
    callers = (one for one in frames_of(frame) if one.f_globals.get("__name__") != "threading")
    caller = next(callers, frame)
    is_starting = caller.f_code.co_name == "_adjust_thread_count"
    return not is_starting and caller.f_globals is not vars(thread_pools)
