"""What only one of the frameworks has. They are imported late, because that takes seconds."""

# ruff: noqa: PLC0415

import asyncio
from contextlib import asynccontextmanager
from typing import Annotated, TypedDict

import pytest
from mcp import MCPError
from tests.messages import assert_message, raises_message
from tests.saga.frameworks.mcp_support import saga_client, text_of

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
    assert_message(mail.content, "mail", "irreversible")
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
    with raises_message(SagaMisuse, "'charge'", "await"):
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
    assert list(results) == ["c"]
    assert_message(results["c"], "failed, not applied", "charge", "JSON")


@pytest.mark.asyncio
async def test_mcp_requests_name_their_sagas(runtime, shop):
    one, two = {"sagaproof/saga": "one"}, {"sagaproof/saga": "two"}
    async with saga_client(runtime) as client:
        names = [tool["name"] for tool in await client.list_tools()]
        await client.call_tool("charge", {"amount": 1}, meta=one)
        await client.call_tool("charge", {"amount": 2}, meta=two)
        await client.call_tool("give_up", {"reason": "no"}, meta=one)
        await client.call_tool("finish", {}, meta=two)
        late = await client.call_tool("charge", {"amount": 3}, meta=two)
    assert names == ["look", "charge", "mail", "give_up", "finish"]
    assert late["isError"]
    assert shop.log == ["charge 1", "charge 2", "refund 1"]
    assert [runtime.saga(name).ending.status for name in ("one", "two")] == ["compensated", "completed"]


@pytest.mark.asyncio
async def test_a_function_can_name_the_saga_of_an_mcp_request(shop):
    async with saga_client(
        shop.runtime(), lambda context: dict(context.request_context.meta)["user"]
    ) as client:
        result = await client.call_tool(
            "charge", {"amount": 1}, meta={"user": "ada", "sagaproof/call_id": "c"}
        )
    assert text_of(result) == 'ok: {"key":"ada/c"}'


@pytest.mark.asyncio
@pytest.mark.parametrize(
    ("meta", "named"),
    [
        ({}, ["saga="]),
        ({"sagaproof/saga": 7}, ["7"]),
        ({"sagaproof/saga": "one", "sagaproof/call_id": []}, ["call_id", "[]"]),
    ],
)
async def test_an_mcp_request_with_a_bad_id_is_a_protocol_error(shop, meta, named):
    async with saga_client(shop.runtime()) as client:
        with raises_message(MCPError, *named):
            await client.call_tool("charge", {"amount": 1}, meta=meta)
    assert shop.log == []


@pytest.mark.asyncio
async def test_mcp_calls_without_an_id_are_new_calls_after_a_restart(shop):
    for _ in range(2):
        runtime = shop.runtime()
        async with saga_client(runtime, "order") as client:
            await client.call_tool("charge", {"amount": 1})
            await client.call_tool("charge", {"amount": 2 + len(shop.log)})
        runtime.close()
    assert shop.log == ["charge 1", "charge 3", "charge 1", "charge 5"]


@pytest.mark.asyncio
async def test_mcp_finish_is_refused_next_to_a_write_and_while_a_call_waits(shop):
    runtime = shop.runtime(approval=True)
    async with saga_client(runtime, "order") as client:
        early, _ = await asyncio.gather(
            client.call_tool("finish", {}), client.call_tool("charge", {"amount": 1})
        )
        await client.call_tool("mail", {})
        waiting = await client.call_tool("finish", {})
    assert_message(text_of(early), "finish")
    assert_message(text_of(waiting), "finish", "approval")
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
    async with saga_client(shop.runtime(), lifespan=lifespan):
        assert shop.log == ["charge 5", "refund 5"]


@pytest.mark.asyncio
async def test_an_mcp_server_keeps_its_ordinary_tools(shop):
    from sagaproof._drivers.frameworks.mcp_client import connect
    from sagaproof.saga.mcp import server

    served = server(shop.runtime(), log_level=None)
    served.add_tool(lambda: "pong", name="ping")
    async with connect(served) as client:
        listed = await client.list_tools()
        assert text_of(await client.call_tool("ping", {})) == "pong"
    assert listed[-1]["name"] == "ping"
    assert [tool["annotations"]["readOnlyHint"] for tool in listed[:2]] == [True, False]


@pytest.mark.asyncio
async def test_an_mcp_server_can_be_mounted_in_a_fastmcp_server(shop):
    import fastmcp

    from sagaproof._drivers.frameworks.mcp_client import connect
    from sagaproof.saga.mcp import server

    app = fastmcp.FastMCP("app")
    app.mount(fastmcp.server.create_proxy(server(shop.runtime(), "order", log_level=None)))
    async with connect(app) as client:
        await client.call_tool("charge", {"amount": 5})
        declined = await client.call_tool("charge", {"amount": -1})
        await client.call_tool("give_up", {"reason": "declined"})
    assert declined["isError"]
    assert_message(text_of(declined), "NotApplied", "the card was declined")
    assert shop.log == ["charge 5", "refund 5"]


@pytest.mark.asyncio
async def test_an_mcp_server_shares_a_saga_only_within_its_runtime(shop):
    runtime = shop.runtime(Runtime)
    async with saga_client(runtime, "order") as client, saga_client(shop.runtime(), "order") as other:
        await client.call_tool("charge", {"amount": 5})
        with pytest.raises(MCPError, match="Leased"):
            await other.call_tool("charge", {"amount": 6})
        runtime.resume("order").give_up()
    assert shop.log == ["charge 5", "refund 5"]
