"""An agent whose store outlives a run starts a new conversation in each, as it does in production."""

from uuid import uuid4

import httpx
import pytest
from langchain.agents import create_agent
from langchain_core.runnables import RunnableConfig
from langchain_openai import ChatOpenAI
from langgraph.checkpoint.memory import InMemorySaver
from tests.frameworks.test_discovery import add_rows, machine_of, result_of
from tests.messages import raises_message

from sagaproof import Script, ToolCall, agents
from sagaproof.errors import UsageError


def machine_with(thread_id, key=lambda _thread: str(uuid4()), **body):
    def credit(config: RunnableConfig) -> str:
        """Issue a credit."""
        headers = {"Idempotency-Key": key(config["configurable"]["thread_id"])}
        credit = {"customer": "cus_7", "amount": 100}
        return httpx.post("https://billing.test/credits", json=credit, headers=headers).text

    graph = create_agent(ChatOpenAI(model="gpt", api_key="made-up"), [credit], checkpointer=InMemorySaver())

    def entry(prompt):
        graph.invoke({"messages": prompt}, {"configurable": {"thread_id": str(thread_id())}})

    return machine_of(agents.model_api(entry), set_up=staticmethod(add_rows), **body)


def test_random_thread_id_starts_a_new_conversation_and_tools_keep_their_seed():
    count = result_of(machine_with(uuid4))["write_tools"]["credit"]
    assert count["effects"] == count["calls"] > 0


def test_problem_replays_again_and_again():
    machine = machine_with(uuid4, accept={})
    for _ in range(2):
        with pytest.raises(AssertionError, match="no-rollback"):
            machine.replay(Script("gives up", (ToolCall("credit", {}, "c1"),), give_up_after=1))


@pytest.mark.parametrize("plan", ["", "billing.issue_credit.1=lost"])
@pytest.mark.parametrize("tools", [("refund",), ("credit", "refund")], ids=" ".join)
@pytest.mark.parametrize("gives_up", [False, True])
def test_a_kept_test_fails_if_the_model_is_no_longer_offered_its_tool(plan, tools, gives_up):
    calls = tuple(ToolCall(name, {}, name) for name in tools)
    script = Script("found", calls, give_up_after=len(calls) if gives_up else None)
    with pytest.raises(AssertionError, match="no longer has the tool 'refund'"):
        machine_with(uuid4).replay(script, plan, level="basic")


def test_fixed_thread_id_is_explained():
    with raises_message(UsageError, "uuid4"):
        result_of(machine_with(lambda: "always"))


def test_thread_id_in_a_request_is_explained():
    with raises_message(UsageError, "billing.issue_credit"):
        result_of(machine_with(uuid4, key=str))
