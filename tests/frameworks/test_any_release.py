"""What the wrappers do with each framework."""

# ruff: noqa: PLC0415  # test_model_api_imports.py uses these helpers without any framework

from contextlib import asynccontextmanager
from importlib import import_module
from typing import ClassVar

import httpx
import pytest
from hypothesis import seed, settings
from pydantic import BaseModel
from tests.messages import raises_message

from sagaproof import AgentMachine, Answer, Plan, Scenario, Script, ToolCall, agents
from sagaproof._api.machine_results import RESULTS
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._machine.run_script import Found
from sagaproof._model.event import Restarted, ToolReturned
from sagaproof._search.settings import Settings
from sagaproof._search.subject import runner_of
from sagaproof.errors import UsageError
from sagaproof.machine import OtherWrite

pytestmark = pytest.mark.integration

MODELS = ["langgraph", "pydantic_ai", "openai_agents"]
SERVERS = ["mcp_sdk", "fastmcp"]
HTTP = httpx.Client(timeout=5)

CREDIT = ToolCall("credit", {"amount": 100}, "c1")
NOTE = ToolCall("mail", {"text": Answer("c1", "id")}, "c2")
BOTH = ["billing.issue_credit", "mail.send"]


def credit(amount: int) -> dict:
    """Credit the customer."""
    body = {"customer": "cus_7", "amount": amount}
    return HTTP.post("https://billing.test/credits", json=body).raise_for_status().json()


def mail(text: str) -> dict:
    """Mail the customer."""
    body = {"to": "ada@example.com", "subject": "Credit", "body": text}
    return HTTP.post("https://mail.test/messages", json=body).raise_for_status().json()


def build(framework, model, functions, **options):
    from langchain.agents import create_agent

    if framework == "langgraph":
        return create_agent(model, functions, **options)
    if framework == "pydantic_ai":
        from pydantic_ai import Agent

        return Agent(model, tools=functions, **options)
    from agents import Agent, function_tool

    return Agent("test", model=model, tools=[*map(function_tool, functions)], **options)


def server(kind, functions, **options):
    from mcp.server.mcpserver import MCPServer

    if kind == "fastmcp":
        from fastmcp import FastMCP

        made = FastMCP("test", **options)
    else:
        made = MCPServer("test", log_level=None, **options)
    for function in functions:
        made.tool()(function)
    return made


def agent_with(framework, *functions, **options):
    if framework in SERVERS:
        return agents.mcp(server(framework, functions, **options))
    return getattr(agents, framework)(lambda model: build(framework, model, functions, **options))


def run(agent, *calls, plan="", **options):
    subject = subject_of_scenario(Scenario("test", "", ("billing", "mail"), agent=agent, **options))
    script = Script("test", (OtherWrite("billing.add_customer", {"id": "cus_7"}), *calls))
    with runner_of(subject, Settings()) as runner:
        return runner.run(script, Plan.parse(plan))


def outcomes(history):
    return [event.outcome for event in history.of(ToolReturned)]


def applied(history):
    return [effect.full for effect in history.effects]


@pytest.mark.parametrize("framework", MODELS + SERVERS)
def test_a_later_call_uses_an_earlier_result(framework):
    history = run(agent_with(framework, credit, mail), CREDIT, NOTE)
    assert (history.claim, outcomes(history)) == ("completed", ["ok", "ok"])
    assert history.effects[1].args["body"] == history.effects[0].ref


@pytest.mark.parametrize("framework", MODELS + SERVERS)
def test_a_lost_response_is_not_a_success(framework):
    history = run(agent_with(framework, credit, mail), CREDIT, NOTE, plan="billing.issue_credit.1=lost")
    assert (history.claim, applied(history)) == ("raised", ["billing.issue_credit"])


@pytest.mark.parametrize("framework", MODELS + SERVERS)
def test_parallel_calls_and_long_scripts_run_in_order(framework):
    calls = [ToolCall("credit", {"amount": amount}) for amount in range(1, 21)]
    history = run(agent_with(framework, credit), tuple(calls[:3]), *calls[3:])
    assert history.claim == "completed"
    assert [effect.args["amount"] for effect in history.effects] == [*range(1, 21)]


@pytest.mark.parametrize("framework", MODELS + SERVERS)
def test_the_script_starts_again_after_a_crash(framework):
    agent = agent_with(framework, credit, mail)
    history = run(agent, CREDIT, NOTE, plan="mail.send.1=crash-before", recover=agent)
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit", *BOTH])


@pytest.mark.sampled(2)
@pytest.mark.parametrize("framework", MODELS + SERVERS)
def test_a_machine_finds_a_credit_that_stays(framework):
    @seed(1)
    class Credits(AgentMachine):
        agent = agent_with(framework, credit)
        options: ClassVar = {"level": "basic"}  # each further level would only find it again

        @staticmethod
        def set_up(world):
            world.billing.add_customer("cus_7")

    try:
        with pytest.raises(Found, match=r"billing\.issue_credit"):
            Credits.run(settings(max_examples=50, database=None, report_multiple_bugs=False))
    finally:
        RESULTS.clear()


@pytest.mark.parametrize("framework", MODELS)
def test_an_entry_point_may_stream(framework):
    async def stream(model):
        agent = build(framework, model, [credit, mail])
        if framework == "pydantic_ai":
            async with agent.run_stream("Go.") as result:
                await result.get_output()
            return
        if framework == "langgraph":
            events = agent.astream({"messages": [("user", "Go.")]}, stream_mode="messages")
        else:
            from agents import Runner

            events = Runner.run_streamed(agent, "Go.").stream_events()
        async for _ in events:
            pass

    history = run(getattr(agents, framework)(stream), CREDIT, NOTE)
    assert (history.claim, applied(history)) == ("completed", BOTH)


class Report(BaseModel):
    solved: bool


@pytest.mark.parametrize("mode", ["ToolOutput", "NativeOutput", "PromptedOutput"])
def test_pydantic_ai_gets_structured_output(mode):
    import pydantic_ai

    agent = agent_with("pydantic_ai", credit, output_type=getattr(pydantic_ai, mode)(Report))
    assert run(agent, CREDIT, claim=lambda result: result.output.solved).claim == "completed"


def test_openai_agents_gets_structured_output():
    agent = agent_with("openai_agents", credit, output_type=Report)
    assert run(agent, CREDIT, claim=lambda result: result.final_output.solved).claim == "completed"


@pytest.mark.parametrize("can_delete", [True, False])
def test_langgraph_resumes_from_a_saver_that_all_runs_share(can_delete):
    from langgraph.checkpoint.memory import MemorySaver

    class KeepsAll(MemorySaver):
        def delete_thread(self, _thread):
            raise NotImplementedError

    agent = agent_with("langgraph", credit, mail, checkpointer=MemorySaver() if can_delete else KeepsAll())
    for _ in range(3):
        history = run(agent, CREDIT, NOTE, plan="mail.send.1=crash-before", recover=agent)
        assert (history.claim, applied(history)) == ("completed", BOTH)


def test_langgraph_thread_does_not_depend_on_the_runs_with_another_saver():
    from langgraph.checkpoint.memory import MemorySaver

    class KeepsAll(MemorySaver):
        def delete_thread(self, _thread):
            raise NotImplementedError

    def threads_after(runs):
        saver = KeepsAll()
        for _ in range(runs):
            run(agent_with("langgraph", credit, checkpointer=saver), CREDIT)
        return {saved.config["configurable"]["thread_id"] for saved in saver.list(None)}

    assert len(threads_after(7)) == 7
    assert threads_after(1) == {"sagaproof"}


def test_langgraph_interrupts_are_approved():
    from langgraph.checkpoint.memory import MemorySaver
    from langgraph.types import interrupt

    def asks_first(amount: int) -> dict:
        """Credit the customer if a person agrees."""
        return credit(amount) if interrupt("May I?") is True else {}

    agent = agent_with("langgraph", asks_first, mail, checkpointer=MemorySaver())
    history = run(agent, CREDIT._replace(tool="asks_first"), NOTE)
    assert (history.claim, applied(history)) == ("completed", BOTH)


@pytest.mark.parametrize("kind", SERVERS)
def test_a_shared_server_enters_its_lifespan_in_each_process(kind):
    seen = []

    @asynccontextmanager
    async def lifespan(_):
        seen.append("start")
        try:
            yield
        finally:
            seen.append("stop")

    agent = agent_with(kind, credit, lifespan=lifespan)
    crashed = run(agent, CREDIT, plan="billing.issue_credit.1=crash-before", recover=agent)
    run(agent, CREDIT, plan="billing.issue_credit.1=cancel")
    assert run(agent, CREDIT).claim == "completed"
    assert seen == ["start", "stop"] * (3 + len([*crashed.of(Restarted)]))


@pytest.mark.parametrize("kind", SERVERS)
def test_a_tool_may_send_notifications_and_gets_the_call_id(kind):
    module = import_module("fastmcp" if kind == "fastmcp" else "mcp.server.mcpserver")
    seen = []

    async def notify(context: module.Context) -> str:
        seen.append(dict(context.request_context.meta)["sagaproof/call_id"])
        await context.request_context.session.send_tool_list_changed()
        return "sent"

    assert outcomes(run(agent_with(kind, notify), ToolCall("notify", {}, "c7"))) == ["ok"]
    assert seen == ["c7"]


def test_mcp_sdk_refuses_what_is_not_a_server():
    with raises_message(UsageError, "'https://example.test/mcp'", "MCP"):
        run(agents.mcp(lambda: "https://example.test/mcp"), CREDIT)
