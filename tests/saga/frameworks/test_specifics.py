"""What only one of the frameworks has. They are imported late, because that takes seconds."""

# ruff: noqa: PLC0415

import asyncio
from contextlib import asynccontextmanager
from typing import Annotated, TypedDict

import pytest

from sagaproof.saga import JournalError, Runtime, SagaMisuse, Tool

pytestmark = pytest.mark.integration

CHARGE = ("c", "charge", {"amount": 5})
MAIL = ("m", "mail", {})
START = {"messages": [("user", "Go.")]}


def run_tool_node(saga, model, **options):
    """Run one turn in a graph that keeps its messages under a key of its own."""
    from langgraph.graph import StateGraph, add_messages
    from langgraph.prebuilt import ToolNode

    from sagaproof.saga.langgraph import tools

    class State(TypedDict):
        chat: Annotated[list, add_messages]

    graph = StateGraph(State).add_node("tools", ToolNode(tools(saga), messages_key="chat", **options))
    state = (
        graph.set_entry_point("tools")
        .compile()
        .invoke({"chat": [model.invoke("Go.")]}, {"max_concurrency": 1})
    )
    return state["chat"][1:]


@pytest.mark.parametrize("order", [1, -1])
def test_a_tool_node_knows_the_turn_even_if_it_runs_calls_one_by_one(shop, scripted_chat_model, order):
    model = scripted_chat_model([[MAIL, CHARGE][::order]])
    mail, charge = run_tool_node(shop.runtime(Runtime).start("order"), model)[::order]
    assert (mail.status, charge.status) == ("error", "success")
    assert "call it alone" in mail.content
    assert shop.log == ["charge 5"]


def test_handle_tool_errors_does_not_hide_a_journal_error(shop, scripted_chat_model):
    saga = shop.runtime(Runtime).start("order")
    shop.journal.is_broken = True
    with pytest.raises(JournalError, match="the disk is full"):
        run_tool_node(saga, scripted_chat_model([[CHARGE]]), handle_tool_errors=True)


def test_retry_middleware_does_not_hide_a_journal_error(shop, scripted_chat_model):
    from langchain.agents import create_agent
    from langchain.agents.middleware import ToolRetryMiddleware

    from sagaproof.saga.langgraph import tools

    saga = shop.runtime(Runtime).start("order")
    shop.journal.is_broken = True
    agent = create_agent(scripted_chat_model([[CHARGE]]), tools(saga), middleware=[ToolRetryMiddleware()])
    with pytest.raises(JournalError, match="the disk is full"):
        agent.invoke(START)


def test_an_async_saga_in_a_sync_graph_is_explained(shop, scripted_chat_model):
    with pytest.raises(SagaMisuse, match="Run the agent with await"):
        run_tool_node(shop.runtime().start("order"), scripted_chat_model([[CHARGE]]))


def test_a_langchain_tool_can_be_invoked_without_a_graph(shop):
    from sagaproof.saga.langgraph import tools

    look, charge, _, _ = tools(shop.runtime(Runtime).start("order"))
    call = {"type": "tool_call", "id": "c", "name": "charge", "args": {"amount": 5}}
    assert charge.invoke(call).content == 'ok: {"key":"order/c"}'
    assert look.invoke({}) == 'ok: {"stock":3}'
    assert list(charge.tool_call_schema["properties"]) == ["amount"]


def test_a_graph_that_resumes_from_its_checkpoint_repeats_no_effect(shop, scripted_chat_model):
    from langchain.agents import create_agent
    from langchain.agents.middleware import wrap_tool_call
    from langgraph.checkpoint.memory import InMemorySaver

    from sagaproof.saga.langgraph import tools

    @wrap_tool_call
    def lose_result(request, handler):
        handler(request)
        raise ConnectionError

    model, saver, thread = (
        scripted_chat_model([[CHARGE]]),
        InMemorySaver(),
        {"configurable": {"thread_id": "1"}},
    )
    first = shop.runtime(Runtime)
    agent = create_agent(model, tools(first.resume("order")), checkpointer=saver, middleware=[lose_result])
    with pytest.raises(ConnectionError):
        agent.invoke(START, thread)
    first.close()
    agent = create_agent(model, tools(shop.runtime(Runtime).resume("order")), checkpointer=saver)
    assert agent.invoke(None, thread)["messages"][-2].content == 'ok: {"key":"order/c"}'
    assert shop.log == ["charge 5"]


def test_openai_tools_are_strict_where_their_schema_allows_it(shop):
    from sagaproof.saga.openai_agents import tools

    def label(labels: dict[str, str]):
        return labels

    shop.tools.append(Tool(label, effect="read"))
    offered = {tool.name: tool for tool in tools(shop.runtime().start("order"))}
    assert [name for name, tool in offered.items() if not tool.strict_json_schema] == ["label"]
    assert offered["label"].params_json_schema == shop.tools[-1].json_schema()


@pytest.mark.asyncio
@pytest.mark.parametrize("agent", ["openai_agents"], indirect=True)
@pytest.mark.parametrize("arguments", ['{"amount": ', "[5]"])
async def test_arguments_that_are_not_an_object_are_refused(agent, shop, arguments):
    results = await agent(shop.runtime(), [[("c", "charge", arguments)]])
    assert results == {"c": "failed, not applied: charge was not called: its arguments are not a JSON object"}


def connect(*args, **options):
    from mcp import Client

    from sagaproof.saga.mcp import server

    return Client(server(*args, log_level=None, **options))


@pytest.mark.asyncio
async def test_mcp_requests_name_their_sagas(runtime, shop):
    one, two = {"sagaproof/saga": "one"}, {"sagaproof/saga": "two"}
    async with connect(runtime) as client:
        names = [tool.name for tool in (await client.list_tools()).tools]
        await client.call_tool("charge", {"amount": 1}, meta=one)
        await client.call_tool("charge", {"amount": 2}, meta=two)
        await client.call_tool("give_up", {"reason": "no"}, meta=one)
        await client.call_tool("finish", meta=two)
        late = await client.call_tool("charge", {"amount": 3}, meta=two)
    assert names == ["look", "charge", "mail", "give_up", "finish"]
    assert late.is_error
    assert shop.log == ["charge 1", "charge 2", "refund 1"]
    assert [runtime.saga(name).ending.status for name in ("one", "two")] == ["compensated", "completed"]


@pytest.mark.asyncio
async def test_a_function_can_name_the_saga_of_an_mcp_request(shop):
    async with connect(shop.runtime(), lambda context: context.request_context.meta["user"]) as client:
        result = await client.call_tool(
            "charge", {"amount": 1}, meta={"user": "ada", "sagaproof/call_id": "c"}
        )
    assert result.content[0].text == 'ok: {"key":"ada/c"}'


@pytest.mark.asyncio
@pytest.mark.parametrize(
    ("meta", "message"),
    [
        ({}, "names no saga"),
        ({"sagaproof/saga": 7}, "is 7, which is not a valid id"),
        ({"sagaproof/saga": "one", "sagaproof/call_id": []}, r"call_id'\] is \[\]"),
    ],
)
async def test_an_mcp_request_with_a_bad_id_is_a_protocol_error(shop, meta, message):
    from mcp import MCPError

    async with connect(shop.runtime()) as client:
        with pytest.raises(MCPError, match=message):
            await client.call_tool("charge", {"amount": 1}, meta=meta)
    assert shop.log == []


@pytest.mark.asyncio
async def test_mcp_calls_without_an_id_are_new_calls_after_a_restart(shop):
    for _ in range(2):
        runtime = shop.runtime()
        async with connect(runtime, "order") as client:
            await client.call_tool("charge", {"amount": 1})
            await client.call_tool("charge", {"amount": 2 + len(shop.log)})
        runtime.close()
    assert shop.log == ["charge 1", "charge 3", "charge 1", "charge 5"]


@pytest.mark.asyncio
async def test_finish_is_refused_next_to_a_write_and_while_a_call_waits(shop):
    runtime = shop.runtime(approval=True)
    async with connect(runtime, "order") as client:
        early, _ = await asyncio.gather(client.call_tool("finish"), client.call_tool("charge", {"amount": 1}))
        await client.call_tool("mail")
        waiting = await client.call_tool("finish")
    assert "call it alone" in early.content[0].text
    assert "needs approval" in waiting.content[0].text
    assert runtime.saga("order").ending is None


@pytest.mark.asyncio
async def test_an_mcp_server_recovers_inside_its_lifespan(shop):
    class Crash(BaseException):
        pass

    def crash():
        raise Crash

    @asynccontextmanager
    async def lifespan(_server):
        shop.hooks.clear()
        yield

    shop.hooks["refund"] = crash
    saga = shop.runtime(Runtime).start("order")
    saga.call("charge", {"amount": 5})
    shop.tools[1].undo_repeatable = True
    with pytest.raises(Crash):
        saga.give_up()
    async with connect(shop.runtime(), lifespan=lifespan):
        assert shop.log == ["charge 5", "refund 5"]


@pytest.mark.asyncio
async def test_an_mcp_server_keeps_its_ordinary_tools(shop):
    from mcp import Client

    from sagaproof.saga.mcp import server

    served = server(shop.runtime(), log_level=None)
    served.add_tool(lambda: "pong", name="ping")
    async with Client(served) as client:
        assert (await client.list_tools()).tools[-1].name == "ping"
        assert (await client.call_tool("ping")).content[0].text == "pong"
