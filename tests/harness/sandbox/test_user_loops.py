"""Event loops that sagaproof did not create wait in virtual time while they run in a thread of a run."""

import asyncio
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import aiosqlite
import anyio
import anyio.from_thread
import anyio.to_thread
import pytest
from tests.messages import raises_message

from sagaproof._sandbox import loop_waiter, real_time
from sagaproof._sandbox.idle_threads import loop_thread_of
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.leftover_threads import ThreadsOfRun
from sagaproof._sandbox.virtual_loop import run_async
from sagaproof._sandbox.virtual_time import MONOTONIC_START, VirtualTime
from sagaproof._world.clock import START, Clock
from sagaproof.errors import InternalError

HOUR = 3600


@pytest.fixture
def virtual() -> Iterator[VirtualTime]:
    with VirtualTime() as virtual:
        yield virtual


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def endless_grace(monkeypatch: pytest.MonkeyPatch) -> None:
    """Turn a needless wait for a thread into a hang."""
    monkeypatch.setattr(loop_waiter.LoopWaiter.__init__, "__defaults__", (HOUR,))


def ignore(_: float) -> None:
    pass


def test_asyncio_run_jumps_to_its_timers(virtual: VirtualTime, clock: Clock) -> None:
    async def main() -> tuple[float, float]:
        await asyncio.gather(asyncio.sleep(HOUR), asyncio.sleep(0.1))
        return asyncio.get_running_loop().time(), time.monotonic()

    jumps: list[float] = []
    virtual.begin(clock, jumps.append)
    assert asyncio.run(main()) == (MONOTONIC_START + HOUR,) * 2
    assert jumps == [0.1, HOUR - 0.1]


def test_an_endless_backoff_is_stopped(virtual: VirtualTime, clock: Clock) -> None:
    virtual.begin(clock, ignore)
    with raises_message(SagaStopped, "test_user_loops.py"):
        asyncio.run(_sleep(40 * 86400))


async def _sleep(seconds: float) -> None:
    await asyncio.sleep(seconds)


def test_timers_keep_their_remaining_time_across_a_run(clock: Clock) -> None:
    async def main() -> tuple[float, float]:
        loop = asyncio.get_running_loop()
        before = loop.call_later(2 * HOUR, ignore, 0)
        with VirtualTime() as virtual:
            virtual.begin(clock, ignore)
            await asyncio.sleep(HOUR)
            during = loop.call_later(100, ignore, 0)
            short = asyncio.ensure_future(asyncio.sleep(0.01))
            await asyncio.sleep(0)
        await short
        return before.when() - loop.time(), during.when() - loop.time()

    assert asyncio.run(main()) == pytest.approx((HOUR, 100), abs=30)
    assert clock.elapsed == HOUR


def test_a_deadline_from_before_the_run_expires_in_it(virtual: VirtualTime, clock: Clock) -> None:
    async def main() -> bool:
        with anyio.move_on_after(HOUR) as scope:
            virtual.begin(clock, ignore)
            await anyio.sleep(2 * HOUR)
        return scope.cancelled_caught

    assert asyncio.run(main())
    assert clock.elapsed == pytest.approx(HOUR, abs=30)


def test_one_loop_makes_the_same_jumps_in_every_run(virtual: VirtualTime) -> None:
    async def main() -> list[float]:
        jumps: list[float] = []
        for _ in range(20):
            virtual.begin(Clock(), jumps.append)
            await asyncio.sleep(0.1)
            await asyncio.sleep(86400)
            virtual.pause()
        return jumps

    assert asyncio.run(main()) == [0.1, 86400] * 20


def test_time_waits_for_executor_work(virtual: VirtualTime, clock: Clock) -> None:
    async def main() -> None:
        await asyncio.wait_for(asyncio.to_thread(real_time.sleep, 0.03), 0.001)

    virtual.begin(clock, ignore)
    asyncio.run(main())
    assert clock.elapsed == 0


def test_time_waits_for_idle_workers_to_exit(virtual, clock):
    class SlowToFree:
        # Delays the worker after its job without a Python frame, as if it were waiting for a processor.
        __del__ = staticmethod(partial(real_time.sleep, 0.1))

    async def main():
        loop, submitted = asyncio.get_running_loop(), threading.Event()
        job = loop.run_in_executor(None, lambda _: submitted.wait(), SlowToFree())
        submitted.set()
        await job
        await asyncio.wait_for(loop.shutdown_default_executor(), 300)  # as asyncio.run does

    virtual.begin(clock, ignore)
    asyncio.run(main())
    assert clock.elapsed == 0


@pytest.mark.usefixtures("endless_grace")
def test_an_anyio_worker_from_an_earlier_loop_works_in_the_time_of_its_job(virtual, clock):
    now = partial(anyio.run, anyio.to_thread.run_sync, lambda: time.time())  # noqa: PLW0108
    assert now() != START
    virtual.prepare(clock)
    assert now() == START
    virtual.begin(clock, ignore)
    assert now() == START
    virtual.pause()
    assert now() != START


def test_an_anyio_worker_of_an_unknown_design_is_an_error():
    class WorkerThread(threading.Thread):
        __module__ = "anyio._backends._asyncio"

    with pytest.raises(InternalError, match="_run_job"):
        loop_thread_of(WorkerThread())


def test_a_reused_anyio_worker_that_sleeps_lets_other_threads_run(virtual, clock, monkeypatch):
    anyio.run(anyio.to_thread.run_sync, ignore, 0)
    sleepers = []
    monkeypatch.setattr(real_time, "sleep", lambda _: sleepers.append(threading.get_ident()))

    def sleep():
        time.sleep(HOUR)
        return threading.get_ident()

    virtual.begin(clock, ignore)
    assert anyio.run(anyio.to_thread.run_sync, sleep) in sleepers


def test_abandoned_work_is_reported_although_its_anyio_worker_is_older_than_the_run():
    release = threading.Event()

    def cancel_and_wait(scope):
        anyio.from_thread.run_sync(scope.cancel)
        release.wait()

    async def abandon():
        with anyio.CancelScope() as scope:
            await anyio.to_thread.run_sync(cancel_and_wait, scope, abandon_on_cancel=True)

    threads = ThreadsOfRun()
    threads.begin()
    anyio.run(anyio.to_thread.run_sync, ignore, 0)
    assert threads.end() == ()
    threads.begin()
    try:
        anyio.run(abandon)
        assert [thread.name for thread in threads.end()] == ["AnyIO worker thread"]
    finally:
        release.set()


@pytest.mark.usefixtures("endless_grace")
def test_a_portal_is_in_the_run_only_once_adopted(virtual: VirtualTime, clock: Clock) -> None:
    with anyio.from_thread.start_blocking_portal() as portal:
        portal.call(anyio.to_thread.run_sync, ignore, 0)
        virtual.begin(clock, ignore)
        portal.call(anyio.sleep, 0.001)
        portal.call(anyio.to_thread.run_sync, time.sleep, 0.001)
        assert clock.elapsed == 0
        portal.call(virtual.adopt)
        portal.call(anyio.sleep, HOUR)
        portal.call(anyio.to_thread.run_sync, time.sleep, HOUR)
        assert portal.call(time.time) == START + 2 * HOUR
        virtual.pause()
        portal.call(anyio.sleep, 0.001)
    assert clock.elapsed == 2 * HOUR


@pytest.mark.usefixtures("endless_grace")
def test_loops_in_two_threads_wake_in_the_order_of_their_timers(virtual: VirtualTime, clock: Clock) -> None:
    async def wake_after(seconds: float) -> float:
        both.wait()
        await asyncio.sleep(seconds)
        return clock.elapsed

    both = threading.Barrier(2)
    virtual.begin(clock, ignore)
    with ThreadPoolExecutor(2) as pool:
        woke = list(pool.map(asyncio.run, [wake_after(3 * HOUR), wake_after(HOUR)]))
    assert woke == [3 * HOUR, HOUR]


@pytest.mark.usefixtures("endless_grace")
@pytest.mark.parametrize("own_loop", [False, True])
def test_aiosqlite_opened_before_the_run(virtual: VirtualTime, clock: Clock, own_loop: bool) -> None:
    async def connect() -> aiosqlite.Connection:
        db = await aiosqlite.connect(":memory:")
        await db.create_function("slow", 0, lambda: real_time.sleep(0.01))
        return db

    async def main() -> None:
        await db.execute("select slow()")
        await asyncio.sleep(HOUR)
        await asyncio.wait_for(db.execute("select slow()"), HOUR)

    db = asyncio.run(connect())
    try:
        virtual.begin(clock, ignore)
        run_async(main, clock, ignore) if own_loop else asyncio.run(main())
    finally:
        asyncio.run(db.close())
    assert clock.elapsed == HOUR
