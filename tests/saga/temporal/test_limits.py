"""On the development server, a saga ends before a limit of Temporal would terminate its workflow."""

import time

import pytest
from temporalio.client import WorkflowFailureError
from tests.saga.temporal.driver import FAST_TIMERS, driving
from tests.saga.temporal.shop import Http
from tests.saga.temporal.workflows import Bulk
from tests.temporal_server import development_server

from sagaproof.saga import Decision
from sagaproof.saga._temporal import limits

pytestmark = [pytest.mark.integration, pytest.mark.asyncio]

CHARGE, GIVE_UP = ["charge", 1, 0], ["give up", 0, 0]
LARGE = "x" * 1_400_000

# A replay of 50 MB at each task would take minutes, and a busy machine would trigger the deadlock detector.
CACHED = {"max_cached_workflows": 10, "debug_mode": True, "seconds": 300}


async def run(address, turns, *, sagas=1, options=CACHED, **script):
    async with driving(address, **options) as order:
        order.service.script = script
        await order.start_workflow(Bulk, turns, sagas)
        return order.service, await order.handle.result()


def count(service, name):
    return len(service.received(name))


async def test_wide_turn_completes(address):
    _, [ending] = await run(address, [["file", 20, 220_000]])
    assert (ending["status"], ending["ok"]) == ("completed", 20)


async def test_split_turn_replays_at_each_task(address):
    _, [ending] = await run(address, [["quote", 4, 1_100_000]], options=CACHED | {"max_cached_workflows": 0})
    assert (ending["status"], ending["ok"]) == ("completed", 4)


async def test_call_is_not_sent_if_its_key_expires_in_the_queue(address):
    async with driving(address, **CACHED) as order:
        args = {"quote": {"anything": "x" * 1_100_000}}  # so the second quote waits for the first
        result = await order.run("quote+quote+forgetful", args=args, quote=[lambda: time.sleep(1.1)])
    assert "ActivityTimeout" in result["results"][2]
    assert order.service.names == "quote quote"


async def test_calls_and_undos_of_many_sagas_share_the_limit_of_a_task(address):
    service, endings = await run(address, [["file", 1, 220_000], GIVE_UP], sagas=20)
    assert {ending["status"] for ending in endings} == {"compensated"}
    assert count(service, "file") == count(service, "shred") == 20


@pytest.mark.sampled(1)
@pytest.mark.parametrize("reads", [[["quote", 1, 0]] * 45, [["quote", 45, 0]]], ids=["loop", "one turn"])
async def test_large_reads_give_the_saga_up(address, reads):
    service, [ending] = await run(address, [CHARGE, *reads], quote=[LARGE] * 45)
    assert (ending["status"], ending["cause"]) == ("compensated", limits.FULL)
    assert 30 <= count(service, "quote") < 45
    assert count(service, "refund") == 1


@pytest.mark.soak
async def test_room_is_left_for_a_rollback_as_large_as_the_calls(address):
    service, [ending] = await run(address, [["file", 10, 240_000]] * 15)
    assert (ending["status"], ending["cause"]) == ("compensated", limits.FULL)
    assert count(service, "file") == count(service, "shred") > 80


@pytest.mark.soak
async def test_workflows_own_activities_give_the_saga_up(address):
    async with driving(address, **CACHED) as order:
        await order.start_workflow(Bulk, [CHARGE, *[["own activity", 1, 700_000]] * 45])
        with pytest.raises(WorkflowFailureError):
            await order.handle.result()
        assert (await order.handle.describe()).status.name == "FAILED"
    assert order.service.names == "charge refund"


@pytest.mark.soak
async def test_large_case_reaches_the_desk_without_the_data(address):
    async with driving(address, **CACHED) as order:
        order.service.script = {"refund": [Http(422)]}
        await order.start_workflow(Bulk, [CHARGE, ["file", 10, 220_000], GIVE_UP])
        case = await order.case()
        await order.decide(Decision.retry())
        [ending] = await order.handle.result()
    assert [(step.ref, step.args) for step in case.steps if step.stands] == [("ch_1", {})]
    assert ending["status"] == "compensated"


@pytest.fixture
def small_server(monkeypatch):
    """A server that allows 600 events, with the figures of the runtime scaled down to match."""
    monkeypatch.setattr(limits, "_HISTORY", limits.Room(50 * 2**20, 600))
    monkeypatch.setattr(limits, "_FOR_CASE", limits.Room(0, 50))
    monkeypatch.setattr(limits, "_FOR_RETRIES", limits.Room(0, 50))
    with development_server(
        *FAST_TIMERS, "--dynamic-config-value", "limit.historyCount.error=600"
    ) as address:
        yield address


@pytest.mark.soak
async def test_many_calls_leave_events_for_their_undos(small_server):
    service, [ending] = await run(small_server, [["file", 1, 0]] * 90)
    assert (ending["status"], ending["cause"]) == ("compensated", limits.FULL)
    assert count(service, "file") == count(service, "shred") > 35


@pytest.mark.soak
async def test_rollback_that_retries_too_often_is_escalated(small_server):
    async with driving(small_server, **CACHED) as order:
        order.service.script = {"shred": [Http(429), None] * 90}
        await order.start_workflow(Bulk, [["file", 1, 0]] * 90)
        case = await order.case()
        await order.decide(Decision.accept("shredded by hand"))
        [ending] = await order.handle.result()
    assert ending["status"] == "escalated"
    assert any(limits.FULL in failure.error for failure in case.undo_failures)
