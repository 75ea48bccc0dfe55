"""Virtual time for selector event loops that sagaproof did not create, while they are in a run."""

import asyncio
import sys
from asyncio.selector_events import BaseSelectorEventLoop
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from threading import get_ident
from typing import Any, Final, NamedTuple
from weakref import ref

from sagaproof._sandbox import asyncio_compat, real_time
from sagaproof._sandbox.active_run import MONOTONIC_START, ActiveRun, run_of_thread
from sagaproof._sandbox.call_sites import frames_of, sites_of_loop, tasks_of_user
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.loop_waiter import LoopWaiter, too_long
from sagaproof._sandbox.thread_pools import current_job, pending_jobs
from sagaproof._world.clock import Clock

_DIGITS: Final = 6
"""Jumps are rounded to microseconds, so that they do not depend on the loop's time when the run began."""

_REAL_WAIT_S: Final = 0.05

_RUN_UNTIL_COMPLETE: Final = asyncio.BaseEventLoop.run_until_complete.__code__


class _Source(NamedTuple):
    """A loop's time is `offset` plus the elapsed time of `run`, or plus real time if there is no run."""

    run: ActiveRun | None
    offset: float

    def read(self) -> float:
        return self.offset + (real_time.monotonic() if self.run is None else self.run.clock.elapsed)


class _UserLoop(LoopWaiter):
    """Attached to a loop for the rest of its life, the first time it is used in a run.

    `loop.time()` is continuous across switches between real and virtual time, so pending timers and
    deadlines keep their remaining time.

    A loop in a background thread advances the clock only while the run waits for it. Otherwise a timer of
    its own is due when the clock reaches it or its delay has passed in real time, whichever is first.
    """

    def __init__(self, loop: Any, run: ActiveRun, *, is_new: bool) -> None:
        super().__init__(loop)
        start = MONOTONIC_START if is_new else real_time.monotonic() - run.clock.elapsed
        self._source = _Source(run, start)
        self._reached = 0.0
        self._held: tuple[object, float] = (None, 0.0)
        self._stopped_in: ActiveRun | None = None
        loop.time = self.time
        asyncio_compat.coarsen_clock(loop, 10**-_DIGITS)
        _attached.add(ref(self, _attached.discard))

    def time(self) -> float:
        """The replacement for `loop.time`."""
        return max(self.switch().read(), self._reached)

    def switch(self) -> _Source:
        """Follow the run that the loop's thread belongs to now, or real time."""
        source, run = self._source, run_of_thread(asyncio_compat.thread_of(self._loop))
        if run is not source.run:
            source = self._source = _Source(run, source.read() - _Source(run, 0.0).read())
        return source

    def _clock(self) -> Clock | None:
        run = self.switch().run
        return None if run is None else run.clock

    def _unrelated_threads(self) -> frozenset[int]:
        run = self._source.run
        return frozenset() if run is None else run.unrelated_threads()

    def _executor_jobs(self) -> int:
        return sum(job.loop is self._loop for job in pending_jobs(self._source.run))

    def _may_jump(self) -> bool:
        run = self._source.run
        if run is None or not _is_in_background(run):
            self._leads = True
            return True
        self._leads = run is not self._stopped_in and self._is_awaited(run)
        return self._leads or self._follows_another_loop()

    def _hold(self, timeout: float) -> float:
        timer, now = asyncio_compat.timers_of(self._loop)[0], real_time.monotonic()
        if self._held[0] is not timer:
            self._held = (timer, now)
        left = self._held[1] + timeout - now
        if left <= 0:  # only this loop's time moves on
            self._source = self._source._replace(offset=self._source.offset + timeout)
        return left

    def _advance(self, clock: Clock, seconds: float) -> float:
        self._reached = self.time() + seconds
        seconds = round(seconds, _DIGITS)
        clock.sleep(seconds)
        return seconds

    def _after_jump(self, seconds: float) -> None:
        run = self._source.run
        if run is None:
            return
        try:
            run.on_sleep(seconds)
            if run.clock.spent > run.seconds_max:
                raise too_long(run.seconds_max, sites_of_loop(self._loop))
        except SagaStopped as stop:
            if not _is_in_background(run) or not _runs_forever():
                raise
            self._stop_tasks(run, stop)

    def _stop_tasks(self, run: ActiveRun, stop: SagaStopped) -> None:
        """Raise `stop` in the user's tasks. The loop must survive: its owner still has to shut it down."""
        awaited = {asyncio_compat.awaited_by(task) for task in tasks_of_user(self._loop)}
        futures = [one for one in awaited if one and not one.done() and not isinstance(one, asyncio.Task)]
        for future in futures:
            future.set_exception(stop)
        if not futures:
            self._stopped_in = run

    def _without_timer(self) -> asyncio_compat.Events:
        return list(self._poll(_REAL_WAIT_S))


_attached: Final[set[ref[_UserLoop]]] = set()
"""Not a `WeakSet`, which cannot be copied while another thread adds to it."""


def _is_in_background(run: ActiveRun) -> bool:
    """Whether the calling thread was started by the run and is not running a job of a pool."""
    return get_ident() not in run.foreground and current_job() is None


def _runs_forever() -> bool:
    """Whether the calling thread's loop was started with `run_forever` rather than for one coroutine."""
    return all(frame.f_code is not _RUN_UNTIL_COMPLETE for frame in frames_of(sys._getframe()))  # noqa: SLF001


def _attach(loop: Any, *, may_be_new: bool) -> None:
    """Attach to a loop that is used in a run, unless it has a waiter already."""
    if not asyncio_compat.has_original_select(loop):
        return
    run = run_of_thread()
    if run is not None and asyncio_compat.thread_of(loop) in {None, get_ident()}:
        _UserLoop(loop, run, is_new=may_be_new and not asyncio_compat.timers_of(loop))


def follows_run(loop: Any) -> bool:
    """Whether a loop is in virtual time now."""
    waiter = _owner_of_time(loop)
    return isinstance(waiter, _UserLoop) and waiter.switch().run is not None


def switch_loops() -> None:
    """Update the time source of all loops. Call this after a run has begun, ended or adopted a thread."""
    running = asyncio_compat.running_loop()
    if isinstance(running, BaseSelectorEventLoop):
        _attach(running, may_be_new=False)
    for reference in _attached.copy():
        if waiter := reference():
            waiter.switch()


@contextmanager
def loops_follow_runs() -> Iterator[None]:
    """Patch selector event loops so that each is attached when a run first uses it."""
    base: Any = asyncio.BaseEventLoop
    patched: Any = BaseSelectorEventLoop

    def time(loop: Any) -> float:
        _attach(loop, may_be_new=True)
        return float(loop.time() if isinstance(_owner_of_time(loop), _UserLoop) else base.time(loop))

    patched.time = time
    try:
        with asyncio_compat.before_each_iteration(partial(_attach, may_be_new=True)):
            yield
    finally:
        del patched.time


def _owner_of_time(loop: Any) -> object:
    return getattr(loop.time, "__self__", None)
