"""A webhook is handled before the call that caused it returns."""

import asyncio
import threading
import time
from contextlib import nullcontext

import httpx
import pytest
from tests.campaigns import explored, found, problems
from tests.messages import assert_any_message

from sagaproof import explore, observed, write

PAYMENT = {"customer": "cus_7", "amount": 900}


def subscribing(make_lock, is_async, **options):
    """The saga stores the id of its payment, by which the handler finds the order."""
    orders = {}

    def on_paid(event):
        if event["data"]["id"] in orders:
            orders[event["data"]["id"]] = "paid"

    def threads(world):
        orders.clear()
        world.billing.add_customer("cus_7")
        lock = make_lock()

        def handler(event):
            with lock:
                on_paid(event)

        world.on_event(handler, "payment.captured")
        with lock:
            orders[world.direct.billing.charge(**PAYMENT)["id"]] = "pending"

    async def tasks(world):
        orders.clear()
        world.billing.add_customer("cus_7")
        lock = make_lock()

        async def handler(event):
            async with lock:
                on_paid(event)

        world.on_event(handler, "payment.captured")
        async with lock, httpx.AsyncClient(timeout=5) as client:
            response = await client.post("https://billing.test/payments", json=PAYMENT)
            orders[response.raise_for_status().json()["id"]] = "pending"

    invariants = [lambda _: "pending" not in orders.values()]
    return explore(systems=["billing"], level="basic", invariants=invariants, **options)(
        tasks if is_async else threads
    )


@pytest.mark.parametrize("is_async", [False, True])
def test_it_is_opt_in_and_finds_a_handler_that_does_not_know_the_id_yet(is_async):
    assert found(explored(subscribing(nullcontext, is_async))) == set()
    campaign = explored(subscribing(nullcontext, is_async, families=["+early event"]))
    assert found(campaign) == {("user-invariant", "billing.events.1=event-early")}
    assert problems(campaign) == {"early-event"}


@pytest.mark.parametrize(("lock", "is_async"), [(threading.Lock, False), (asyncio.Lock, True)])
def test_a_lock_that_the_saga_holds_makes_the_handler_wait(lock, is_async):
    campaign = explored(subscribing(lock, is_async, families=["early event"]))
    assert (campaign.runs, found(campaign), campaign.unchecked) == (2, set(), [])


def test_a_waiting_handler_goes_on_while_the_saga_sleeps():
    order = []

    @explore(systems=["billing"], level="basic", families=["early event"])
    def test(world):
        order.clear()
        lock = threading.Lock()

        def handler(_event):
            with lock:
                order.append("handler")

        world.billing.add_customer("cus_7")
        world.on_event(handler, "payment.captured")
        with lock:
            world.direct.billing.charge(**PAYMENT)
        time.sleep(1)
        order.append("saga")

    explored(test, "billing.events.1=event-early")

    assert order == ["handler", "saga"]


@pytest.mark.parametrize(("fakes", "gaps"), [([], ["event handlers"]), (["billing"], [])])
def test_a_handler_that_no_system_can_send_an_event_to_is_a_gap(fakes, gaps):
    pay = observed("https://pay.test", writes=[write("POST /charges")])
    client = httpx.Client(transport=httpx.MockTransport(lambda _: httpx.Response(201, json={"id": "ch_1"})))

    @explore(systems=[pay, *fakes], level="basic")
    def test(world):
        world.on_event(lambda _: None)
        client.post("https://pay.test/charges", json={}, timeout=5).raise_for_status()

    campaign = explored(test)
    assert campaign.unchecked == gaps
    if gaps:
        assert_any_message(campaign.notes, "world.on_event")
