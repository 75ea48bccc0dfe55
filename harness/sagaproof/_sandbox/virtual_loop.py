"""An event loop in virtual time: where only timers wait, time jumps to the next of them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent import futures
from concurrent.futures.thread import ThreadPoolExecutor
from typing import Any, TypeVar, TypeVarTuple

from sagaproof._sandbox.active_run import MONOTONIC_START, SECONDS_MAX, OnSleep
from sagaproof._sandbox.idle import busy_threads
from sagaproof._sandbox.interrupts import ProcessDied, SagaStopped
from sagaproof._sandbox.loop_waiter import GRACE_S, Events, LoopWaiter, too_long
from sagaproof._sandbox.where import sites_of_loop
from sagaproof._world.clock import Clock

__all__ = ["VirtualLoop"]

T = TypeVar("T")
Ts = TypeVarTuple("Ts")


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop whose time is that of a clock, which it moves on itself.

    With nothing to run it jumps to its next timer, tells `on_sleep` the seconds, and raises `SagaStopped`
    past `seconds_max`. It never jumps while work of an executor is pending: then it waits for real. Sockets
    and other threads at work get `grace_s` real seconds before each jump. With nothing left to wait for it
    raises `SagaStopped`, with the place that waits.
    """

    def __init__(
        self,
        clock: Clock,
        on_sleep: OnSleep,
        *,
        seconds_max: float = SECONDS_MAX,
        grace_s: float = GRACE_S,
    ) -> None:
        self.seconds_max = seconds_max
        self.main: asyncio.Future[Any] | None = None
        self.stopped: SagaStopped | None = None
        self._clock = clock
        self._pool: ThreadPoolExecutor | None = None
        self._at_work: set[futures.Future[Any]] = set()
        super().__init__()
        _Waiter(self, clock, on_sleep, self._at_work, grace_s)
        self.set_exception_handler(_note_stop)

    def time(self) -> float:
        """Virtual seconds, the same as `time.monotonic` says in a run."""
        return MONOTONIC_START + self._clock.elapsed

    def waiting_at(self) -> str:
        """Where the tasks wait, `file:line` joined by commas, the main one first."""
        return sites_of_loop(self, self.main)

    def set_default_executor(self, executor: ThreadPoolExecutor) -> None:  # type: ignore[override]
        """Use this pool for work without an executor of its own."""
        super().set_default_executor(executor)
        self._pool = executor

    def run_in_executor(
        self, executor: futures.Executor | None, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        """As ever, and no jump until the work is done, even if nobody waits for it any longer."""
        if self.is_closed():
            msg = "Event loop is closed"
            raise RuntimeError(msg)
        if executor is None:
            if self._pool is None:
                self.set_default_executor(ThreadPoolExecutor(thread_name_prefix="asyncio"))
            executor = self._pool
            assert executor is not None
        work = executor.submit(func, *args)
        self._at_work.add(work)
        result = asyncio.wrap_future(work, loop=self)
        # In this order: when the loop forgets the work, its result is already under way.
        work.add_done_callback(self._forget)
        return result

    def _forget(self, work: futures.Future[Any]) -> None:
        if not self.is_closed():
            self.call_soon_threadsafe(self._at_work.discard, work)

    async def finish_work(self) -> None:
        """Wait for all work that executors have been given by this loop, then end the default one."""
        while self._at_work:
            await asyncio.gather(*map(asyncio.wrap_future, self._at_work), return_exceptions=True)
            await asyncio.sleep(0)
        if self._pool is not None:
            self._pool.shutdown()

    def close(self) -> None:
        """Close the loop; work that has not begun is dropped, work that has is not waited for."""
        if self._pool is not None:
            self._pool.shutdown(wait=False, cancel_futures=True)
        super().close()


class _Waiter(LoopWaiter):
    """The waiter of a `VirtualLoop`, which is always in virtual time."""

    def __init__(
        self,
        loop: VirtualLoop,
        clock: Clock,
        on_sleep: OnSleep,
        at_work: set[futures.Future[Any]],
        grace_s: float,
    ) -> None:
        super().__init__(loop, grace_s)
        self._own_clock = clock
        self._on_sleep = on_sleep
        self._at_work = at_work
        self._threads_before = busy_threads()

    def _clock(self) -> Clock:
        return self._own_clock

    def _unrelated_threads(self) -> frozenset[int]:
        return self._threads_before

    def _awaits_executor(self) -> bool:
        return bool(self._at_work)

    def _advance(self, clock: Clock, seconds: float) -> float:
        clock.advance(seconds)
        return seconds

    def _after_jump(self, seconds: float) -> None:
        self._on_sleep(seconds)
        if self._own_clock.elapsed > self._loop.seconds_max:
            raise too_long(self._loop.seconds_max, self._loop.waiting_at())

    def _without_timer(self) -> Events:
        raise SagaStopped(f"waits for something that never comes, at {self._loop.waiting_at()}")


def _note_stop(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """A callback that was stopped stops the loop; asyncio would only log it. What is stuck was reported."""
    error = _stop_in(context.get("exception"))
    if (loop.is_closed() and error is None) or isinstance(error, ProcessDied):
        return  # what the dead still raise: their loop ends by itself, since they can neither call nor wait
    if isinstance(loop, VirtualLoop) and isinstance(error, SagaStopped):
        loop.stopped = loop.stopped or error
        loop.stop()
    else:
        loop.default_exception_handler(context)


def _stop_in(error: BaseException | None) -> BaseException | None:
    """The stop that a group of tasks has wrapped, if it has, else the error itself."""
    stop = error.subgroup(SagaStopped) if isinstance(error, BaseExceptionGroup) else None
    return error if stop is None else _stop_in(stop.exceptions[0])
