"""A handler that runs again also repeats the calls that were never sent, and must not apply them."""

import asyncio

import pytest
from tests.messages import assert_message

from sagaproof.saga import AsyncRuntime, Call, Retry, Runtime, Tool


class Shop:
    def __init__(self):
        self.charges = []
        self.failing_reads = 0
        self.rejections = 0
        self.read_began = asyncio.Event()

    def charge(self, cents: int):
        if self.rejections:
            self.rejections -= 1
            raise Rejected
        self.charges.append(cents)

    def balance(self, _args):
        if self.failing_reads:
            self.failing_reads -= 1
            raise TimeoutError
        return 0

    async def slow_balance(self, _args):
        if not self.read_began.is_set():
            self.read_began.set()
            await asyncio.Event().wait()
        return 0

    def tools(self, before):
        return [
            Tool(self.charge, effect="compensable", undo=lambda _: None, before=before, retry=Retry(1)),
            Tool(lambda: None, name="tag", effect="convergent"),
        ]


class Rejected(Exception):
    status = 422


@pytest.fixture
def shop():
    return Shop()


@pytest.fixture
def resume(shop, world):
    return lambda: Runtime(shop.tools(shop.balance), journal=world, desk=world).resume("s")


def handle(saga, *, has_ids):
    for attempt in range(3):
        if saga.call("charge", {"cents": 5}, f"charge-{attempt}" if has_ids else None).ok:
            break
    assert saga.call("tag", {}, "tag" if has_ids else None).ok


@pytest.mark.parametrize("failures", [1, 2])
@pytest.mark.parametrize("has_ids", [True, False])
def test_a_replayed_handler_does_not_send_the_call_that_it_had_retried(shop, resume, has_ids, failures):
    shop.failing_reads = failures
    handle(resume(), has_ids=has_ids)
    saga = resume()
    handle(saga, has_ids=has_ids)
    assert (saga.finish().status, shop.charges) == ("completed", [5])


def test_the_same_holds_for_a_second_delivery_in_one_process(shop, resume):
    shop.failing_reads = 1
    saga = resume()
    handle(saga, has_ids=True)
    error = saga.call("charge", {"cents": 5}, "charge-0").error
    assert shop.charges == [5]
    assert "charge-1" in error
    assert_message(error)


@pytest.mark.parametrize(("other", "rejections", "charges"), [(6, 0, [6, 5]), (5, 1, [5])])
def test_an_unsent_call_is_sent_if_no_equal_call_has_an_effect(shop, resume, other, rejections, charges):
    shop.failing_reads, shop.rejections = 1, rejections
    saga = resume()
    assert not saga.call("charge", {"cents": 5}, "first").ok
    saga.call("charge", {"cents": other}, "other")
    saga.call("tag")
    assert resume().call("charge", {"cents": 5}, "first").ok
    assert shop.charges == charges


def test_an_equal_call_of_the_same_turn_is_no_retry(shop, resume):
    shop.failing_reads = 1
    saga = resume()
    results = saga.call_all([Call("charge", {"cents": 5}, "first"), Call("charge", {"cents": 5}, "second")])
    assert [result.ok for result in results] == [False, True]
    assert saga.call("charge", {"cents": 5}, "first").ok
    assert shop.charges == [5, 5]


@pytest.mark.asyncio
async def test_calls_that_were_cancelled_before_their_intent_count_as_unsent(shop, world):
    def turn(attempt):
        return [Call("charge", {"cents": cents}, f"{cents}-{attempt}") for cents in (5, 6)]

    async def resume():
        return await AsyncRuntime(shop.tools(shop.slow_balance), journal=world, desk=world).resume("s")

    saga = await resume()
    first = asyncio.create_task(saga.call_all(turn(0)))
    await shop.read_began.wait()
    first.cancel()
    await saga.call_all(turn(1))
    await saga.call("tag")
    await asyncio.wait([first])
    results = await (await resume()).call_all(turn(0))
    assert ([result.ok for result in results], sorted(shop.charges)) == ([False, False], [5, 6])
