"""On the development server, a workflow does not close on an open saga, wherever that runs."""

import asyncio
import threading

import pytest
from temporalio.client import WorkflowFailureError, WorkflowUpdateFailedError, WorkflowUpdateStage
from temporalio.exceptions import CancelledError
from temporalio.workflow import ParentClosePolicy
from tests.saga.temporal.driver import driving, until, until_waiting
from tests.saga.temporal.shop import SERVICES, Http
from tests.saga.temporal.workflows import Cart, Parent

from sagaproof.saga import Decision

pytestmark = [pytest.mark.integration, pytest.mark.asyncio, pytest.mark.usefixtures("no_failed_task_or_leak")]

OUTCOMES = {"return": "returned", "continue": "continued", "fail": "sold out", "cancel": "cancelled"}


async def begin(order, place):
    await order.start_workflow(Cart, place)
    if place == "update":
        return await order.handle.start_update(Cart.buy, wait_for_stage=WorkflowUpdateStage.ACCEPTED)
    if place == "signal":
        await order.handle.signal(Cart.buy_later)
    return None


async def close(order, how):
    await (order.handle.cancel() if how == "cancel" else order.handle.signal(Cart.close, how))


async def outcome(handle):
    try:
        return await handle.result()
    except WorkflowFailureError as error:
        return "cancelled" if isinstance(error.cause, CancelledError) else error.cause.message


async def run_and_close(order, place, how):
    await begin(order, place)
    await until_waiting(order.handle)
    await close(order, how)
    return await outcome(order.handle)


@pytest.mark.sampled(5)
@pytest.mark.parametrize(
    ("place", "how"),
    [
        *((place, how) for place in ("update", "signal", "task") for how in OUTCOMES),
        *((place, how) for place in ("gather", "no block") for how in ("fail", "cancel")),
    ],
)
async def test_saga_is_undone_and_the_workflow_keeps_its_outcome(address, place, how):
    async with driving(address) as order:
        assert await run_and_close(order, place, how) == OUTCOMES[how]
    assert order.service.names == "charge refund"


async def test_signal_handler_fails_the_workflow_under_the_main_task(address):
    async with driving(address) as order:
        assert await run_and_close(order, "main", "fail in the handler") == "sold out"
    assert order.service.names == "charge refund"


@pytest.mark.parametrize("how", ["return", "continue"])
async def test_success_without_a_block_keeps_its_effects_and_opens_a_case(address, how):
    async with driving(address) as order:
        assert await run_and_close(order, "no block", how) == OUTCOMES[how]
    assert order.service.names == "charge desk"
    [(case, _)] = order.service.received("desk")
    assert [(step.ref, step.stands) for step in case.steps] == [("ch_1", True)]
    assert OUTCOMES[how] in case.cause


async def test_saga_that_has_not_written_adds_nothing_to_the_history(address):
    async with driving(address) as order:
        assert await run_and_close(order, "no write", "return") == "returned"
        assert await order.events("marker_recorded") == []
    assert order.service.names == "quote"


async def test_all_open_sagas_are_undone_and_logged_once(address, caplog):
    async with driving(address) as order:
        assert await run_and_close(order, "two tasks", "return") == "returned"
    assert len(set(order.service.received("refund"))) == 2
    assert [record.levelname for record in caplog.records if record.name == "sagaproof.saga"] == ["ERROR"] * 2


async def test_closing_workflow_makes_no_new_call(address):
    async with driving(address) as order:
        assert await run_and_close(order, "loop", "return") == "returned"
    assert order.service.names == "charge refund"


@pytest.mark.parametrize("cached", [0, 10])
async def test_call_in_flight_ends_before_its_undo_and_its_update_fails(address, cached):
    go = threading.Event()
    async with driving(address, max_cached_workflows=cached) as order:
        order.service.script = {"charge": [lambda: go.wait(60) and {"id": "ch_7"}]}
        update = await begin(order, "update")
        await until(lambda: order.service.received("charge"))
        await close(order, "return")
        assert (await order.state())["state"] == "unwinding"
        go.set()
        assert await outcome(order.handle) == "returned"
        with pytest.raises(WorkflowUpdateFailedError) as caught:
            await update.result()
    assert isinstance(caught.value.cause, CancelledError)
    assert [ref for ref, _ in order.service.received("refund")] == ["ch_7"]


async def test_failed_undo_keeps_the_workflow_open_until_a_decision(address):
    async with driving(address) as order:
        order.service.script = {"refund": [Http(422)]}
        await begin(order, "gather")
        await until_waiting(order.handle)
        await close(order, "fail")
        await order.case()
        await order.handle.cancel()  # the first outcome stands
        assert (await order.decide(Decision.retry()))["state"] == "compensated"
        assert await outcome(order.handle) == "sold out"
    assert order.service.names == "charge refund desk refund"


@pytest.mark.parametrize(
    ("policy", "status", "calls"),
    [
        (ParentClosePolicy.REQUEST_CANCEL, "CANCELED", "charge refund"),
        (ParentClosePolicy.TERMINATE, "TERMINATED", "charge"),
    ],
)
async def test_child_is_undone_only_if_its_parent_asks_it_to_cancel(address, policy, status, calls):
    async with driving(address) as order:
        child = order.client.get_workflow_handle(f"{order.id}/child")
        await order.start_workflow(Parent, policy.value)
        await until(lambda: SERVICES[child.id].log)
        await until_waiting(child)
        await order.handle.signal(Parent.fail)
        await asyncio.gather(outcome(order.handle), outcome(child))
        assert (await child.describe()).status.name == status
    assert SERVICES[child.id].names == calls
