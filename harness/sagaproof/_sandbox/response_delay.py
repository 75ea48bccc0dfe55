"""Let other tasks, threads and timers run while a caller waits for a slow or missing response."""

import asyncio
import threading
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from sagaproof._model.event import Event, Slept
from sagaproof._sandbox.asyncio_compat import next_timer, running_loop
from sagaproof._sandbox.call_sites import tasks_of_user
from sagaproof._sandbox.cpu_time import CpuAwareStopwatch
from sagaproof._sandbox.held_response import SLEEPS_MAX, hold_awaited_job, hold_job, hold_task
from sagaproof._sandbox.idle_threads import polling
from sagaproof._sandbox.loop_waiter import delayed_jobs
from sagaproof._sandbox.thread_pools import current_job
from sagaproof._sandbox.user_loops import follows_run
from sagaproof._sandbox.virtual_loop import VirtualLoop
from sagaproof._world.clock import Clock

_TOLERANCE_S: Final = 1e-5
_LOOP_TURNS: Final = 4
"""How many turns a loop needs to fire a timer and pass the cancellation on to the task that waits."""

_BLOCKED_LOOP_S: Final = 0.25

_STILL_CLOCK_S: Final = 0.5
"""The real time for which a thread waits for a loop to advance the clock. The loop may be waiting for it."""

_BLOCK_MAX_S: Final = 2.0
"""The real time after which a thread skips the rest of its wait, as when a loop has very many timers."""


class ResponseDelay:
    """The waits for responses in one run."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._due: list[float] = []

    def is_due(self) -> bool:
        """Whether the clock has just reached the end of a wait. Such a jump is not a sleep of the saga."""
        return any(abs(due - self._clock.elapsed) < _TOLERANCE_S for due in self._due)

    async def wait(self, seconds: float) -> None:
        """Wait in the running loop."""
        loop = asyncio.get_running_loop()
        if not (_is_virtual(loop) and _has_other_work(loop, seconds)):
            self._clock.sleep(seconds)
            await asyncio.sleep(0)
            return
        self._clock.timed = True  # the search must not take this wait for one without consequences
        due = self._clock.elapsed + seconds
        self._due.append(due)
        try:
            await asyncio.sleep(seconds)
        finally:
            self._due.remove(due)

    async def hold(self, timeout_s: float) -> None:
        """Wait in the running loop until its other tasks cannot go on, but not for a whole timeout."""
        if _is_virtual(asyncio.get_running_loop()):
            await hold_task(timeout_s, self.wait)
        else:
            await asyncio.sleep(0)

    def hold_thread(self, timeout_s: float, log: Sequence[Event]) -> bool:
        """Wait in a job of a pool until the others cannot go on, and return whether it is still wanted."""
        job: Any = current_job()
        if job is None or running_loop() is not None:
            return True  # the call blocks all its siblings
        if self.is_awaited_thread():
            hold_awaited_job(job, job.loop, timeout_s, self.block)
        else:
            hold_job(job, lambda: all(isinstance(event, Slept) for event in log[-SLEEPS_MAX:]))
        return not job.is_abandoned

    def is_awaited_thread(self) -> bool:
        """Whether an event loop awaits the calling thread, so that its tasks can go on during `block`."""
        job = current_job()
        return job is not None and job.loop is not None and _is_virtual(job.loop)

    def block(self, seconds: float) -> None:
        """Wait in a thread that a loop awaits, until a timer of that loop fires."""
        job: Any = current_job()
        clock, loop = self._clock, job.loop
        due, done, was_held = clock.elapsed + seconds, threading.Event(), job.is_held

        def start() -> None:
            if not done.is_set():
                delayed_jobs.add(job)
                loop.call_later(due - clock.elapsed, on_time)

        def wake() -> None:
            if not done.is_set():
                delayed_jobs.discard(job)
                done.set()

        def on_time() -> None:
            if was_held and not done.is_set():
                job.hold(wake)
            wake()

        clock.timed = True
        self._due.append(due)
        try:
            job.leave_turn()
            with polling(), suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(start)
                job.release()
                self._wait_while_time_passes(done)
        finally:
            wake()
            self._due.remove(due)
        clock.sleep(max(0.0, due - clock.elapsed))

    def _wait_while_time_passes(self, done: threading.Event) -> None:
        patience, moved_at, seen = CpuAwareStopwatch(), 0.0, self._clock.elapsed
        while not done.wait(0.01):
            now = patience.elapsed()
            if self._clock.elapsed != seen:
                moved_at, seen = now, self._clock.elapsed
            if now > min(moved_at + _STILL_CLOCK_S, _BLOCK_MAX_S):
                return

    def give_way(self) -> None:
        """After a wait that blocked a pool's worker, let the pool's other jobs and due timers go first."""
        job: Any = current_job()
        if job is None:
            return
        job.give_way()
        if job.loop is not None and not job.is_held:
            _wait_for_turns(job.loop)


def _is_virtual(loop: Any) -> bool:
    return isinstance(loop, VirtualLoop) or follows_run(loop)


def _has_other_work(loop: asyncio.AbstractEventLoop, seconds: float) -> bool:
    """Whether anything could happen meanwhile. A jump of the loop costs real time if it has sockets."""
    current = asyncio.current_task()
    return next_timer(loop) <= loop.time() + seconds or any(t is not current for t in tasks_of_user(loop))


def _wait_for_turns(loop: asyncio.AbstractEventLoop) -> None:
    done = threading.Event()

    def turn(left: int) -> None:
        if left:
            loop.call_soon(turn, left - 1)
        else:
            done.set()

    with suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(turn, _LOOP_TURNS)
        patience = CpuAwareStopwatch()
        while not done.wait(0.01) and patience.elapsed() < _BLOCKED_LOOP_S:
            pass
