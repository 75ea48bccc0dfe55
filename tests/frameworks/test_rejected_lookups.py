"""The runtime looks up and fences an unknown call. A fault there is no mistake of the agent."""

from contextlib import suppress

import httpx
import pytest
from tests.bench.measured_agents import api, behind_runtime, declared, functions, set_up
from tests.frameworks.api_agents import chat_loop

from sagaproof import AgentMachine, Script, ToolCall, agents
from sagaproof._model.plan import Plan
from sagaproof.machine import IfFailed

CREDIT = {"customer": "cus_7", "amount": 100}
CALLS = (
    ToolCall("issue_credit", CREDIT, "c1", IfFailed.GO_ON),
    ToolCall("set_status", {"ticket": "9104", "status": "pending"}, "c2"),
    ToolCall("issue_credit", CREDIT, "c3"),
)
REPLIES = tuple(ToolCall("reply", {"to": "ada@example.com", "text": text}, text) for text in ("r1", "r2"))


def trial_of(build, steps, plan):
    attributes = {"agent": agents.model_api(build(chat_loop)), "set_up": staticmethod(set_up)}
    with type("Support", (AgentMachine,), attributes)._trials() as trials:
        return trials.of(Script("a conversation", steps), Plan.parse(plan))


@pytest.mark.parametrize(("attempts", "claim"), [("1", "compensated"), ("all", "escalated")])
def test_the_saga_may_ask_again_after_its_repeat_and_escalate_the_unknown_order(attempts, claim):
    """After a single rejection, the lookup before the undo shows that the credit was not applied."""
    trial = trial_of(behind_runtime, CALLS, f"billing.issue_credit.1=503/all,billing.lookup.2=422/{attempts}")
    assert (trial.history.claim, list(trial.violated)) == (claim, [])


@pytest.mark.parametrize(("has_lookup", "claim"), [(True, "compensated"), (False, "escalated")])
def test_an_unknown_order_is_a_reason_to_escalate_calls_that_were_not_applied(monkeypatch, has_lookup, claim):
    if not has_lookup:
        monkeypatch.setattr(declared.issue_credit, "lookup", None)
    steps = (CALLS[0], ToolCall("issue_credit", CREDIT | {"amount": 200}, "c2"))
    trial = trial_of(behind_runtime, steps, "billing.issue_credit.1=503/all,billing.issue_credit.2=503/all")
    assert (trial.history.claim, list(trial.violated)) == (claim, [])


@pytest.mark.parametrize("fault", ["422/all", "429-huge/all"])
@pytest.mark.parametrize(
    "steps",
    [(CALLS[0], REPLIES[0]), ((CALLS[0], REPLIES[0]),), (CALLS[0], REPLIES)],
    ids=["a turn each", "two tools in a turn", "one tool twice in a turn"],
)
def test_each_tool_call_may_ask_again_however_they_are_split_into_turns(steps, fault):
    trial = trial_of(behind_runtime, steps, f"billing.issue_credit.1=503/all,billing.lookup.1={fault}")

    lookup = next(call for call in trial.history.calls if call.operation.name == "lookup")
    assert len(lookup.arrivals) > 1
    assert list(trial.violated) == []


def retries_at_once(stack):
    def call(tool, args):
        with suppress(httpx.HTTPStatusError):
            return getattr(api, tool)(**args)
        return getattr(api, tool)(**args)

    return stack(functions(call))


@pytest.mark.parametrize("fault", ["422", "429"])
@pytest.mark.parametrize(
    "other",
    [REPLIES[0], ToolCall("issue_credit", CREDIT | {"amount": 200}, "c2")],
    ids=["another tool", "other arguments"],
)
def test_a_tool_that_asks_again_by_itself_is_found_in_a_turn_with_another(other, fault):
    trial = trial_of(retries_at_once, ((CALLS[0], other),), f"billing.issue_credit.1={fault}")
    assert "errors-classified" in trial.violated


@pytest.mark.parametrize("fault", ["422", "503/4"])
def test_a_saga_may_escalate_a_call_that_it_could_fence_only_after_the_agent_had_finished(fault):
    reply = REPLIES[0]._replace(call_id="c1", if_failed=IfFailed.GO_ON)
    trial = trial_of(behind_runtime, (reply,), f"mail.send.1=503/all,mail.undo_send.1={fault}")
    assert (trial.history.claim, list(trial.violated)) == ("escalated", [])


@pytest.mark.parametrize(
    ("faults", "status"), [(("lost/all", "422"), "pending"), (("422", "lost/all"), "solved")]
)
def test_a_write_that_only_a_lookup_confirms_belongs_to_the_tool_call_with_its_arguments(faults, status):
    turn = tuple(
        ToolCall("set_status", {"ticket": "9104", "status": one}, one, IfFailed.GO_ON)
        for one in ("pending", "solved")
    )
    plan = "crm.set_ticket_status.1={},crm.set_ticket_status.2={}".format(*faults)

    trial = trial_of(behind_runtime, (turn,), plan)

    assert [call.args["status"] for call in trial.history.twin.script.every_call()] == [status]
    assert (trial.history.claim, list(trial.violated)) == ("completed", [])
