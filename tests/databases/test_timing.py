"""Two sagas on one database, and events that overtake a commit."""

import asyncio
import time

import httpx
import pytest
from tests.campaigns import explored, found, gaps, problems, text_of
from tests.messages import assert_message

from sagaproof import database, explore

READ = "SELECT stock FROM products WHERE sku = 'mug'"
PAYMENT = {"customer": "cus_7", "amount": 900}


def write(stock, sku="mug"):
    return f"UPDATE products SET stock = {stock} WHERE sku = '{sku}'"


@pytest.mark.sampled(1)
@pytest.mark.parametrize("locks", [False, True])
def test_a_lost_update_is_found_and_a_lock_fixes_it(shop, locks):
    def sell():
        with shop.transaction() as execute:
            if locks:
                execute(write("stock"))
            execute(write(execute(READ)[0][0] - 1))

    @explore(systems=[database(shop.target)], level="basic")
    def test(world):
        world.together(sell, sell)

    campaign = explored(test)
    assert problems(campaign) == (set() if locks else {"race"})
    if not locks:
        assert_message(campaign.findings[0].says, "db.products[mug].stock", "4", "3")
    assert gaps(campaign) == []


@pytest.mark.sampled(1)
@pytest.mark.parametrize("locks", [False, True])
def test_the_same_with_tasks(async_shop, locks):
    async def sell():
        async with async_shop.transaction() as execute:
            if locks:
                await execute(write("stock"))
            await execute(write((await execute(READ))[0][0] - 1))

    @explore(systems=[database(async_shop.target)], level="basic")
    async def test(world):
        await world.together(sell, sell())

    campaign = explored(test)
    assert (problems(campaign), campaign.unchecked) == (set() if locks else {"race"}, [])


def test_a_saga_that_waits_for_a_row_is_shown_as_blocked(shop):
    def sell():
        with shop.transaction() as execute:
            execute(write("stock - 1"))

    @explore(systems=[database(shop.target)], level="basic")
    def test(world):
        assert world.together(sell, sell) == [None, None]

    history = explored(test, "saga-1.step.2=switch").replayed
    assert [event.what for event in history.events if type(event).__name__ == "Blocked"] == [
        "a database lock"
    ]
    assert [effect.changes[0].after["stock"] for effect in history.effects] == [4, 3]


def test_rows_locked_in_opposite_orders_deadlock_on_postgresql_only(shop):
    def move(*skus):
        with shop.transaction() as execute:
            for sku in skus:
                execute(write("stock + 1", sku))

    @explore(systems=[database(shop.target)], faults=0)
    def test(world):
        world.together(lambda: move("mug", "cup"), lambda: move("cup", "mug"))

    assert problems(explored(test)) == (set() if shop.is_sqlite else {"deadlock"})


@pytest.mark.sampled(1)
@pytest.mark.parametrize("is_stale", [True, False])
def test_a_compensation_that_writes_back_a_stale_value_needs_a_fault_and_a_preemption(shop, is_stale):
    def checkout(world, key):
        with shop.transaction() as execute:
            [(left,)] = execute(f"{write('stock - 1')} RETURNING stock")
        try:
            world.direct.billing.charge(**PAYMENT, key=key)
        except Exception:
            with shop.transaction() as execute:
                execute(write(left + 1 if is_stale else "stock + 1"))
            raise

    @explore(systems=["billing", database(shop.target)], level="basic", families=["rejection"])
    def test(world):
        world.billing.add_customer("cus_7")
        world.together(lambda: checkout(world, "a"), lambda: checkout(world, "b"))

    campaign = explored(test)
    assert problems(campaign) == ({"race"} if is_stale else set())
    assert all(len(one.plan) == 2 and len(one.plan.faults) == 1 for one in campaign.findings)


def is_paid(world):
    return world.db.rows("orders", status="new") == []


@pytest.mark.sampled(2)
@pytest.mark.parametrize("handler", ["drops", "raises", "sleeps"])
def test_a_webhook_before_the_commit(shop, handler):
    def on_paid(_event):
        for _ in range(3 if handler == "sleeps" else 1):
            with shop.transaction() as execute:
                if execute("SELECT id FROM orders"):
                    execute("UPDATE orders SET status = 'paid'")
                    return
            time.sleep(1)
        if handler == "raises":
            raise LookupError

    @explore(
        systems=["billing", database(shop.target)],
        level="basic",
        families=["early event"],
        invariants=[is_paid],
    )
    def test(world):
        world.billing.add_customer("cus_7")
        world.on_event(on_paid, "payment.captured")
        with shop.transaction() as execute:
            execute("INSERT INTO orders (status) VALUES ('new')")
            world.direct.billing.charge(**PAYMENT)

    campaign = explored(test)
    assert campaign.runs == 3
    assert problems(campaign) == ({"early-event"} if handler == "drops" else set())
    assert handler != "drops" or ("user-invariant", "billing.events.1=event-early") in found(campaign)


def test_a_handler_that_writes_waits_for_the_transaction_of_the_saga(shop):
    def on_paid(_event):
        with shop.transaction() as execute:
            execute(write("stock * 2"))

    @explore(systems=["billing", database(shop.target)], level="basic")
    def test(world):
        world.billing.add_customer("cus_7")
        world.on_event(on_paid, "payment.captured")
        with shop.transaction() as execute:
            execute(write("stock - 1"))
            world.direct.billing.charge(**PAYMENT)

    for fault in ("event-early", "event-before-commit"):
        campaign = explored(test, f"billing.events.1={fault}")
        assert [one.changes[0].after["stock"] for one in campaign.replayed.commits] == [4, 8]
        assert found(campaign) == set(), text_of(campaign)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("raises", [False, True])
def test_a_webhook_before_the_commit_of_an_async_saga(async_shop, raises):
    async def on_paid(_event):
        async with async_shop.transaction() as execute:
            if await execute("SELECT id FROM orders"):
                await execute("UPDATE orders SET status = 'paid'")
            elif raises:
                raise LookupError

    @explore(
        systems=["billing", database(async_shop.target)],
        level="basic",
        families=["early event"],
        invariants=[is_paid],
    )
    async def test(world):
        world.billing.add_customer("cus_7")
        world.on_event(on_paid, "payment.captured")
        async with httpx.AsyncClient(timeout=5) as client:
            await client.post("https://billing.test/payments", json=PAYMENT)
        async with async_shop.transaction() as execute:
            await execute("INSERT INTO orders (status) VALUES ('new')")

    assert problems(explored(test)) == (set() if raises else {"early-event"})


def test_an_async_saga_that_waits_for_an_event_gets_it(async_shop):
    @explore(systems=["billing", database(async_shop.target)], faults=0)
    async def test(world):
        world.billing.add_customer("cus_7")
        paid = asyncio.Event()
        world.on_event(lambda _: paid.set(), "payment.captured")
        async with async_shop.transaction() as execute, httpx.AsyncClient(timeout=5) as client:
            await execute(write(4))
            await client.post("https://billing.test/payments", json=PAYMENT)
            await asyncio.wait_for(paid.wait(), 5)

    assert found(explored(test)) == set()


# PostgreSQL makes the tasks wait by itself, and in real time, so the order of their commits varies.
@pytest.mark.parametrize("async_shop", ["aiosqlite", "sqlalchemy on sqlite"], indirect=True)
def test_gathered_tasks_wait_for_each_others_locks(async_shop):
    async def sell():
        async with async_shop.transaction() as execute:
            await execute(write("stock - 1"))

    totals = []

    @explore(
        systems=[database(async_shop.target)],
        faults=0,
        invariants=[lambda w: totals.append(w.db.execute(READ))],
    )
    async def test():
        await asyncio.gather(sell(), sell())

    assert found(explored(test)) == set()
    assert totals[-1] == [{"stock": 3}]
