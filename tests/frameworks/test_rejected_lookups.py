"""The runtime looks a call up before it repeats it. If that is rejected, the agent has made no mistake."""

import pytest
from tests.bench.measured_agents import behind_runtime, set_up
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


@pytest.mark.parametrize("attempts", ["1", "all"])
def test_the_saga_may_ask_again_after_its_repeat_and_escalate_the_unknown_order(attempts):
    attributes = {"agent": agents.model_api(behind_runtime(chat_loop)), "set_up": staticmethod(set_up)}
    plan = Plan.parse(f"billing.issue_credit.1=503/all,billing.lookup.2=422/{attempts}")
    with type("Support", (AgentMachine,), attributes)._trials() as trials:
        trial = trials.of(Script("repeats a credit", CALLS), plan)
    assert (trial.history.claim, list(trial.violated)) == ("escalated", [])
