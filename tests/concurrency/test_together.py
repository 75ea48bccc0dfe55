"""`world.together`: the number of schedules, races, locks and deadlocks, with threads and with tasks."""

import asyncio
import select
import threading
import time
from contextlib import nullcontext

import httpx
import pytest
from tests.campaigns import attempt, error_of, explored, found, problems, text_of
from tests.messages import assert_any_message, assert_message

from sagaproof import explore
from sagaproof._model.claim import Ending
from sagaproof._model.event import Called
from sagaproof._model.interleaving import owners, serial_plans
from sagaproof._report.timeline.rows import _ending

PAYMENTS = "https://billing.test/payments"
PAYMENT = {"customer": "cus_7", "amount": 900}


def order_of(history):
    pairs = zip(history.events, owners(history), strict=True)
    return "".join(str(saga) for event, saga in pairs if isinstance(event, Called))


def counting_test(sagas, calls, preemptions, is_async, orders):
    def remember(world):
        orders.append(tuple(row["reference"] for row in world.billing.payments.rows.values()))

    options = {"systems": ["billing"], "faults": 0, "invariants": [remember]}

    def threads(world):
        def saga(number):
            for call in range(calls):
                world.direct.billing.charge(
                    customer="cus_7", amount=900, reference=str(number), key=f"{number}-{call}"
                )

        world.billing.add_customer("cus_7")
        world.together(*(lambda n=n: saga(n) for n in range(1, sagas + 1)), preemptions=preemptions)

    async def tasks(world):
        async def saga(number):
            for call in range(calls):
                headers = {"Idempotency-Key": f"{number}-{call}"}
                await client.post(PAYMENTS, json={**PAYMENT, "reference": str(number)}, headers=headers)

        world.billing.add_customer("cus_7")
        async with httpx.AsyncClient(timeout=5) as client:
            await world.together(*map(saga, range(1, sagas + 1)), preemptions=preemptions)

    return explore(**options)(tasks if is_async else threads)


@pytest.mark.sampled(5)
@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize(
    ("sagas", "calls", "preemptions", "schedules"),
    [
        (2, 4, 0, 2),
        (2, 4, 1, 8),
        (2, 4, 2, 26),
        (2, 4, None, 70),
        (3, 4, 0, 6),
        (3, 4, 1, 60),
        (3, 2, None, 90),
    ],
)
def test_every_schedule_within_the_bound_is_run_once(sagas, calls, preemptions, schedules, is_async):
    orders = []
    campaign = explored(counting_test(sagas, calls, preemptions, is_async, orders))
    assert (campaign.runs, len(set(orders)), found(campaign)) == (schedules, schedules, set())
    assert_any_message(campaign.notes, f"{schedules} schedules", f"{sagas} sagas")


def test_the_serial_plans_give_every_order():
    test = counting_test(3, 1, 0, False, [])
    orders = [order_of(explored(test, str(plan)).replayed) for plan in serial_plans(3)]
    assert orders == ["123", "132", "213", "231", "312", "321"]


def paying_once(make_lock=nullcontext, **options):
    @explore(systems=["billing", "crm"], **{"level": "basic", **options})
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        lock, paid = make_lock(), []

        def pay():
            with lock:
                world.direct.crm.get_ticket(ticket_id="9104")
                if not paid:
                    paid.append(world.direct.billing.charge(**PAYMENT))

        world.together(pay, pay)

    return test


def test_a_race_is_found_and_replays_from_its_plan():
    campaign = explored(paying_once(faults=0))
    assert found(campaign) == {("same-as-serial", "saga-1.step.2=switch")}
    assert problems(campaign) == {"race"}
    replayed = explored(paying_once(), "saga-1.step.2=switch")
    assert (found(replayed), order_of(replayed.replayed)) == (found(campaign), "1221")
    lines = text_of(campaign).splitlines()
    assert [line[3:6] for line in lines if "billing.charge cus_7" in line] == ["| 2", "1 |"]


def test_a_race_is_a_problem_of_its_own_and_a_refund_is_a_step_of_its_own():
    @explore(systems=["billing", "crm"], level="basic")
    def test(world):
        world.billing.add_customer("cus_7")
        world.billing.add_payment("pay_7", customer="cus_7")
        world.crm.add_ticket("9104")
        done = []

        def refund(key):
            world.direct.crm.get_ticket(ticket_id="9104")
            if not done:
                done.append(world.direct.billing.refund_payment(payment_id="pay_7", amount=900, key=key))

        world.together(lambda: refund("a"), lambda: refund("b"))

    campaign = explored(test)
    assert problems(campaign) == {"race", "duplicate-write"}
    assert_any_message(text_of(campaign).splitlines(), "billing.refund_payment", "[duplicate-write]")


@pytest.mark.parametrize(
    "lock", [threading.Lock, threading.RLock, threading.Semaphore, threading.BoundedSemaphore]
)
def test_a_saga_that_waits_for_a_lock_is_blocked_and_the_race_is_gone(lock):
    campaign = explored(paying_once(lock, faults=0))
    assert (found(campaign), campaign.unchecked) == (set(), [])
    assert order_of(explored(paying_once(lock), "saga-1.step.2=switch").replayed) == "112"
    assert type(vars(type(threading.Lock()))["acquire"]).__name__ == "method_descriptor"


def test_schedules_are_combined_with_one_fault_and_no_more():
    campaign = explored(paying_once(threading.Lock, faults=2))
    assert [level.run for level in campaign.levels] == [4, 34, 0, 0]
    # The first saga's charge is applied although it fails, so the second one charges again.
    assert found(campaign) == {("same-as-serial", "billing.charge.1=lost")}


@pytest.mark.parametrize("lock", [nullcontext, asyncio.Lock, asyncio.Semaphore])
def test_the_same_with_tasks(lock):
    @explore(systems=["billing", "crm"], faults=0)
    async def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        guard, paid = lock(), []

        async def pay():
            async with guard, httpx.AsyncClient(timeout=5) as client:
                await client.get("https://crm.test/tickets/9104")
                await asyncio.sleep(0.1)
                if not paid:
                    paid.append(await client.post(PAYMENTS, json=PAYMENT))

        await world.together(pay, pay)

    assert problems(explored(test)) == ({"race"} if lock is nullcontext else set())


@pytest.mark.parametrize("timeout", [-1, 5])
def test_locks_in_opposite_orders_are_a_deadlock_unless_a_wait_times_out(timeout):
    @explore(systems=["crm"], faults=0)
    def test(world):
        world.crm.add_ticket("9104")
        locks = threading.Lock(), threading.Lock()

        def saga(first, second):
            with first:
                world.direct.crm.get_ticket(ticket_id="9104")
                world.direct.crm.get_ticket(ticket_id="9104")
                if second.acquire(timeout=timeout):
                    second.release()

        world.together(lambda: saga(*locks), lambda: saga(*reversed(locks)))

    threads = threading.active_count()
    campaign = explored(test)
    assert problems(campaign) == ({"deadlock"} if timeout < 0 else set())
    if timeout < 0:
        assert_message(campaign.findings[0].says, "saga 1", "lock")
    assert threading.active_count() == threads


def deadlocking_test(when_stopped):
    """Return a test of two sagas that call `when_stopped` while a deadlock unwinds them."""

    @explore(systems=["crm"], faults=0)
    def test(world):
        world.crm.add_ticket("9104")
        locks = threading.Lock(), threading.Lock()

        def saga(first, second):
            with first:
                world.direct.crm.get_ticket(ticket_id="9104")
                world.direct.crm.get_ticket(ticket_id="9104")
                try:
                    second.acquire()
                except BaseException:
                    when_stopped()
                    raise
                second.release()

        world.together(lambda: saga(*locks), lambda: saga(*reversed(locks)))

    return test


def test_sagas_in_a_deadlock_are_not_interrupted_while_they_clean_up():
    begun, finished = [], []

    def close_connection():
        begun.append(threading.current_thread().name)
        select.select([], [], [], 0.02)  # lets the test's thread run, which stops the sagas
        finished.append(threading.current_thread().name)

    assert problems(explored(deadlocking_test(close_connection))) == {"deadlock"}
    assert set(begun) == {"saga 1", "saga 2"}
    assert sorted(finished) == sorted(begun)


def test_sagas_in_a_deadlock_are_interrupted_if_they_do_not_end(monkeypatch):
    monkeypatch.setattr("sagaproof._inject.scheduler._UNWIND_S", 0.05)
    threads, test_is_over = [], threading.Event()

    def spin():
        threads.append(threading.current_thread())
        while not test_is_over.is_set():
            select.select([], [], [], 0.001)

    try:
        assert problems(explored(deadlocking_test(spin))) == {"deadlock"}
        assert threads
        for thread in threads:
            thread.join(10)
        assert [thread for thread in threads if thread.is_alive()] == []
    finally:
        test_is_over.set()


def test_tasks_deadlock_too():
    @explore(systems=["crm"], faults=0)
    async def test(world):
        world.crm.add_ticket("9104")
        locks = asyncio.Lock(), asyncio.Lock()

        async def saga(first, second):
            async with first, httpx.AsyncClient(timeout=5) as client:
                await client.get("https://crm.test/tickets/9104")
                await client.get("https://crm.test/tickets/9104")
                async with second:
                    pass

        await world.together(saga(*locks), saga(*reversed(locks)))

    assert problems(explored(test)) == {"deadlock"}


def test_a_saga_that_polls_or_awaits_another_one_lets_it_run():
    @explore(systems=["billing"], faults=0)
    def threads(world):
        world.billing.add_customer("cus_7")

        def poll():
            while not world.billing.payments.rows:
                time.sleep(1)

        world.together(poll, lambda: world.direct.billing.charge(**PAYMENT))

    @explore(systems=["billing"], faults=0)
    async def tasks(world):
        world.billing.add_customer("cus_7")
        paid = asyncio.Event()

        async def pay():
            await asyncio.to_thread(world.direct.billing.charge, **PAYMENT)
            paid.set()

        await world.together(paid.wait, pay)

    assert found(explored(threads)) == found(explored(tasks)) == set()


def test_each_saga_is_judged_by_itself():
    @explore(systems=["billing", "mail"], level="basic")
    def test(world):
        world.billing.add_customer("cus_7")
        world.direct.billing.charge(customer="cus_7", amount=1)  # set-up

        def forgets_to_refund():
            world.direct.billing.charge(**PAYMENT)
            world.direct.mail.send(to="ada@example.com", subject="Paid", body="Thanks")

        first, _ = world.together(
            lambda: world.direct.billing.charge(customer="cus_7", amount=5), forgets_to_refund
        )
        assert isinstance(first, dict | Exception)

    campaign = explored(test)
    assert problems(campaign) == {"missing-compensation"}
    assert {str(one.plan) for one in campaign.findings} == {"mail.send.1=422"}
    finding = campaign.findings[0]
    assert_message(finding.says, "saga 2", "ToolError")
    assert 900 in [finding.history.calls[call].first.args.get("amount") for call in finding.calls]


def test_a_budget_counts_the_remaining_schedules_as_skipped():
    campaign = attempt(paying_once(faults=0, runs=2))
    assert (campaign.levels[0].run, campaign.levels[0].skipped) == (2, 2)


def test_workers_and_shards_make_the_same_runs():
    whole = explored(paying_once())
    assert found(explored(paying_once(workers=2))) == found(whole)
    assert sum(explored(paying_once(shard=f"{n}/3")).runs for n in (1, 2, 3)) == whole.runs


async def asynchronous():
    pass


@pytest.mark.parametrize(
    ("call", "named"),
    [
        (lambda world: world.together(print), ["2", "4", "1"]),
        (lambda world: world.together(None, None), ["None", "lambda:"]),
        (lambda world: world.together(int, int, preemptions=-1), ["preemptions=-1"]),
        (lambda world: world.together(asynchronous, asynchronous), ["await world.together"]),
        (lambda world: world.together(asynchronous(), asynchronous()), ["await world.together"]),
        (lambda world: [world.together(int, int), world.together(int, int)], ["world.together"]),
    ],
)
def test_misuse_is_an_error_with_advice(call, named):
    @explore(systems=["crm"])
    def test(world):
        call(world)

    assert_message(error_of(test), *named)


def test_it_cannot_be_combined_with_saga():
    def handler():
        pass

    @explore(saga=handler, systems=["crm"])
    def test(world):
        world.together(handler, handler)

    assert_message(error_of(test), "saga=")


def test_an_exception_of_the_first_saga_without_a_fault_makes_the_test_incomplete():
    @explore(systems=["crm"])
    def test(world):
        world.together(lambda: 1 / 0, int)

    assert_message(attempt(test).incomplete[0], "saga 1", "ZeroDivisionError")


@pytest.mark.parametrize(
    ("why", "row"),
    [
        ("is in a deadlock: saga 1 waits", "the saga is in a deadlock: saga 1 waits"),
        ("hung at shop.py:3", "the saga hung at shop.py:3"),
    ],
)
def test_the_last_row_of_a_stopped_run_is_a_sentence(why, row):
    assert _ending(Ending("hung", None, where=why)) == row


def test_waiting_for_the_thread_of_a_saga_is_not_a_wait_of_the_user():
    local = threading.local()

    class SlowToClose:
        def __del__(self):
            select.select([], [], [], 0.3)

    @explore(systems=["billing"], level="basic", faults=0)
    def test(world):
        def pay():
            world.direct.billing.charge(**PAYMENT)
            local.connection = SlowToClose()

        world.billing.add_customer("cus_7")
        world.together(pay, pay)

    assert [notice for notice in explored(test).notices if notice.kind == "note"] == []
