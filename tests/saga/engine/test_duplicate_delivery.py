"""A second delivery of a request never disturbs the first, and never repeats an effect."""

import asyncio
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from sagaproof.saga import AsyncRuntime, Leased, Runtime, SqliteJournal, Superseded, Tool


class Shop:
    """A service without idempotency keys, so that each repeat shows."""

    def __init__(self):
        self.effects = []
        self.while_charging = lambda: None
        self.tools = [
            Tool(self.charge, effect="compensable", undo=lambda _step: self.effects.append("refund")),
            Tool(self.ship, effect="irreversible"),
        ]

    def charge(self):
        self.while_charging()
        self.effects.append("charge")

    def ship(self):
        self.effects.append("ship")


def fulfil(saga):
    for name in ("charge", "ship"):
        result = saga.call(name)
        if not result.ok:
            return saga.give_up(result.text).status
    return saga.finish().status


def in_thread(function, *args):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function, *args)


@pytest.fixture
def shop():
    return Shop()


@pytest.fixture(params=["leases", "no leases"])
def journal(request, world, tmp_path):
    with SqliteJournal(tmp_path / "sagas.db") as journal:
        yield journal if request.param == "leases" else world


@pytest.fixture
def runtime(shop, journal):
    return Runtime(shop.tools, journal=journal)


def test_another_thread_is_refused_before_during_and_between_calls(runtime, shop):
    errors = []

    def duplicate():
        errors.append(type(in_thread(runtime.resume, "order").exception()))

    shop.while_charging = duplicate
    with runtime.resume("order") as saga:
        duplicate()
        saga.call("charge")
        duplicate()
        saga.call("ship")
    assert errors == [Leased] * 3
    assert shop.effects == ["charge", "ship"]


@pytest.mark.asyncio
async def test_one_of_many_tasks_gets_the_saga(shop, journal):
    runtime = AsyncRuntime(shop.tools, journal=journal)
    found = await asyncio.gather(*(runtime.resume("order") for _ in range(4)), return_exceptions=True)
    (saga,) = (one for one in found if not isinstance(one, Leased))
    assert (await saga.call("charge")).ok


@pytest.mark.asyncio
async def test_two_requests_on_one_pool_thread_are_told_apart(runtime):
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    first = await asyncio.to_thread(runtime.resume, "order")
    with pytest.raises(Leased):
        await asyncio.to_thread(runtime.resume, "order")
    assert fulfil(first) == "completed"


@pytest.mark.asyncio
async def test_a_dispatcher_that_passes_one_saga_to_two_tasks_charges_once(shop, journal):
    runtime = AsyncRuntime(shop.tools, journal=journal)
    sagas = [await runtime.resume("order") for _ in range(2)]
    results = await asyncio.gather(*(saga.call("charge", {}, "pay") for saga in sagas))
    assert [result.ok for result in results] == [True, True]
    assert shop.effects == ["charge"]


@pytest.mark.parametrize("status", ["completed", "compensated"])
def test_a_late_delivery_gets_the_ending_and_writes_nothing(runtime, shop, journal, status):
    first = runtime.resume("order")
    if status == "completed":
        fulfil(first)
    else:
        first.call("charge")
        first.give_up("no stock")
    before = (list(shop.effects), journal.read("order"))
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda _: fulfil(runtime.resume("order")), range(20))) == {status}
    assert runtime.resume("order").call("charge").ok is (status == "completed")
    assert (shop.effects, journal.read("order")) == before


def test_a_handler_that_raised_is_redelivered_to_its_own_thread(runtime, shop):
    kept_by_traceback = runtime.resume("order")
    kept_by_traceback.call("charge", call_id="charge")
    with runtime.resume("order") as saga:
        for name in ("charge", "ship"):
            saga.call(name, call_id=name)
    assert (saga.ending.status, shop.effects) == ("completed", ["charge", "ship"])


def test_resuming_a_held_saga_does_not_drop_an_equal_call_without_an_id(runtime, shop):
    for _ in range(2):
        saga = runtime.resume("order")
        saga.call("charge")
    assert shop.effects == ["charge", "charge"]


def test_a_handler_whose_thread_has_ended_is_replaced_and_cannot_refund(runtime, shop):
    kept = []

    def fail():
        kept.append(runtime.resume("order"))
        kept[0].call("charge")
        raise ValueError

    assert isinstance(in_thread(fail).exception(), ValueError)
    assert fulfil(runtime.resume("order")) == "completed"
    with pytest.raises(Superseded):
        kept[0].give_up()
    assert shop.effects == ["charge", "ship"]


def test_a_saga_that_a_live_thread_has_dropped_is_free(runtime, shop):
    runtime.resume("order").call("charge")
    assert in_thread(lambda: fulfil(runtime.resume("order"))).result() == "completed"
    assert shop.effects == ["charge", "ship"]


def test_the_driver_may_resume_again_and_continue_with_both_objects(runtime, shop):
    with runtime.resume("order") as saga:
        saga.call("charge")
        assert runtime.resume("order").call("ship").ok
    assert (saga.ending.status, shop.effects) == ("completed", ["charge", "ship"])


def test_the_loser_of_a_race_to_start_gets_leased(journal, monkeypatch):
    read, both_have_read = journal.read, threading.Barrier(2, timeout=30)

    def read_together(saga):
        records = read(saga)
        if not records:
            both_have_read.wait()
        return records

    monkeypatch.setattr(journal, "read", read_together)
    with ThreadPoolExecutor(2) as pool:
        results = [pool.submit(Runtime([], journal=journal).resume, "order") for _ in range(2)]
    assert {type(one.exception()) for one in results} == {type(None), Leased}


WORKER = """
import sys
from concurrent.futures import ThreadPoolExecutor
from sagaproof.saga import Leased, Runtime, SqliteJournal, Tool

def apply(what: str):
    with open(sys.argv[2], "a") as log:
        log.write(what + "\\n")

def deliver(order):
    while True:
        try:
            saga = runtime.resume(order)
        except Leased:
            continue
        with saga:
            for step in ("charge", "ship"):
                assert saga.call("apply", {"what": f"{step}-{order}"}, step).ok
        return saga.ending.status

tool = Tool(apply, effect="compensable", undo=lambda step: apply("refund"))
print("ready", flush=True)
sys.stdin.read()
runtime = Runtime([tool], journal=SqliteJournal(sys.argv[1]))
with ThreadPoolExecutor(2) as pool:
    assert set(pool.map(deliver, [str(number // 2) for number in range(50)])) == {"completed"}
"""


def test_three_processes_that_each_get_every_order_twice_apply_it_once(tmp_path):
    log = tmp_path / "effects"
    command = [sys.executable, "-c", WORKER, tmp_path / "sagas.db", log]
    with ExitStack() as stack:
        workers = [subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) for _ in range(3)]
        for worker in workers:
            stack.callback(stack.enter_context(worker).kill)
        assert [worker.stdout.readline() for worker in workers] == [b"ready\n"] * 3
        for worker in workers:
            worker.stdin.close()
        assert [worker.wait(timeout=100) for worker in workers] == [0, 0, 0]
    expected = [f"{step}-{order}" for step in ("charge", "ship") for order in range(25)]
    assert sorted(log.read_text().split()) == sorted(expected)
