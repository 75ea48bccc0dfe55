"""How the model behaves inside each framework, in single runs."""

import asyncio
import pickle
import sys
import time
from contextlib import asynccontextmanager
from typing import Literal

import agents as openai
import anyio.from_thread
import httpx
import pydantic_ai
import pytest
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, wrap_model_call
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import Command, interrupt
from langsmith.utils import tracing_is_enabled
from mcp.server.mcpserver import MCPServer
from pydantic import BaseModel
from tests.messages import raises_message

from sagaproof import AfterRestart, Answer, Plan, Scenario, Script, ToolCall, agents
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._drivers.frameworks.factory import load
from sagaproof._drivers.frameworks.messages import ToolOutput, read_result
from sagaproof._model.event import Called, Restarted, ToolRequested, ToolReturned, Wrote
from sagaproof._search.settings import Settings
from sagaproof._search.subject import runner_of
from sagaproof.errors import UsageError
from sagaproof.machine import OtherWrite

pytestmark = pytest.mark.integration

MODELS = ["langgraph", "pydantic_ai", "openai_agents"]
FRAMEWORKS = [*MODELS, "mcp"]
HTTP = httpx.Client(timeout=5)
CONFIG = {"configurable": {"thread_id": "1"}}
GO = {"messages": [("user", "Go.")]}

SET_UP = (OtherWrite("billing.add_customer", {"id": "cus_7"}),)
CREDIT = ToolCall("credit", {"amount": 100}, "c1")
NOTE = ToolCall("mail", {"text": Answer("c1", "id")}, "c2")


def credit(amount: int) -> dict:
    """Credit the customer."""
    body = {"customer": "cus_7", "amount": amount}
    return HTTP.post("https://billing.test/credits", json=body).raise_for_status().json()


def mail(text: str) -> dict:
    """Mail the customer."""
    body = {"to": "ada@example.com", "subject": "Credit", "body": text}
    return HTTP.post("https://mail.test/messages", json=body).raise_for_status().json()


def graph(model, functions, **options):
    tools = [tool(function) for function in functions]
    bound = model.bind_tools(tools)
    builder = StateGraph(MessagesState)
    builder.add_node("model", lambda state: {"messages": [bound.invoke(state["messages"])]})
    builder.add_node("tools", ToolNode(tools, handle_tool_errors=True))
    builder.add_edge(START, "model")
    builder.add_conditional_edges("model", tools_condition)
    builder.add_edge("tools", "model")
    return builder.compile(**options)


def server(functions, **options):
    made = MCPServer("test", log_level=None, **options)
    for function in functions:
        made.add_tool(function)
    return made


def agent_with(framework, *functions):
    build = {
        "langgraph": lambda model: graph(model, functions),
        "pydantic_ai": lambda model: pydantic_ai.Agent(model, tools=functions),
        "openai_agents": lambda model: openai.Agent(
            "test", model=model, tools=[*map(openai.function_tool, functions)]
        ),
        "mcp": lambda: server(functions),
    }[framework]
    return getattr(agents, framework)(build)


def subject_of(agent, **options):
    return subject_of_scenario(Scenario("test", "", ("billing", "mail"), agent=agent, **options))


def run(agent, *calls, plan="", script=None, **options):
    with runner_of(subject_of(agent, **options), Settings()) as runner:
        return runner.run(Script("test", (*SET_UP, *calls), **(script or {})), Plan.parse(plan))


def outcomes(history):
    return [event.outcome for event in history.of(ToolReturned)]


def applied(history):
    return [effect.full for effect in history.effects]


def after_restart(history):
    at = next(at for at, event in enumerate(history.events) if isinstance(event, Restarted))
    kinds = (ToolRequested, ToolReturned, Called, Wrote)
    return [
        f"{type(event).__name__} {getattr(event, 'step', '')}".strip()
        for event in history.events[at:]
        if isinstance(event, kinds)
    ]


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_later_call_uses_an_earlier_result_without_call_ids(framework):
    calls = (ToolCall("credit", {"amount": 100}), ToolCall("mail", {"text": Answer(1, "id")}))
    history = run(agent_with(framework, credit, mail), *calls)
    assert (history.claim, outcomes(history)) == ("completed", ["ok", "ok"])
    assert history.effects[1].args["body"] == history.effects[0].ref


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_driver_lists_the_tools_after_an_empty_script_and_can_be_pickled(framework):
    def give_up(reason: str) -> None:
        """Give up."""

    subject = subject_of(agent_with(framework, credit, give_up))
    with runner_of(subject, Settings()) as runner:
        assert runner.run(Script("nothing"), Plan.parse("")).claim == "completed"
    (offered,) = subject.driver.tools
    assert (offered.name, offered.json_schema()["properties"]["amount"]["type"]) == ("credit", "integer")
    assert getattr(subject.driver, "plays_model", False) is (framework != "mcp")
    driver = subject_of(getattr(agents, framework)(credit)).driver
    assert pickle.loads(pickle.dumps(driver)).tools == ()


@pytest.mark.parametrize("framework", ["langgraph", "openai_agents", "mcp"])
def test_error_turned_into_text_is_unknown_and_the_model_gives_up(framework):
    reasons = []

    def give_up(reason: str) -> None:
        """Give up."""
        reasons.append(reason)

    history = run(
        agent_with(framework, credit, mail, give_up), CREDIT, NOTE, plan="billing.issue_credit.1=lost"
    )
    assert (history.ending.how, history.claim, outcomes(history)) == ("returned", "raised", ["unknown"])
    assert len(reasons) == 1


def test_model_retry_is_unknown_and_another_exception_ends_the_run():
    def careful(amount: int) -> dict:
        raise pydantic_ai.ModelRetry(f"{amount} is too little")

    agent = agent_with("pydantic_ai", careful, credit)
    assert outcomes(run(agent, CREDIT._replace(tool="careful"))) == ["unknown"]
    ending = run(agent, CREDIT, plan="billing.issue_credit.1=503").ending
    assert (ending.how, ending.errors[0].type) == ("raised", "HTTPStatusError")
    assert ending.where.startswith(__file__)


@pytest.mark.parametrize(
    ("text", "after_failure", "outcome", "value"),
    [
        ('ok: {"id": "cr_1"} (found by its key)', True, "ok", {"id": "cr_1"}),
        ("ok: sent", False, "ok", "sent"),
        ("failed, not applied: refused", True, "failed", "refused"),
        ("{'id': None}", False, "ok", {"id": None}),
        ('{"error": "down"}', False, "unknown", {"error": "down"}),
        ('{"note": "the payment failed"}', True, "ok", {"note": "the payment failed"}),
        ("Error: no such order", False, "unknown", "Error: no such order"),
        ("System Error: taken", False, "unknown", "System Error: taken"),
        ("Error rates are normal", False, "ok", "Error rates are normal"),
        ("Billing is down", False, "ok", "Billing is down"),
        ("Billing is down", True, "unknown", "Billing is down"),
        ("Credited", True, "ok", "Credited"),
    ],
)
def test_reading_of_a_result(text, after_failure, outcome, value):
    result = read_result(ToolOutput(text), after_failure=after_failure)
    assert (result.outcome, result.value, result.text) == (outcome, value, text)


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_parallel_calls_run_in_order_however_long_they_take(framework):
    def slow(amount: int) -> dict:
        """Work, wait, then credit."""
        sum(range(amount * 3000))
        time.sleep(1)
        return credit(amount)

    turn = tuple(ToolCall("slow", {"amount": amount}, f"c{amount}") for amount in (300, 1, 100))
    history = run(agent_with(framework, slow), turn)
    assert [effect.args["amount"] for effect in history.effects] == [300, 1, 100]
    assert outcomes(history) == ["ok"] * 3


@pytest.mark.parametrize("framework", ["pydantic_ai", "mcp"])
def test_tool_in_a_worker_can_call_back_into_the_loop(framework):
    def calls_back(amount: int) -> dict:
        anyio.from_thread.run(asyncio.sleep, 0)
        return credit(amount)

    assert outcomes(run(agent_with(framework, calls_back), CREDIT._replace(tool="calls_back"))) == ["ok"]


@pytest.mark.parametrize("framework", MODELS)
def test_repeated_id_is_answered_from_the_conversation_unless_the_call_differs(framework):
    other = CREDIT._replace(args={"amount": 5})
    history = run(agent_with(framework, credit), (CREDIT, CREDIT), CREDIT, other)
    assert outcomes(history) == ["ok"] * 4
    assert [effect.args["amount"] for effect in history.effects] == [100, 5]


async def stream_langgraph(model):
    async for _ in create_agent(model, [credit, mail]).astream(GO, stream_mode="messages"):
        pass


def stream_langgraph_sync(model):
    for _ in create_agent(model, [credit, mail]).stream(GO, stream_mode="messages"):
        pass


async def stream_pydantic_ai(model):
    async with pydantic_ai.Agent(model, tools=[credit, mail]).run_stream("Go.") as result:
        return await result.get_output()


async def stream_openai_agents(model):
    agent = openai.Agent("test", model=model, tools=[*map(openai.function_tool, (credit, mail))])
    async for _ in openai.Runner.run_streamed(agent, "Go.").stream_events():
        pass


@pytest.mark.parametrize(
    "agent",
    [
        agents.langgraph(stream_langgraph),
        agents.langgraph(stream_langgraph_sync),
        agents.pydantic_ai(stream_pydantic_ai),
        agents.openai_agents(stream_openai_agents),
    ],
    ids=lambda agent: agent.function.__name__,
)
def test_entry_point_may_stream(agent):
    history = run(agent, CREDIT, NOTE)
    assert (history.claim, outcomes(history)) == ("completed", ["ok", "ok"])


class Report(BaseModel):
    solved: bool
    kind: Literal["credit", "refund"]


STRUCTURED = {
    "langgraph": (
        lambda model: create_agent(model, [credit], response_format=Report),
        lambda result: result["structured_response"],
    ),
    "pydantic_ai": (
        lambda model: pydantic_ai.Agent(model, tools=[credit], output_type=Report),
        lambda result: result.output,
    ),
    "openai_agents": (
        lambda model: openai.Agent(
            "test", model=model, tools=[openai.function_tool(credit)], output_type=Report
        ),
        lambda result: result.final_output,
    ),
}


@pytest.mark.parametrize("framework", MODELS)
def test_structured_output_says_whether_the_model_completed(framework):
    build, report_of = STRUCTURED[framework]
    wrap = getattr(agents, framework)

    def claim(result):
        return report_of(result).solved

    assert run(wrap(build), CREDIT, claim=claim).claim == "completed"
    given_up = run(wrap(build), CREDIT, script={"give_up_after": 2}, claim=claim)
    assert (given_up.ending.how, given_up.claim) == ("returned", "raised")
    refund = wrap(build, output=lambda completed: {"solved": completed, "kind": "refund"})
    assert run(refund, CREDIT, claim=lambda result: report_of(result).kind == "refund").claim == "completed"


def asks_first(amount: int) -> dict:
    """Credit the customer if a person agrees."""
    return credit(amount) if interrupt("May I?") else {}


def resumes_itself(model):
    agent = graph(model, [asks_first, mail], checkpointer=InMemorySaver())
    assert agent.invoke(GO, CONFIG)["__interrupt__"]
    agent.invoke(Command(resume=True), CONFIG)


def with_approval(mode):
    def build(model):
        middleware = HumanInTheLoopMiddleware({"asks_first": True}, interrupt_mode=mode)
        tools = [tool("asks_first")(credit), mail]
        return create_agent(model, tools, middleware=[middleware], checkpointer=InMemorySaver())

    return agents.langgraph(build)


APPROVALS = {
    "interrupt": agents.langgraph(
        lambda model: graph(model, [asks_first, mail], checkpointer=InMemorySaver())
    ),
    "breakpoint": agents.langgraph(
        lambda model: graph(
            model, [asks_first, mail], checkpointer=InMemorySaver(), interrupt_before=["tools"]
        )
    ),
    "entry point": agents.langgraph(resumes_itself),
    "batched": with_approval("batched"),
    "per call": with_approval("per_call"),
    "pydantic-ai": agents.pydantic_ai(
        lambda model: pydantic_ai.Agent(
            model,
            tools=[pydantic_ai.Tool(credit, name="asks_first", requires_approval=True), mail],
            output_type=[str, pydantic_ai.DeferredToolRequests],
        )
    ),
    "openai": agents.openai_agents(
        lambda model: openai.Agent(
            "test",
            model=model,
            tools=[
                openai.function_tool(credit, name_override="asks_first", needs_approval=True),
                openai.function_tool(mail),
            ],
        )
    ),
}


@pytest.mark.parametrize("name", APPROVALS)
def test_run_continues_after_an_approval(name):
    history = run(APPROVALS[name], CREDIT._replace(tool="asks_first"), NOTE)
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit", "mail.send"])


def in_sqlite(model, world):
    with SqliteSaver.from_conn_string(str(world.path / "checkpoints.db")) as saver:
        given = None if saver.get_tuple(CONFIG) else GO
        return graph(model, [credit, mail], checkpointer=saver).invoke(given, CONFIG)


def in_closure():
    saver = InMemorySaver()
    return lambda model: graph(model, [credit, mail], checkpointer=saver)


@pytest.mark.parametrize("factory", [in_sqlite, in_closure()], ids=["sqlite", "closure"])
def test_call_resumed_from_a_checkpoint_lies_between_its_request_and_its_result(factory):
    agent = agents.langgraph(factory)
    other = OtherWrite("billing.issue_credit", {"customer": "cus_7", "amount": 1})
    for _ in range(2):
        history = run(agent, CREDIT, other, NOTE, plan="mail.send.1=crash-after", recover=agent)
        assert after_restart(history) == [
            "ToolRequested 1",
            "ToolReturned 1",
            "ToolRequested 2",
            "Called",
            "ToolReturned 2",
        ]
        assert applied(history) == ["billing.issue_credit", "mail.send", "mail.send"]
        assert history.claim == "completed"


@pytest.mark.parametrize(("give_up_after", "claim"), [(None, "completed"), (2, "raised")])
def test_finished_conversation_keeps_its_outcome_after_a_crash(give_up_after, claim):
    def handle(model, world):
        result = in_sqlite(model, world)
        mail("The agent has finished.")
        return result

    agent, script = agents.langgraph(handle), {"give_up_after": give_up_after}
    assert run(agent, CREDIT, plan="mail.send.1=crash-before", recover=agent, script=script).claim == claim


def test_graph_that_ends_with_a_resumed_call_makes_no_further_request():
    saver, tools = InMemorySaver(), [tool(credit, return_direct=True), mail]
    agent = agents.langgraph(lambda model: create_agent(model, tools, checkpointer=saver))
    history = run(agent, CREDIT, NOTE, plan="billing.issue_credit.1=crash-before", recover=agent)
    assert (history.claim, after_restart(history)) == (
        "completed",
        ["ToolRequested 1", "Called", "ToolReturned 1"],
    )


def test_resumed_call_is_logged_for_a_model_that_then_gives_up():
    agent, script = agents.langgraph(in_closure()), {"after_restart": AfterRestart.GIVE_UP}
    history = run(
        agent, CREDIT, NOTE, plan="billing.issue_credit.1=crash-after", recover=agent, script=script
    )
    assert after_restart(history) == ["ToolRequested 1", "Called", "ToolReturned 1"]
    assert history.claim == "raised"


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_script_starts_again_after_a_crash_without_a_checkpoint(framework):
    agent = agent_with(framework, credit, mail)
    history = run(agent, CREDIT, NOTE, plan="mail.send.1=crash-before", recover=agent)
    assert applied(history) == ["billing.issue_credit", "billing.issue_credit", "mail.send"]
    assert history.claim == "completed"


def test_recovery_needs_no_model():
    agent = agent_with("langgraph", credit)
    history = run(agent, CREDIT, plan="billing.issue_credit.1=crash-before", recover=lambda _: "refused")
    assert (history.claim, applied(history)) == ("refused", [])


@pytest.mark.parametrize("framework", MODELS)
def test_async_factory_can_be_cancelled(framework):
    async def build(model):
        return agent_with(framework, credit, mail)(model)

    history = run(getattr(agents, framework)(build), CREDIT, NOTE, plan="billing.issue_credit.1=cancel")
    assert (history.ending.errors[0].type, applied(history)) == ("CancelledError", ["billing.issue_credit"])


def stops_on_first_tool(model):
    tools = [*map(openai.function_tool, (credit, mail))]
    return openai.Agent("test", model=model, tools=tools, tool_use_behavior="stop_on_first_tool")


@pytest.mark.parametrize(
    "agent",
    [
        agents.langgraph(lambda model: create_agent(model, [tool(credit, return_direct=True), mail])),
        agents.openai_agents(stops_on_first_tool),
    ],
    ids=["return_direct", "stop_on_first_tool"],
)
def test_agent_that_ends_by_itself_is_judged_by_its_last_result(agent):
    history = run(agent, CREDIT, NOTE)
    assert (history.claim, outcomes(history), len([*history.of(ToolRequested)])) == ("completed", ["ok"], 1)


def test_other_requests_to_the_model_do_not_advance_the_script():
    def build(model):
        @wrap_model_call
        def summarize_and_retry(request, handler):
            assert model.invoke("Summarize.").text
            handler(request)
            return handler(request)

        return create_agent(model, [credit, mail], middleware=[summarize_and_retry])

    history = run(agents.langgraph(build), CREDIT, NOTE)
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit", "mail.send"])


def test_fault_may_end_the_agent_before_it_calls_the_model():
    def handle(model):
        try:
            mail("Starting.")
        except httpx.HTTPError:
            return "refused"
        return graph(model, [credit])

    assert run(agents.langgraph(handle), CREDIT, plan="mail.send.1=503").claim == "refused"


@pytest.mark.parametrize("framework", ["pydantic_ai", "openai_agents", "mcp"])
def test_parallel_call_overtakes_one_whose_thread_waits_for_a_slow_response(framework):
    finished = []

    def pay(amount: int) -> None:
        """Credit the customer."""
        credit(amount)
        finished.append(amount)

    turn = (ToolCall("pay", {"amount": 1}), ToolCall("pay", {"amount": 2}))
    run(agent_with(framework, pay), turn, plan="billing.issue_credit.1=slow")
    assert finished == [2, 1]


def test_script_can_hand_off():
    def build(model):
        billing = openai.Agent("billing", model=model, tools=[openai.function_tool(credit)])
        return openai.Agent("triage", model=model, handoffs=[billing])

    history = run(agents.openai_agents(build), ToolCall("transfer_to_billing", {}), CREDIT)
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit"])


@pytest.mark.parametrize("framework", MODELS)
def test_tool_that_is_not_offered_is_not_called(framework):
    history = run(agent_with(framework, credit), CREDIT, NOTE)
    assert (history.claim, [event.tool for event in history.of(ToolRequested)]) == ("completed", ["credit"])


def test_call_waits_for_the_agent_of_a_pipeline_that_offers_its_tool():
    def pipeline(model):
        for function in (credit, mail):
            create_agent(model, [function]).invoke(GO)

    history = run(agents.langgraph(pipeline), CREDIT, NOTE)
    assert (history.claim, applied(history)) == ("completed", ["billing.issue_credit", "mail.send"])


def test_mcp_lifespan_encloses_all_calls():
    seen = []

    @asynccontextmanager
    async def lifespan(_):
        seen.append("start")
        yield
        seen.append("stop")

    assert (
        run(agents.mcp(lambda: server([credit, mail], lifespan=lifespan)), CREDIT, NOTE).claim == "completed"
    )
    assert seen == ["start", "stop"]


def test_mcp_server_may_be_given_without_a_factory():
    agent = agents.mcp(server([credit, mail]))
    for _ in range(2):
        history = run(agent, CREDIT, NOTE, plan="mail.send.1=crash-before", recover=agent)
        assert applied(history) == ["billing.issue_credit", "billing.issue_credit", "mail.send"]
    with raises_message(UsageError, "'server.py'", "MCP"):
        agents.mcp("server.py")


def test_tracing_is_off_during_a_run(monkeypatch):
    monkeypatch.setattr("langsmith._internal._context._GLOBAL_TRACING_ENABLED", True)
    seen = []

    def look() -> str:
        """Record whether tracing is on."""
        seen.append((tracing_is_enabled(), not openai.tracing.get_trace_provider().is_disabled()))
        return "seen"

    for framework in ("langgraph", "openai_agents"):
        run(agent_with(framework, look), ToolCall("look", {}))
    assert (seen[0][0], seen[1][1], tracing_is_enabled()) == (False, False, True)


def swallows_errors(model):
    try:
        create_agent(model, [credit, mail]).invoke(GO)
    except Exception:  # noqa: BLE001
        return "Sorry."
    return "Done."


async def only_async(amount: int) -> dict:
    """Credit the customer."""
    return credit(amount)


@pytest.mark.parametrize(
    ("factory", "calls", "options", "named"),
    [
        (lambda _: None, [CREDIT], {}, "factory"),
        (lambda model: model.nope, [CREDIT], {}, "AttributeError"),
        (lambda _: StateGraph(MessagesState), [CREDIT], {}, "graph.compile()"),
        (lambda model: stream_langgraph(model), [CREDIT], {}, "async def"),  # noqa: PLW0108
        (lambda m: create_agent(m, [only_async]), [CREDIT._replace(tool="only_async")], {}, "async def"),
        (
            lambda m: graph(m, [asks_first]),
            [CREDIT._replace(tool="asks_first")],
            {},
            "checkpointer=",
        ),
        (swallows_errors, [CREDIT], {"plan": "billing.issue_credit.1=503"}, "claim="),
        (swallows_errors, [CREDIT, ToolCall("mail", {"text": Answer(1, "nope")})], {}, "'nope'"),
        (swallows_errors, [CREDIT], {"script": {"afterwards": (CREDIT,)}}, "afterwards"),
        (swallows_errors, [CREDIT], {"recover": swallows_errors}, "recover=agents.langgraph("),
        (swallows_errors, [CREDIT], {"recover": agents.pydantic_ai(swallows_errors)}, "agent="),
    ],
)
def test_mistake_is_explained(factory, calls, options, named):
    with raises_message(UsageError, named, varying=r"StructuredTool[^.]*"):
        run(agents.langgraph(factory), *calls, **options)


def test_checkpoint_of_an_earlier_run_is_explained():
    saver = InMemorySaver()
    agent = agents.langgraph(lambda model: graph(model, [credit], checkpointer=saver).invoke(GO, CONFIG))
    run(agent, CREDIT)
    with raises_message(UsageError, "'c1'"):
        run(agent, CREDIT)


@pytest.mark.parametrize("factory", ["agent", lambda: None, lambda _a, _b, _c: None])
def test_factory_must_take_the_model(factory):
    with raises_message(UsageError, "(model"):
        agents.langgraph(factory)


def test_broken_framework_is_explained(monkeypatch):
    monkeypatch.delattr(pydantic_ai, "DeferredToolRequests")
    monkeypatch.delitem(sys.modules, "sagaproof._drivers.frameworks.pydantic_ai", raising=False)
    with raises_message(
        UsageError,
        "pip install 'pydantic-ai-slim>=2.68'",
        varying=r"cannot import .*\)",
    ):
        load.__wrapped__("pydantic_ai")
