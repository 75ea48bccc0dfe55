"""A tool can pause or redirect its framework, and the saga loses track of nothing that it wrote."""

# ruff: noqa: PLC0415

import asyncio

import pytest
from langchain.agents import create_agent
from mcp import MCPError, UrlElicitationRequiredError
from tests.messages import assert_message, raises_message
from tests.saga.frameworks.mcp_support import saga_client

from sagaproof.saga import ABSENT, Found, NotApplied, Retry, Runtime, SagaMisuse, Tool

pytestmark = pytest.mark.integration

PAY = ("p", "pay", {})
START = {"messages": [("user", "Go.")]}
THREAD = {"configurable": {"thread_id": "1"}}


def declare(shop, function, **options):
    options |= {"undo": lambda _: shop.log.append("undo"), "retry": Retry(wait_s=0)}
    shop.tools.append(Tool(function, name="pay", effect="compensable", **options))


def lookup_in(shop):
    return lambda _: Found() if shop.log else ABSENT


def ask(*_):
    from langgraph.types import interrupt

    if interrupt("Pay?") != "yes":
        raise NotApplied("a person said no")


class Graph:
    """A LangGraph agent that calls one tool. Each run is on a new runtime, as after a restart."""

    def __init__(self, shop, model):
        from langgraph.checkpoint.memory import MemorySaver

        self.shop, self.model, self.saver = shop, model, MemorySaver()
        self.now, self.options = 0, {}

    def run(self, answer=None):
        """Return the tool's result, or None if the graph has paused."""
        from langgraph.types import Command

        from sagaproof.saga.langgraph import tools

        runtime = self.shop.runtime(Runtime, clock=lambda: self.now, **self.options)
        self.saga = runtime.resume("order")
        agent = create_agent(self.model, tools(self.saga), checkpointer=self.saver)
        state = agent.invoke(Command(resume=answer) if answer else START, THREAD)
        runtime.close()
        return next((message.content for message in state["messages"] if message.type == "tool"), None)


@pytest.fixture
def graph(shop, scripted_chat_model):
    return Graph(shop, scripted_chat_model([[PAY]]))


@pytest.mark.parametrize("keyed", [True, False])
def test_a_graph_resumes_a_tool_that_wrote_before_it_paused(shop, graph, keyed):
    def pay(*, key):
        shop.log.append(key)
        ask()
        return "paid"

    declare(shop, pay, key=keyed, lookup=lookup_in(shop), errors=lambda _: pytest.fail("it is no error"))
    assert (graph.run(), shop.log) == (None, ["order/p"])
    assert (graph.run("yes"), shop.log) == ("ok: paid", ["order/p"] * 2)
    assert graph.saga.finish().status == "completed"


@pytest.mark.asyncio
@pytest.mark.parametrize("effect", ["read", "convergent", "irreversible"])
async def test_an_async_graph_pauses_twice(shop, graph, effect):
    from langgraph.types import Command, interrupt

    from sagaproof.saga.langgraph import tools

    async def pay():
        shop.log.append(interrupt("Who?") + interrupt("How much?"))

    shop.tools.append(Tool(pay, effect=effect))
    async with await shop.runtime().resume("order") as saga:
        agent = create_agent(graph.model, tools(saga), checkpointer=graph.saver)
        for given in (START, Command(resume="Ada"), Command(resume="5")):
            await agent.ainvoke(given, THREAD)
    assert (saga.ending.status, shop.log) == ("completed", ["Ada5"])


def test_a_refusal_after_a_graph_paused_is_definite(shop, graph):
    declare(shop, lambda: ask("pay"))
    graph.run()
    assert graph.run("no") == "failed, not applied: NotApplied: a person said no"
    assert (graph.saga.give_up().status, shop.log) == ("compensated", [])


@pytest.mark.parametrize(
    ("can_look", "end", "status", "log"),
    [
        (True, "give_up", "compensated", ["hold", "undo"]),
        (True, "finish", "escalated", ["hold"]),
        (False, "give_up", "escalated", ["hold"]),
        (False, "finish", "escalated", ["hold"]),
    ],
)
def test_a_graph_that_is_never_resumed_hides_no_write(shop, graph, can_look, end, status, log):
    declare(shop, lambda: ask(shop.log.append("hold")), lookup=lookup_in(shop) if can_look else None)
    graph.run()
    assert (getattr(graph.saga, end)().status, shop.log) == (status, log)
    graph.run("yes")  # too late
    assert shop.log == log


def test_a_crash_of_a_resumed_graph_is_not_taken_for_a_pause(shop, graph):
    class Crash(BaseException):
        pass

    def pay():
        ask()
        shop.log.append("pay")
        raise Crash

    declare(shop, pay)
    graph.run()
    with pytest.raises(Crash):
        graph.run("yes")
    assert shop.runtime(Runtime).resume("order").call("pay", {}, "p").outcome == "unknown"
    assert shop.log == ["pay"]


def test_a_graph_does_not_send_an_expired_key_again(shop, graph):
    declare(shop, lambda *, key: ask(shop.log.append(key)))
    graph.run()
    graph.now = 10**6
    assert_message(graph.run("yes"), "unknown:", "key")
    assert shop.log == ["order/p"]


@pytest.mark.parametrize("is_resumed", [True, False])
def test_a_graph_that_pauses_before_the_call_has_nothing_in_doubt(shop, graph, is_resumed):
    declare(shop, lambda *, key: shop.log.append(key), before=ask)
    assert graph.run() is None
    graph.now = 10**6
    if is_resumed:
        assert graph.run("yes") == "ok: null"
    assert graph.saga.give_up().status == "compensated"
    assert shop.log == (["order/p", "undo"] if is_resumed else [])


def test_a_graph_pauses_before_the_pivot(shop, graph):
    shop.tools.append(Tool(shop.mail, name="pay", effect="irreversible"))
    graph.options["before_pivot"] = ask
    assert (graph.run(), shop.log) == (None, [])
    assert (graph.run("yes"), shop.log) == ("ok: null", ["mail"])


@pytest.mark.parametrize("how", ["returned", "raised"])
def test_a_command_reaches_the_parent_graph(shop, graph, how):
    from langgraph.errors import ParentCommand
    from langgraph.graph import MessagesState, StateGraph
    from langgraph.types import Command

    from sagaproof.saga.langgraph import tools

    def pay(*, key):
        shop.log.append(key)
        command = Command(graph=Command.PARENT, goto="next")
        if how == "raised":
            raise ParentCommand(command)
        return command

    declare(shop, pay, lookup=lookup_in(shop) if how == "raised" else None)
    with shop.runtime(Runtime).start("order") as saga:
        parent = StateGraph(MessagesState).add_node("agent", create_agent(graph.model, tools(saga)))
        parent.add_node("next", lambda _: shop.log.append("next"))
        parent.set_entry_point("agent").compile().invoke(START)
    assert (saga.ending.status, shop.log) == ("completed", ["order/p", "next"])


@pytest.mark.parametrize(
    ("where", "answer", "log"),
    [
        ("tool", True, ["pay"]),
        ("before", True, ["pay"]),
        ("before", False, []),
        ("deferred", "done", ["pay"]),
    ],
)
def test_pydantic_ai_defers_a_call(shop, scripted_function_model, where, answer, log):
    from pydantic_ai import Agent, ApprovalRequired, CallDeferred, DeferredToolRequests, DeferredToolResults

    from sagaproof.saga.pydantic_ai import run_context, tools

    def approve(_args=None):
        if not run_context().tool_call_approved:
            raise ApprovalRequired

    def pay():
        if where == "tool":
            approve()
        shop.log.append("pay")
        if where == "deferred":
            raise CallDeferred

    declare(shop, pay, before=approve if where == "before" else None, lookup=lookup_in(shop))
    with shop.runtime(Runtime).start("order") as saga:
        agent = Agent(
            scripted_function_model([[PAY]]), tools=tools(saga), output_type=[str, DeferredToolRequests]
        )
        paused = asyncio.run(agent.run("Go."))
        assert isinstance(paused.output, DeferredToolRequests)
        results = DeferredToolResults(**{"calls" if where == "deferred" else "approvals": {"p": answer}})
        asyncio.run(agent.run(message_history=paused.all_messages(), deferred_tool_results=results))
    assert (saga.ending.status, shop.log) == ("completed", log)
    with raises_message(SagaMisuse, "run_context()"):
        run_context()


@pytest.mark.parametrize("agent", ["pydantic_ai"], indirect=True)
@pytest.mark.parametrize(
    ("after", "status", "log"),
    [
        ("nothing", "compensated", []),
        ("a write", "compensated", ["pay", "undo"]),
        ("a timeout", "escalated", []),
    ],
)
def test_model_retry_is_a_refusal_unless_there_is_evidence_of_a_write(agent, shop, after, status, log):
    from pydantic_ai import ModelRetry

    keys = []

    def pay(*, key):
        keys.append(key)
        if after == "a write":
            shop.log.append("pay")
        raise ModelRetry("Name a currency.") from (TimeoutError() if after == "a timeout" else None)

    declare(shop, pay, lookup=lookup_in(shop))
    runtime = shop.runtime(Runtime)
    assert asyncio.run(agent(runtime, [[PAY]])) == {"p": "Name a currency."}
    assert (runtime.resume("order").give_up().status, shop.log, keys) == (status, log, ["order/p"])


@pytest.mark.parametrize("agent", ["openai_agents"], indirect=True)
def test_a_tripwire_stops_the_run(agent, shop):
    from agents import InputGuardrailResult, InputGuardrailTripwireTriggered

    def pay(*, key):
        shop.log.append(key)
        raise InputGuardrailTripwireTriggered(InputGuardrailResult(None, None))

    declare(shop, pay, undo_by_key=True)
    runtime = shop.runtime(Runtime)
    with pytest.raises(InputGuardrailTripwireTriggered):
        asyncio.run(agent(runtime, [[PAY]]))
    assert (runtime.resume("order").give_up().status, shop.log) == ("compensated", ["order/p", "undo"])


@pytest.mark.asyncio
async def test_an_mcp_call_is_resumed_after_an_elicitation(shop):

    def pay(*, key):
        shop.log.append(key)
        if len(shop.log) == 1:
            raise UrlElicitationRequiredError([], "Sign in first.")

    declare(shop, pay)
    runtime = shop.runtime()
    async with saga_client(runtime, "order") as client:
        with pytest.raises(MCPError, match="Sign in first"):
            await client.call_tool("pay", {})
        await client.call_tool("pay", {})
        await client.call_tool("finish", {})
    assert shop.log == [shop.log[0]] * 2
    assert runtime.saga("order").ending.status == "completed"


def test_equal_calls_of_one_turn_of_a_graph_pause_separately(shop, scripted_chat_model):
    from langgraph.errors import GraphInterrupt

    from sagaproof.saga.langgraph import tools

    def pay(*, key):
        shop.log.append(key)
        raise GraphInterrupt

    declare(shop, pay)
    offered = tools(shop.runtime(Runtime).start("order"))[-2]
    state = [scripted_chat_model([[PAY, ("q", "pay", {})]]).invoke("Go.")]
    for call_id in "pq":
        with pytest.raises(GraphInterrupt):
            offered.func({}, call_id, state)
    assert shop.log == ["order/p", "order/q"]
