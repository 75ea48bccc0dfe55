"""What all four adapters promise, tested inside each real framework."""

import asyncio
import threading

import httpx
import pytest
from mcp import MCPError
from tests.messages import assert_message, raises_message

from sagaproof.saga import AsyncRuntime, Decision, JournalError, NotApplied, Tool, ToolMistake

pytestmark = [pytest.mark.integration, pytest.mark.asyncio]

CHARGE = ("c", "charge", {"amount": 5})
DECLINED = ("d", "charge", {"amount": -1})
MAIL = ("m", "mail", {})
GIVE_UP = ("g", "give_up", {"reason": "out of stock"})


async def test_calls_are_journalled_under_the_ids_of_the_framework(agent, runtime, shop):
    results = await agent(runtime, [[("l", "look", {})], [CHARGE], [MAIL]])
    assert results == {"l": 'ok: {"stock":3}', "c": 'ok: {"key":"order/c"}', "m": "ok: null"}
    assert shop.log == ["charge 5", "mail"]


async def test_give_up_compensates_in_reverse_and_keeps_the_error(agent, runtime, shop):
    results = await agent(
        runtime, [[CHARGE], [("c2", "charge", {"amount": 6})], [DECLINED], [GIVE_UP], [MAIL]]
    )
    assert results["d"] == "failed, not applied: NotApplied: the card was declined"
    assert results["g"].startswith('ok: {"status":"compensated"')
    assert_message(results["m"], "'order'", "compensated")
    assert shop.log == ["charge 5", "charge 6", "refund 6", "refund 5"]
    cause = runtime.saga("order").ending.cause
    assert_message(cause, "out of stock", "charge (d)", "NotApplied: the card was declined")


async def test_an_error_response_that_an_undo_returns_escalates(agent, shop):
    shop.tools[1] = Tool(shop.charge, effect="compensable", undo=lambda _: httpx.Response(403))
    results = await agent(shop.runtime(), [[CHARGE], [GIVE_UP]])
    assert results["g"].startswith('ok: {"status":"escalated"')


async def test_give_up_after_the_pivot_escalates_and_says_so(agent, shop):
    results = await agent(shop.runtime(), [[CHARGE], [MAIL], [GIVE_UP]])
    assert results["g"].startswith('ok: {"status":"escalated"')
    assert shop.log == ["charge 5", "mail"]
    assert [case.cause for case in shop.cases] == ["out of stock"]


@pytest.mark.parametrize("other", [CHARGE, DECLINED, ("x", "charge", {}), ("m2", "mail", {}), GIVE_UP])
@pytest.mark.parametrize("order", [1, -1])
async def test_an_irreversible_call_next_to_a_write_is_refused(agent, runtime, shop, other, order):
    results = await agent(runtime, [[MAIL, other][::order]])
    assert results["m"].startswith("failed, not applied: ")
    assert "mail" not in shop.log


async def test_an_irreversible_call_next_to_a_read_is_made(agent, shop):
    await agent(shop.runtime(), [[MAIL, ("l", "look", {})]])
    assert shop.log == ["mail"]


async def test_the_writes_of_a_turn_run_concurrently(agent, runtime, shop):
    barrier = threading.Barrier(2, timeout=30)
    shop.hooks["charge"] = barrier.wait
    await agent(runtime, [[CHARGE, ("c2", "charge", {"amount": 6})]])
    assert sorted(shop.log) == ["charge 5", "charge 6"]


async def test_the_calls_of_a_turn_that_set_state_are_made_in_the_order_of_the_journal(agent, shop):
    async def set_status(status: str):
        for _ in range(100 if status == "solved" else 0):  # the second call would overtake the first
            await asyncio.sleep(0)
        shop.log.append(status)

    shop.tools.append(Tool(set_status, effect="reversible", undo=lambda _: None))
    runtime = shop.runtime()
    await agent(runtime, [[(status, "set_status", {"status": status}) for status in ("solved", "pending")]])
    ending = await runtime.saga("order").finish()
    assert shop.log == [step.call_id for step in ending.steps]
    assert len(shop.log) == 2


@pytest.mark.parametrize("order", [1, -1])
async def test_give_up_next_to_a_write_leaves_nothing(agent, runtime, shop, order):
    await agent(runtime, [[CHARGE, GIVE_UP][::order]])
    assert shop.log in ([], ["charge 5", "refund 5"])
    assert runtime.saga("order").ending.status == "compensated"


async def test_invalid_arguments_are_explained_to_the_model(agent, shop):
    runtime = shop.runtime()
    results = await agent(runtime, [[("c", "charge", {"amount": "five"})], [("g", "give_up", {})]])
    assert_message(results["c"], "failed, not applied", "charge", "amount:", varying=r"Input should .*")
    assert_message(
        results["g"], "failed, not applied", "give_up", "reason: Field required", varying=r"Field required"
    )
    assert shop.log == []
    assert runtime.saga("order").ending is None


async def test_arguments_may_have_the_names_that_frameworks_use(agent, shop):
    def echo(self: str, config: str, runtime: str, context: str, function: str):
        return self + config + runtime + context + function

    shop.tools.append(Tool(echo, effect="convergent"))
    args = {"self": "a", "config": "b", "runtime": "c", "context": "d", "function": "e"}
    assert await agent(shop.runtime(), [[("e", "echo", args)]]) == {"e": "ok: abcde"}


async def test_a_journal_error_stops_the_agent(agent, runtime, shop):
    shop.hooks["charge"] = lambda: setattr(shop.journal, "is_broken", True)
    with (
        pytest.RaisesGroup(MCPError, flatten_subgroups=True)
        if "mcp" in agent.__name__
        else pytest.raises(JournalError)
    ):
        await agent(runtime, [[CHARGE], [("l", "look", {})]])
    assert shop.log == ["charge 5"]


async def test_a_call_that_is_replayed_after_a_restart_is_not_made_again(agent, shop):
    first = shop.runtime()
    before = await agent(first, [[CHARGE]])
    first.close()
    after = await agent(shop.runtime(), [[CHARGE], [MAIL]])
    assert after["c"] == before["c"]
    assert shop.log == ["charge 5", "mail"]


async def test_a_call_waits_for_approval_across_runs(agent, shop):
    runtime = shop.runtime(approval=True)
    assert_message((await agent(runtime, [[MAIL]]))["m"], "mail", "approval")
    assert runtime.saga("order").waits
    assert (await runtime.decide("order", Decision.approve(), by="anna")).waits
    assert await agent(runtime, [[("again", "mail", {})]]) == {"again": "ok: null"}
    assert not runtime.saga("order").waits
    assert shop.log == ["mail"]


async def test_a_cancelled_call_is_compensated(agent, shop):
    sent = asyncio.Event()

    async def hang(*, key: str):
        shop.log.append(key)
        sent.set()
        await asyncio.Event().wait()

    shop.tools.append(
        Tool(hang, effect="compensable", undo=lambda _: shop.log.append("undo"), undo_by_key=True)
    )
    runtime = shop.runtime(AsyncRuntime)

    async def handle():
        async with await runtime.resume("order"):
            await agent(runtime, [[("h", "hang", {})]])

    task = asyncio.create_task(handle())
    await sent.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert shop.log == ["order/h", "undo"]
    assert runtime.saga("order").ending.status == "compensated"


async def test_a_failed_compensation_is_not_reported_as_compensated(agent, shop):
    def refuse():
        raise NotApplied("too late")

    shop.hooks["refund"] = refuse
    results = await agent(shop.runtime(), [[CHARGE], [GIVE_UP]])
    assert results["g"].startswith('ok: {"status":"escalated"')
    assert len(shop.cases) == 1


async def test_a_tool_named_give_up_is_rejected(agent, shop):
    shop.tools.append(Tool(shop.look, effect="read", name="give_up"))
    with raises_message(ToolMistake, "'give_up'", "name="):
        await agent(shop.runtime(), [])
