"""Timers and other tasks run while a response is slow, and background tasks finish before the verdict."""

import asyncio
import ctypes
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import httpx
import pytest
from tests.intercept.support import explored, findings

from sagaproof._model.event import Responded, Slept

CREDIT = {"customer": "c", "amount": 5}
MAIL = {"to": "a@example.test", "subject": "s", "body": "b"}


async def over_http(_world):
    async with httpx.AsyncClient(timeout=5) as http:
        await http.post("https://billing.test/credits", json=CREDIT)


async def in_a_thread(_world):
    await asyncio.to_thread(httpx.post, "https://billing.test/credits", json=CREDIT, timeout=5)


async def through_a_tool(world):
    async def issue_credit():
        pass

    await world.tool(issue_credit, effect="compensable")()


@pytest.mark.parametrize("deadline", [1, 100])
@pytest.mark.parametrize(
    ("credit", "system"), [(over_http, "billing"), (in_a_thread, "billing"), (through_a_tool, "tools")]
)
def test_a_deadline_fires_during_a_slow_response(credit, system, deadline):
    async def saga(world):
        world.billing.add_customer("c")
        try:
            await asyncio.wait_for(credit(world), deadline)
        except TimeoutError:
            return "compensated"  # the credit stands
        return "completed"

    found = findings(explored(saga, f"{system}.issue_credit.1=slow"))
    assert (f"compensated-is-clean {system}.issue_credit.1=slow" in found) == (deadline == 1)
    assert bool(found) == (deadline == 1)


@pytest.mark.parametrize(
    ("credit", "system"), [(over_http, "billing"), (in_a_thread, "billing"), (through_a_tool, "tools")]
)
def test_other_tasks_keep_their_pace_during_a_slow_response(credit, system):
    ticks = []

    async def tick():
        for _ in range(3):
            await asyncio.sleep(1)
            await asyncio.to_thread(lambda: None)
            ticks.append(time.monotonic())

    async def saga(world):
        world.billing.add_customer("c")
        ticks.clear()
        ticker = asyncio.create_task(tick())
        await asyncio.sleep(0)  # its first timer is set before a thread's call moves the clock
        await credit(world)
        ticks.append("response")
        await ticker

    explored(saga, f"{system}.issue_credit.1=slow")
    first, second, third, last = ticks
    assert (second - first, third - second, last) == (pytest.approx(1), pytest.approx(1), "response")


@pytest.mark.parametrize("fault", ["slow", "timeout"])
def test_a_deadline_fires_at_its_own_time_in_a_loop_of_the_saga(fault):
    waited = []

    async def attempt(world):
        begun = time.monotonic()
        try:
            await asyncio.wait_for(over_http(world), 1)
        except TimeoutError:
            waited.append(time.monotonic() - begun)

    def saga(world):
        world.billing.add_customer("c")
        asyncio.run(attempt(world))

    explored(saga, f"billing.issue_credit.1={fault}")
    assert waited[0] == pytest.approx(1)


def test_a_sibling_overtakes_a_slow_call_and_the_wait_is_no_sleep():
    async def saga(world):
        world.billing.add_customer("c")
        async with httpx.AsyncClient() as http:
            await asyncio.gather(over_http(world), http.post("https://mail.test/messages", json=MAIL))

    history = explored(saga, "billing.issue_credit.1=slow").replayed
    assert [told.point.operation for told in history.of(Responded)] == ["mail.send", "billing.issue_credit"]
    assert not list(history.of(Slept))


@pytest.mark.parametrize(
    ("plan", "order"), [("", "credit other"), ("billing.issue_credit.1=slow", "other credit")]
)
def test_a_job_of_a_pool_overtakes_a_slow_one(plan, order):
    finished = []

    def saga(world):
        def credit():
            while len(jobs) < 2:  # a blocking wait would pass the turn on
                pass
            world.direct.billing.issue_credit(**CREDIT)
            finished.append("credit")

        world.billing.add_customer("c")
        finished.clear()
        jobs = []
        with ThreadPoolExecutor(2) as pool:
            jobs.append(pool.submit(credit))
            jobs.append(pool.submit(finished.append, "other"))

    assert findings(explored(saga, plan)) == set()
    assert finished == order.split()


@pytest.mark.parametrize("stops_sibling", [False, True])
def test_a_task_that_writes_after_the_saga_has_returned_is_judged(stops_sibling):
    async def credit_later(world):
        await asyncio.sleep(2)
        await over_http(world)

    async def saga(world):
        world.billing.add_customer("c")
        task = asyncio.create_task(credit_later(world))
        async with httpx.AsyncClient() as http:
            if (await http.get("https://billing.test/customers/c")).is_error:
                if stops_sibling:
                    task.cancel()
                return "compensated"
        await task
        return "completed"

    found = findings(explored(saga, "billing.get_customer.1=422"))
    assert ("compensated-is-clean billing.get_customer.1=422" in found) != stops_sibling
    assert bool(found) != stops_sibling


@pytest.mark.parametrize("pages", [False, True])
def test_a_background_task_gets_faults_and_must_report_its_failure(pages):
    tasks = set()

    async def confirm(world):
        await asyncio.sleep(1)
        async with httpx.AsyncClient() as http:
            if (await http.post("https://mail.test/messages", json=MAIL)).is_error and pages:
                world.direct.desk.open_case(title="mail.send failed", package={})

    async def saga(world):
        tasks.add(asyncio.create_task(confirm(world)))

    found = findings(explored(saga, faults=1, families=["rejection"]))
    assert found == (set() if pages else {"completed-is-complete mail.send.1=422"})


@pytest.mark.parametrize("period", [0, 1, 10_000])
def test_an_endless_task_is_a_named_gap_and_is_not_waited_for(period):
    tasks = set()

    async def poll(world):
        while True:
            await asyncio.sleep(period)
            if period:
                world.direct.crm.list_orders()

    async def saga(world):
        world.billing.add_customer("c")
        tasks.add(asyncio.create_task(poll(world)))
        await over_http(world)

    campaign = explored(saga, faults=0)
    assert findings(campaign) == set()
    assert campaign.unchecked == ["unfinished tasks"]
    assert len(campaign.baseline.calls) == 1


def test_a_queue_worker_does_the_work_that_is_ready():
    tasks = set()

    async def work(world, queue):
        while await queue.get():
            await over_http(world)

    async def saga(world):
        world.billing.add_customer("c")
        queue = asyncio.Queue()
        tasks.add(asyncio.create_task(work(world, queue)))
        queue.put_nowait("credit")

    assert [effect.operation for effect in explored(saga, faults=0).baseline.effects] == ["issue_credit"]


def test_a_slow_call_ends_although_the_loop_waits_for_a_job_that_is_queued_behind_it():
    async def saga(world):
        world.billing.add_customer("c")
        loop, began = asyncio.get_running_loop(), time.monotonic()
        with ThreadPoolExecutor(1) as pool:
            credit = partial(httpx.post, "https://billing.test/credits", json=CREDIT, timeout=5)
            _, ended = await asyncio.gather(
                *(loop.run_in_executor(pool, job) for job in (credit, time.monotonic))
            )
        waits.append(ended - began)

    waits = []
    assert findings(explored(saga, "billing.issue_credit.1=slow")) == set()
    assert waits[-1] == pytest.approx(5, abs=0.1)


@pytest.mark.parametrize(
    ("also", "is_complete"), [("", True), (",crm.set_ticket_status.2=soft-error", False)]
)
def test_a_change_that_another_writer_has_already_made_is_not_missing(also, is_complete):
    def saga(world):
        world.crm.add_ticket("9104")
        for status in ("solved", "pending"):  # the other writer makes it pending
            httpx.put("https://crm.test/tickets/9104/status", json={"status": status})

    found = findings(explored(saga, f"crm.set_ticket_status.1=meddled{also}"))
    assert any(finding.startswith("completed-is-complete") for finding in found) != is_complete


@pytest.mark.skipif(sys.platform == "win32", reason="needs usleep")
def test_a_pause_of_the_interpreter_does_not_cost_a_job_its_turn():
    finished = []

    def saga(world):
        def work():
            while not is_over.is_set():
                pass
            world.direct.billing.issue_credit(**CREDIT)
            finished.append("first")

        world.billing.add_customer("c")
        finished.clear()
        is_over = threading.Event()
        with ThreadPoolExecutor(2) as pool:
            pool.submit(work)
            pool.submit(finished.append, "second")
            mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # they end a sleep
            try:
                for _ in range(3):
                    ctypes.CDLL(None).usleep(10_000)
                    ctypes.PyDLL(None).usleep(200_000)  # keeps the interpreter lock, like a collection
            finally:
                signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            is_over.set()

    explored(saga, "")
    assert finished == ["first", "second"]
