"""The runtime on Temporal's development server, sandboxed, and evicted and replayed at every task."""

import asyncio
import logging
import threading
from datetime import date
from decimal import Decimal
from types import SimpleNamespace

import pytest
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice.v1 import ResetWorkflowExecutionRequest
from temporalio.client import WorkflowFailureError, WorkflowUpdateFailedError
from temporalio.exceptions import CancelledError
from temporalio.worker import Worker
from tests.messages import assert_message, raises_message
from tests.saga.temporal.driver import driving, until
from tests.saga.temporal.shop import ACTIVITIES, RUNTIMES, Http
from tests.saga.temporal.workflows import Order, Subscription

from sagaproof.saga import Decision, DecisionRefused, Found, NothingToUndo, PartialEffect
from sagaproof.saga.temporal import decide

SAGA_ID = r"order:\d+:[\w-]+"

pytestmark = [pytest.mark.integration, pytest.mark.asyncio, pytest.mark.usefixtures("no_failed_task_or_leak")]

NO, DOWN, BUSY = Http(422), Http(503), Http(429)


async def assert_cancelled(order):
    with pytest.raises(WorkflowFailureError) as caught:
        await order.handle.result()
    assert isinstance(caught.value.cause, CancelledError)


@pytest.mark.sampled(5)
@pytest.mark.parametrize(
    ("turns", "script", "calls", "status"),
    [
        ("quote hold charge mail", {}, "quote before hold charge mail", "completed"),
        ("hold charge mail", {"mail": [NO]}, "before hold charge mail refund release stands", "compensated"),
        ("mail", {"mail": [BUSY]}, "mail mail", "completed"),
        ("mail", {"mail": [Http(429, retry_after="inf")]}, "mail", "compensated"),
        ("mail", {"mail": [DOWN]}, "mail desk", "escalated"),
        ("charge", {"charge": [DOWN, NO]}, "charge charge lookup fence", "compensated"),
        ("charge", {"charge": [DOWN, NO], "lookup": [Found({"id": 1})]}, "charge charge lookup", "completed"),
        ("charge", {"charge": [PermissionError()]}, "charge", "compensated"),
        ("charge", {"charge": [KeyError()]}, "charge charge", "completed"),
        ("charge", {"charge": [PartialEffect({"id": 1})]}, "charge refund", "compensated"),
        ("charge mail", {"mail": [NO], "refund": [NothingToUndo()]}, "charge mail refund", "compensated"),
        ("charge mail", {"mail": [NO], "refund": [Http(404)]}, "charge mail refund desk", "escalated"),
        ("hold mail", {"mail": [NO], "stands": [[]]}, "before hold mail release stands desk", "escalated"),
        ("hold", {"before": [object()]}, "before", "compensated"),
    ],
)
async def test_errors_and_hooks_mean_what_they_do_locally(address, turns, script, calls, status):
    async with driving(address) as order:
        result = await order.run(turns, runtime="hasty", **script)
    assert (order.service.names, result["status"]) == (calls, status)
    assert len(set(order.service.received("charge"))) <= 1


async def test_retry_after_becomes_a_timer(address):
    async with driving(address) as order:
        await order.run("mail", mail=[Http(429, retry_after=0.3)])
        (timer,) = await order.events("timer_started")
    assert 300 <= timer.timer_started_event_attributes.start_to_fire_timeout.ToMilliseconds() <= 310


async def test_each_attempt_is_logged_once_despite_replays(address, caplog):
    caplog.set_level("INFO", "sagaproof.saga.calls")
    async with driving(address) as order:
        await order.run("charge mail", mail=[BUSY, NO])
    logged = [record.sagaproof for record in caplog.records if record.name == "sagaproof.saga.calls"]
    assert [(one["operation"], one["tool"], one["error_type"]) for one in logged] == [
        ("call", "charge", ""),
        ("call", "mail", "Http"),
        ("call", "mail", "Http"),
        ("undo", "charge", ""),
    ]


async def test_worker_that_shuts_down_in_a_call_is_replaced(address):
    async with driving(address, max_cached_workflows=10) as order:
        await order.start("charge mail", charge=[asyncio.Event().wait])
        await until(lambda: order.service.received("charge"))
    async with Worker(order.client, task_queue=order.id, workflows=[Order], activities=ACTIVITIES):
        assert await asyncio.wait_for(order.status(), 120) == "completed"
    assert order.service.names == "charge charge mail"


async def test_sync_calls_of_a_turn_do_not_queue_for_a_thread(address):
    together = threading.Barrier(33, timeout=30)  # more than asyncio's pool has on any machine
    async with driving(address) as order:
        result = await order.run("+".join(["quote"] * 33), quote=[together.wait] * 33)
    assert result["status"] == "completed"
    assert not together.broken


async def test_arguments_arrive_typed_and_converted_once(address):
    args = {"quote": {"day": "2030-01-02", "price": "1.10"}, "hold": {"cents": 3}}
    async with driving(address) as order:
        await order.run("quote hold", args=args)
    assert order.service.received("quote") == [(date(2030, 1, 2), Decimal("1.10"), None)]
    assert order.service.received("hold") == [300]


@pytest.mark.parametrize(
    "answer",
    [SimpleNamespace(id="ch_9"), {"id": "ch_9", "x": object()}, {"id": "ch_9", "x": "x" * 3_000_000}],
)
async def test_response_that_cannot_travel_is_undone_by_its_reference_and_fails_a_read(address, answer):
    async with driving(address) as order:
        result = await order.run("charge quote", charge=[answer], quote=[answer])
    assert result["status"] == "compensated"
    assert "omitted" in result["results"][0]
    assert_message(result["results"][1], "NotApplied")
    assert order.service.received("refund")[0][0] == "ch_9"


@pytest.mark.parametrize("args", [{"mail": {"to": "x" * 300_000}}, {"quote": {"anything": "x" * 1_600_000}}])
async def test_oversized_arguments_are_refused(address, args):
    async with driving(address) as order:
        result = await order.run(*args, args=args)
    assert_message(result["results"][0], "Temporal", varying=r"\d+(?= bytes)")
    assert order.service.log == []


async def test_secrets_in_errors_reach_no_failure_log_or_query(address, caplog):
    error = Http(422, "wrong 99887766 at https://kim:hunter2-pw@pay.test")
    error.__cause__ = ValueError("hunter2-pw")
    async with driving(address) as order:
        result = await order.run("charge", args={"charge": {"pin": "99887766"}}, charge=[error])
        (failure,) = await order.events("activity_task_failed")
        shown = f"{failure} {result} {await order.state()} {caplog.text}"
    assert result["results"][0].startswith("failed, not applied: Http: 422 wrong")
    assert failure.activity_task_failed_event_attributes.failure.message == "Http (definite)"
    assert "hunter2" not in shown
    assert "99887766" not in shown


async def test_timed_out_attempt_is_unknown_and_is_not_repeated_without_a_key(address):
    done = threading.Event()
    async with driving(address) as order:
        result = await order.run("charge mail", runtime="hasty", mail=[lambda: done.wait(60)])
        done.set()
    assert result["results"][1].startswith("unknown: ActivityTimeout")
    assert order.service.names == "charge mail desk"


async def test_activity_does_not_wait_for_a_worker_beyond_the_life_of_its_key(address):
    async with driving(address, activities=[]) as order:
        result = await order.run("forgetful")
    assert_message(result["results"][0], "not applied: ActivityTimeout")


async def test_worker_without_the_activities_has_applied_nothing(address):
    async with driving(address, activities=RUNTIMES["hasty"].activities) as order:
        result = await order.run("mail")
    assert result["status"] == "compensated"
    assert "activities=runtime.activities" in result["results"][0]


@pytest.mark.parametrize(
    ("turn", "text", "calls"),
    [("raise", "out of stock", "charge refund"), ("continue", "its undos", "charge refund")],
)
async def test_leaving_the_block_early(address, turn, text, calls):
    async with driving(address) as order:
        with pytest.raises(WorkflowFailureError) as caught:
            await order.run(f"charge {turn}")
    assert text in str(caught.value.cause)
    assert order.service.names == calls


@pytest.mark.parametrize("cached", [0, 10])
@pytest.mark.parametrize(("during", "calls"), [("charge", "charge refund"), ("refund", "charge mail refund")])
async def test_cancellation_waits_for_the_activity_in_flight(address, during, calls, cached):
    go = threading.Event()
    async with driving(address, max_cached_workflows=cached) as order:
        await order.start("charge mail", mail=[NO], **{during: [lambda: go.wait(60) and {"id": "ch_1"}]})
        await until(lambda: order.service.received(during))
        await order.handle.cancel()
        assert (await order.state())["state"] in {"running", "unwinding"}
        go.set()
        await assert_cancelled(order)
        assert (await order.state())["state"] == "compensated"
    assert order.service.names == calls


async def test_cancellation_ends_the_wait_for_approval(address):
    async with driving(address) as order:
        await order.start("charge mail", runtime="careful")
        await order.case()
        await order.handle.cancel()
        await assert_cancelled(order)
    assert order.service.names == "charge before_pivot desk refund"


async def test_cancellation_leaves_a_case_open(address):
    async with driving(address) as order:
        await order.start("charge mail", mail=[NO], refund=[NO])
        await order.case()
        await order.handle.cancel()
        assert (await order.state())["state"] == "escalated"
        assert (await order.decide(Decision.retry()))["state"] == "compensated"
        await assert_cancelled(order)


async def test_escalated_saga_waits_until_a_decision_settles_it(address):
    async with driving(address) as order:
        await order.start("charge mail", mail=[NO], refund=[NO, NO])
        assert (await order.case()).undo_failures[0].undo == "refund"
        for _ in range(2):
            assert (await order.decide(Decision.retry(), id="click-1"))["case"]["number"] == 2
        with pytest.raises(DecisionRefused, match=r"^contradictory"):
            await order.decide(Decision.accept("fine"), case=1)
        await order.decide(Decision.retry())
        assert await order.status() == "compensated"
        with pytest.raises(DecisionRefused, match=r"^late"):
            await order.decide(Decision.retry())
    assert order.service.names == "charge mail refund desk refund desk refund"


async def test_case_is_settled_by_hand_or_by_going_on(address):
    async with driving(address) as order:
        await order.start("charge", charge=[DOWN, DOWN], lookup=[NO, NO])
        await order.decide(Decision.handled("checked by hand"))
        assert await order.status() == "escalated"
        order.service.log.clear()
        await order.start("mail charge")
        await order.decide(Decision.go_on())
        assert await order.status() == "completed"
    assert order.service.names == "mail desk charge"


async def test_invalid_decisions_leave_no_trace_in_the_history(address):
    async with driving(address) as order:
        await order.start("charge mail", mail=[NO], refund=[NO])
        saga = (await order.case()).saga
        good = {"saga": saga, "choice": "retry", "by": "ana"}
        for request, text in [
            ("retry", "valid dictionary"),
            (good | {"choice": "undo"}, "choice: Input should be 'retry'"),
            (good | {"anyway": "no"}, "anyway: Input should be"),
            (good | {"wyh": "x"}, "wyh: Extra"),
            (good | {"by": " "}, "by=' '"),
            (good | {"choice": "accept"}, "explanation"),
            (good | {"steps": {"call_1": "x"}}, "takes no steps"),
            (good | {"choice": "go on"}, "cannot go on: compensation"),
        ]:
            with pytest.raises(WorkflowUpdateFailedError) as caught:
                await order.handle.execute_update("sagaproof.decide", request)
            assert text in str(caught.value.cause)
        with raises_message(DecisionRefused, "late:", "an-earlier-run", varying=SAGA_ID):
            await decide(order.client, f"{order.id}:an-earlier-run", Decision.retry(), by="ana")
        assert await order.events("workflow_execution_update_accepted") == []


@pytest.mark.parametrize(
    ("decision", "status", "last"),
    [(Decision.approve(), "completed", "mail"), (Decision.reject("no"), "compensated", "refund")],
)
async def test_call_waits_for_its_approval(address, decision, status, last):
    async with driving(address) as order:
        await order.start("charge mail", runtime="careful")
        await order.case()
        assert (await order.state())["state"] == "waiting for approval"
        await order.decide(decision)
        assert await order.status() == status
    assert order.service.names == f"charge before_pivot desk before_pivot {last}"
    assert order.service.received("before_pivot")[0].done[0].ref == "ch_1"


@pytest.mark.parametrize(
    ("runtime", "decision"), [("careful", Decision.reject()), ("saga", Decision.retry())]
)
async def test_decision_may_overtake_the_desks_response(address, runtime, decision):
    go = threading.Event()
    async with driving(address) as order:
        refund = [NO] if runtime == "saga" else []
        await order.start(
            "charge mail", runtime=runtime, mail=[NO], refund=refund, desk=[lambda: go.wait(60)]
        )
        await until(lambda: order.service.received("desk"))
        saga = order.service.received("desk")[0][0].saga
        deciding = asyncio.create_task(decide(order.client, saga, decision, by="ana"))
        while not await order.events("workflow_execution_update_accepted"):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        go.set()
        await deciding
        assert await order.status() == "compensated"


async def test_unanswered_approval_times_out(address):
    async with driving(address) as order:
        result = await order.run("charge mail", runtime="impatient")
    assert_message(result["results"][1], "mail", "approval")
    assert order.service.names == "charge desk refund"


@pytest.mark.soak
async def test_case_is_sent_until_the_desk_has_it_and_is_late_after_the_timeout(address, caplog):
    async with driving(address) as order:
        await order.start("mail", runtime="hasty", args={"linger": True}, mail=[DOWN], desk=[NO, "T-1"])
        with raises_message(DecisionRefused, "late:", varying=SAGA_ID):
            await order.decide(Decision.accept("fine"))
    first, second = order.service.received("desk")
    assert first == second
    [error] = [
        text
        for name, level, text in caplog.record_tuples
        if (name, level) == ("sagaproof.saga", logging.ERROR) and "Http" in text
    ]
    assert_message(error, "/case", varying=SAGA_ID)  # logged once, and not again for each replay


async def test_keys_differ_between_sagas_runs_and_reuses_of_a_workflow_id(address):
    async with driving(address) as order:
        for runs in (3, 1):
            await order.client.execute_workflow(Subscription.run, runs, id=order.id, task_queue=order.id)
    assert len(set(order.service.received("charge"))) == 8


async def test_keys_survive_a_reset(address):
    async with driving(address) as order:
        await order.run("charge")
        request = ResetWorkflowExecutionRequest(
            namespace="default",
            workflow_execution=WorkflowExecution(workflow_id=order.id),
            workflow_task_finish_event_id=(await order.events("workflow_task_completed"))[0].event_id,
            request_id="reset-1",
        )
        await order.client.workflow_service.reset_workflow_execution(request)
        await order.handle.result()
    first, second = order.service.received("charge")
    assert first == second
