"""Thread pools that outlive a run."""

import asyncio
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from sagaproof._run.crash.forks import in_child
from sagaproof._sandbox import real_time, thread_pools
from sagaproof._sandbox.leftover_threads import ThreadsOfRun
from sagaproof._sandbox.virtual_time import VirtualTime
from sagaproof._world.clock import START, Clock

WORKERS = 3


@pytest.fixture
def pool() -> Iterator[ThreadPoolExecutor]:
    """A pool whose workers have all been started."""
    with ThreadPoolExecutor(WORKERS) as pool:
        threads, started = ThreadsOfRun(), threading.Barrier(WORKERS)
        threads.begin()
        list(pool.map(lambda _: started.wait(), range(WORKERS)))
        threads.end()
        yield pool


@pytest.fixture
def virtual() -> Iterator[VirtualTime]:
    with VirtualTime() as virtual:
        yield virtual


def ignore(_: float) -> None:
    pass


def test_work_of_each_run_is_in_its_time(pool: ThreadPoolExecutor, virtual: VirtualTime) -> None:
    for _ in range(2):
        virtual.begin(Clock(), ignore)
        pool.submit(time.sleep, 3600).result()
        assert pool.submit(time.time).result() == START + 3600
    virtual.pause()
    assert pool.submit(time.time).result() == pytest.approx(real_time.time(), abs=60)


def test_work_from_another_thread_stays_in_real_time(pool: ThreadPoolExecutor, virtual: VirtualTime) -> None:
    go, seen = threading.Event(), []

    def outside() -> None:
        go.wait()
        seen.append(pool.submit(time.time).result())

    thread = threading.Thread(target=outside)
    thread.start()
    virtual.begin(Clock(), ignore)
    assert set(pool.map(lambda _: time.time(), range(9))) == {START}
    go.set()
    thread.join()
    assert seen == [pytest.approx(real_time.time(), abs=60)]


def test_jobs_run_in_the_order_of_submission(
    pool: ThreadPoolExecutor, virtual: VirtualTime, monkeypatch: pytest.MonkeyPatch
) -> None:
    def job(number: int) -> None:
        real_time.sleep(0.001 * (6 - number))
        order.append(number)

    monkeypatch.setattr(thread_pools, "_STALLED_S", 3600)
    order: list[int] = []
    virtual.begin(Clock(), ignore)
    list(pool.map(job, range(6)))
    assert order == [0, 1, 2, 3, 4, 5]


def test_jobs_can_wait_for_each_other(pool: ThreadPoolExecutor, virtual: VirtualTime) -> None:
    meeting, lock, flag = threading.Barrier(2), threading.Lock(), threading.Event()

    def poll() -> bool:
        while not flag.is_set():
            time.sleep(1)
        return True

    virtual.begin(Clock(), ignore)
    assert sorted(pool.map(lambda _: meeting.wait(), range(2))) == [0, 1]
    lock.acquire()
    waiting = [pool.submit(lock.acquire), pool.submit(poll)]
    pool.submit(lock.release)
    pool.submit(flag.set)
    assert [job.result() for job in waiting] == [True, True]


def test_a_sleeping_job_does_not_wait_for_one_that_has_no_worker(
    virtual: VirtualTime, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(thread_pools, "_TURN_S", 3600)
    clock = Clock()
    with ThreadPoolExecutor(2) as pool:
        pool.submit(int).result()
        pool._idle_semaphore.release(5)  # a pool that overcounts idle workers starts no new one
        virtual.begin(clock, ignore)
        list(pool.map(time.sleep, [1, 2, 3]))
    assert clock.elapsed == 6


def test_work_that_outlives_its_run_is_reported(pool: ThreadPoolExecutor, virtual: VirtualTime) -> None:
    threads, done = ThreadsOfRun(), threading.Event()
    threads.begin()
    virtual.begin(Clock(), ignore)
    pool.submit(done.wait)
    virtual.pause()
    stragglers = threads.end()
    done.set()
    assert len(stragglers) == 1


def test_an_idle_pool_works_after_a_fork(pool: ThreadPoolExecutor) -> None:
    answers: list[bytes] = []
    in_child(lambda _: pool.submit(bytes, 2).result(), 30, answers.append, [])
    assert answers == [b"\0\0"]
    assert pool.submit(bytes, 1).result() == b"\0"


def test_a_task_suspends_for_a_job_that_has_ended_already(virtual: VirtualTime) -> None:
    order = []

    async def two_steps(name):
        for step in (1, 2):
            await asyncio.to_thread(order.append, f"{name}{step}")

    async def both():
        await asyncio.gather(two_steps("a"), two_steps("b"))

    virtual.begin(Clock(), ignore)
    with thread_pools.lockstep():  # in which each job ends before `submit` returns
        asyncio.run(both())

    assert order == ["a1", "b1", "a2", "b2"]
