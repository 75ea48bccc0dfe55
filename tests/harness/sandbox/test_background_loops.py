"""An event loop in a background thread advances the clock only while the run waits for it."""

import asyncio
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from tests.messages import raises_message

from sagaproof._sandbox import real_time
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.virtual_time import VirtualTime
from sagaproof._world.clock import Clock

HOUR = 3600


@pytest.fixture
def clock() -> Iterator[Clock]:
    clock = Clock()
    with VirtualTime() as virtual:
        virtual.begin(clock, lambda _: None)
        yield clock


@contextmanager
def background_loop() -> Iterator[asyncio.AbstractEventLoop]:
    async def cancel_tasks() -> None:
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    try:
        yield loop
    finally:
        asyncio.run_coroutine_threadsafe(cancel_tasks(), loop).result(30)
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


async def repeat(seconds: float, action: Callable[[], object]) -> None:
    while True:
        await asyncio.sleep(seconds)
        action()


async def sleep(seconds: float) -> None:
    await asyncio.sleep(seconds)


@pytest.mark.parametrize("in_pool", [False, True])
def test_a_periodic_task_runs_in_real_time_while_the_run_works(clock: Clock, in_pool: bool) -> None:
    beats: list[None] = []

    def work() -> None:
        asyncio.run_coroutine_threadsafe(repeat(0.01, lambda: beats.append(None)), loop)
        while len(beats) < 3:
            real_time.sleep(0.001)
        loop.call_soon_threadsafe(lambda: [task.cancel() for task in asyncio.all_tasks()])

    with background_loop() as loop, ThreadPoolExecutor(1) as pool:
        pool.submit(work).result() if in_pool else work()
    assert clock.elapsed == 0


def test_a_timer_does_not_advance_the_clock_during_a_real_wait(clock: Clock) -> None:
    fired = threading.Event()
    with background_loop() as loop:
        loop.call_soon_threadsafe(loop.call_later, 0.02, fired.set)
        assert fired.wait(30)
    assert clock.elapsed == 0


def test_a_timer_fires_when_the_run_sleeps_past_it(clock: Clock) -> None:
    fired = threading.Event()
    with background_loop() as loop:
        loop.call_soon_threadsafe(loop.call_later, 60, fired.set)
        asyncio.run_coroutine_threadsafe(asyncio.sleep(0), loop).result(30)
        time.sleep(HOUR)
        assert fired.wait(30)
    assert clock.elapsed == HOUR


def test_timers_fire_in_order_while_a_loop_of_the_run_sleeps(clock: Clock) -> None:
    fired: list[float] = []
    with background_loop() as loop:
        loop.call_soon_threadsafe(loop.call_later, 60, lambda: fired.append(clock.elapsed))
        asyncio.run_coroutine_threadsafe(asyncio.sleep(0), loop).result(30)
        asyncio.run(sleep(HOUR))
    assert (fired, clock.elapsed) == ([60], HOUR)


def test_a_sleep_that_the_run_waits_for_is_virtual(clock: Clock) -> None:
    with background_loop() as loop:
        asyncio.run_coroutine_threadsafe(sleep(HOUR), loop).result(30)
        asyncio.run_coroutine_threadsafe(asyncio.sleep(HOUR), loop).result()
    assert clock.elapsed == 2 * HOUR


@pytest.mark.usefixtures("clock")
def test_a_stop_ends_the_task_and_not_the_loop() -> None:
    with background_loop() as loop:
        with raises_message(SagaStopped, "31 days"):
            asyncio.run_coroutine_threadsafe(repeat(20 * 86400, list), loop).result(30)
        assert loop.is_running()
