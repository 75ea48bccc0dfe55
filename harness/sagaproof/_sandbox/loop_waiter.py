"""Advance virtual time to an idle event loop's next timer, once nothing else can happen."""

import asyncio
import math
import sys
import threading
from abc import ABC, abstractmethod
from itertools import islice
from threading import get_ident
from types import FrameType
from typing import Any, Final

from sagaproof._sandbox.active_run import ActiveRun
from sagaproof._sandbox.asyncio_compat import Events, has_ready_callbacks, replace_select, watches_files
from sagaproof._sandbox.call_sites import frames_of, is_of_user, stacks, tasks_of_user
from sagaproof._sandbox.cpu_time import CpuAwareStopwatch
from sagaproof._sandbox.idle_threads import is_blocked, is_idle, is_polling, parked
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.thread_pools import Job, current_job, jobs_about_to_start, pending_jobs
from sagaproof._world.clock import Clock

GRACE_S: Final = 0.25
"""The real time for which open sockets and busy threads delay a jump."""

_SLICE_S: Final = 0.05
"""The longest single real wait: a thread other than the main one is not interrupted while it is blocked."""

_HANDOVER_S: Final = 0.001
"""The real time that a thread which looks idle gets to pick up work it may just have been given."""

_waiting: Final[dict[int, tuple[LoopWaiter, Clock, float]]] = {}
"""The loops that are waiting now, by thread, each with its clock and the elapsed time of its next timer."""

delayed_jobs: Final[set[Job]] = set()
"""The jobs that wait for a timer of the loop that awaits them. They do not keep its time from jumping."""

_jumping: Final = threading.Lock()


class LoopWaiter(ABC):
    """Takes over the blocking `select` calls of one selector event loop.

    Time does not jump while the loop awaits executor work, or while a loop in another thread has an earlier
    timer. Open sockets, busy threads and aiosqlite queries delay each jump by up to `GRACE_S` real seconds.
    """

    def __init__(self, loop: Any) -> None:
        self._loop = loop
        self._leads = True
        """Whether the run is waiting for this loop, so that its timers are a reason to advance the clock."""
        self._queries: set[asyncio.Future[Any]] = set()
        self._commands: set[asyncio.Future[Any]] = set()
        """The waits for child processes that are expected to end."""
        self._shutdown: asyncio.Future[Any] | None = None
        """The wait for the workers of the default executor to exit."""
        self._poll = replace_select(loop, self._select)
        self._new_future = loop.create_future
        loop.create_future = self._create_future
        loop.sagaproof_clock = self._clock  # in virtual time, AsyncRuntime uses its journal without a thread

    @abstractmethod
    def _clock(self) -> Clock | None:
        """The clock that the loop follows now; None while it is in real time."""

    @abstractmethod
    def _unrelated_threads(self) -> frozenset[int]:
        """The threads that never delay a jump."""

    @abstractmethod
    def _executor_jobs(self) -> int:
        """How many jobs from `run_in_executor` are pending."""

    @abstractmethod
    def _advance(self, clock: Clock, seconds: float) -> float:
        """Advance the clock to the next timer, and return by how much."""

    @abstractmethod
    def _after_jump(self, seconds: float) -> None:
        """Report a jump. Raises `SagaStopped` if the run has used up its virtual time."""

    @abstractmethod
    def _without_timer(self) -> Events:
        """Handle a wait that no timer, socket or thread of the run can end."""

    def _awaits_executor(self) -> bool:
        """Whether work from `run_in_executor` is pending that does not wait for the clock."""
        return self._executor_jobs() > sum(job.loop is self._loop for job in delayed_jobs.copy())

    def _may_jump(self) -> bool:
        """Whether the loop may advance the clock now. If not, `_hold` decides when its next timer is due."""
        return True

    def _hold(self, timeout: float) -> float:
        """How much longer to wait in real time for a timer that may not advance the clock."""
        return timeout

    def _create_future(self) -> asyncio.Future[Any]:
        future: asyncio.Future[Any] = self._new_future()
        caller = sys._getframe(1)  # noqa: SLF001
        module = caller.f_globals.get("__name__")
        # aiosqlite creates one future for each call that it passes to the thread of a connection.
        if module == "aiosqlite.core":
            self._queries.add(future)
            future.add_done_callback(self._queries.discard)
        elif module in {"asyncio.streams", "asyncio.base_subprocess"} and _is_in_communicate(caller):
            self._commands.add(future)
            future.add_done_callback(self._commands.discard)
        elif caller.f_code.co_name == "shutdown_default_executor":
            self._shutdown = future
        return future

    def _select(self, timeout: float | None = None) -> Events:
        clock = self._clock()
        if clock is None or (timeout is not None and timeout <= 0):
            return list(self._poll(timeout))
        if job := current_job():
            job.leave_turn()
        _waiting[get_ident()] = (self, clock, math.inf if timeout is None else clock.elapsed + timeout)
        try:
            return self._wait(clock, timeout)
        finally:
            _waiting.pop(get_ident(), None)

    def _wait(self, clock: Clock, timeout: float | None) -> Events:
        patience, elapsed = CpuAwareStopwatch(), clock.elapsed
        events: Events = self._poll(0)
        step = _HANDOVER_S
        while not events and self._clock() is clock and clock.elapsed == elapsed:
            if timeout is None or self._may_jump():
                left = self._patience(clock, timeout)
                if 0 < left < math.inf:
                    left -= patience.elapsed()
            else:
                left, patience = self._hold(timeout), CpuAwareStopwatch()
                if left <= 0:
                    break
            if self._has_callbacks():
                break
            if left <= 0:
                run = ActiveRun.current
                if (
                    run is not None
                    and run.on_idle is not None
                    and run.on_idle(self._loop, timeout is not None)
                ):
                    break
                return self._without_timer() if timeout is None else self._jump(clock, elapsed, timeout)
            # A thread that becomes idle does not wake the loop, so poll again soon at first.
            events = self._poll(min(left, step))
            step = min(step * 2, _SLICE_S)
        return events

    def _jump(self, clock: Clock, elapsed: float, timeout: float) -> Events:
        with _jumping:
            if clock.elapsed != elapsed or self._clock() is not clock:
                return []
            _waiting.pop(get_ident(), None)
            seconds = self._advance(clock, timeout)
        if seconds:
            self._after_jump(seconds)
        return []

    def _has_callbacks(self) -> bool:
        return has_ready_callbacks(self._loop)

    def _has_io(self) -> bool:
        return bool(self._queries) or watches_files(self._loop)

    def _has_exiting_workers(self) -> bool:
        """Whether the default executor is about to finish its shutdown.

        Its workers look idle until they are gone. `asyncio.run` limits the shutdown with a
        timer, to which time must not jump.
        """
        return self._shutdown is not None and not self._shutdown.done() and not self._executor_jobs()

    def _follows_another_loop(self) -> bool:
        """Whether another loop is about to advance the clock, which must pass earlier timers first."""
        return any(
            waiter is not self
            and clock is self._clock()
            and due < math.inf
            and waiter._leads  # noqa: SLF001
            and not waiter._awaits_executor()  # noqa: SLF001
            for waiter, clock, due in _waiting.copy().values()
        )

    def _is_awaited(self, run: ActiveRun) -> bool:
        """Whether the run is waiting for this loop, which is in a background thread.

        It is if nothing else can wake any of its threads. It is also if the loop has tasks of the user's and
        the user's code waits in all other threads, whatever the threads of libraries are doing.
        """
        if jobs_about_to_start(run):
            return False
        frames, waiting = stacks(), _waiting.copy()
        workers = {job.thread.ident for job in pending_jobs(run) if job.thread}
        stalled = not self._has_io()
        for ident in frames.keys() - {get_ident()} - self._unrelated_threads():
            frame = frames[ident]
            if ident in waiting:
                other = waiting[ident][0]
                stalled = stalled and not (other._has_io() or other._has_callbacks())  # noqa: SLF001
            elif not (is_idle(frame) or is_blocked(frame, indefinitely=True)):
                stalled = False
                is_waiting = is_blocked(frame) or is_polling(ident)
                is_saga = ident == run.owner or ident in workers or any(map(is_of_user, frames_of(frame)))
                if is_saga and not is_waiting:
                    return False
        return stalled or bool(tasks_of_user(self._loop))

    def _patience(self, clock: Clock, timeout: float | None) -> float:
        """How long to wait in real time, because something else may still wake the loop."""
        if self._awaits_executor():
            return math.inf
        if timeout is not None and (self._commands or self._has_exiting_workers()):
            return timeout  # these end in real time, and so does a timer that may limit them
        frames = stacks()
        others = frames.keys() - {get_ident()}
        if others:
            others -= self._unrelated_threads() | parked.copy()
            others -= {job.thread.ident for job in delayed_jobs.copy() if job.thread}
        busy = self._has_io() or (bool(others) and jobs_about_to_start(ActiveRun.current))
        for ident in others:
            waiter, its_clock, due = _waiting.get(ident, (None, None, math.inf))
            if timeout is None:
                busy = busy or not is_idle(frames[ident])
            elif waiter is None or its_clock is not clock:
                busy = busy or not (is_idle(frames[ident]) or is_blocked(frames[ident]))
            elif due < clock.elapsed + timeout and not waiter._awaits_executor():  # noqa: SLF001
                return math.inf
            else:
                busy = busy or waiter._has_callbacks() or waiter._has_io()  # noqa: SLF001
        if busy:
            return math.inf if timeout is None else min(timeout, GRACE_S)
        return _HANDOVER_S if others else 0.0


def has_idle_loop(ident: int) -> bool:
    """Whether the thread with this ident runs an event loop that has nothing to do."""
    entry = _waiting.get(ident)
    return entry is not None and not entry[0]._has_callbacks()  # noqa: SLF001


def _is_in_communicate(frame: FrameType) -> bool:
    """Whether `Process.communicate` is waiting. A plain `wait` may watch a server that never ends."""
    callers = (
        one for one in islice(frames_of(frame), 5) if one.f_globals.get("__name__") == "asyncio.subprocess"
    )
    return any(one.f_code.co_name in {"communicate", "_read_stream"} for one in callers)


def too_long(seconds_max: float, waiting_at: str) -> SagaStopped:
    """The stop for a loop that has used up the virtual time of its run."""
    return SagaStopped(
        f"took more than {seconds_max / 86400:g} days of virtual time, possibly in an endless backoff. It "
        f"is waiting at {waiting_at}"
    )
