"""Runs each framework's own agent loop, with a scripted model, on a saga with a few recording tools."""

import asyncio
import json
from collections import defaultdict

import pytest

from sagaproof.saga import AsyncRuntime, CallableDesk, JournalError, NotApplied, Runtime, SqliteJournal, Tool


class BreakableJournal(SqliteJournal):
    is_broken = False

    def __getattribute__(self, name):
        if name.startswith("append") and self.is_broken:
            raise JournalError("the disk is full")
        return super().__getattribute__(name)


class Shop:
    """Tools that log what they do. `hooks[name]` runs first, in the tool's thread."""

    def __init__(self, journal):
        self.journal = journal
        self.log = []
        self.cases = []
        self.hooks = defaultdict(lambda: lambda: None)
        self.tools = [
            Tool(self.look, effect="read"),
            Tool(self.charge, effect="compensable", undo=self.refund),
            Tool(self.mail, effect="irreversible"),
        ]

    def look(self):
        """Read the stock."""
        return {"stock": 3}

    def charge(self, amount: int, *, key: str):
        """Charge the card."""
        self.hooks["charge"]()
        if amount < 0:
            raise NotApplied("the card was declined")
        self.log.append(f"charge {amount}")
        return {"key": key}

    def refund(self, step):
        self.hooks["refund"]()
        self.log.append(f"refund {step.args['amount']}")

    def mail(self):
        """Mail the customer."""
        self.log.append("mail")

    def runtime(self, kind=AsyncRuntime, **options):
        desk = CallableDesk(lambda case, _key: self.cases.append(case))
        return kind(self.tools, journal=self.journal, desk=desk, **options)


@pytest.fixture
def shop(tmp_path):
    with BreakableJournal(tmp_path / "sagas.db") as journal:
        yield Shop(journal)


@pytest.fixture(params=[Runtime, AsyncRuntime], ids=["sync", "async"])
def runtime(request, shop):
    return shop.runtime(request.param)


def chat_model(turns):
    from langchain_core.language_models.fake_chat_models import FakeMessagesListChatModel  # noqa: PLC0415
    from langchain_core.messages import AIMessage  # noqa: PLC0415

    class Model(FakeMessagesListChatModel):
        def bind_tools(self, *_args, **_options):
            return self

    calls = [[{"id": id_, "name": name, "args": args} for id_, name, args in turn] for turn in turns]
    return Model(responses=[*(AIMessage("", tool_calls=turn) for turn in calls), AIMessage("Done.")])


async def on_langgraph(runtime, turns):
    from langchain.agents import create_agent  # noqa: PLC0415

    from sagaproof.saga.langgraph import tools  # noqa: PLC0415

    agent = create_agent(chat_model(turns), tools(await resume(runtime)))
    state = await agent.ainvoke({"messages": [("user", "Go.")]})
    return {message.tool_call_id: message.content for message in state["messages"] if message.type == "tool"}


async def on_pydantic_ai(runtime, turns):
    from pydantic_ai import Agent, ModelResponse, TextPart, ToolCallPart  # noqa: PLC0415
    from pydantic_ai.models.function import FunctionModel  # noqa: PLC0415

    from sagaproof.saga.pydantic_ai import tools  # noqa: PLC0415

    parts = [[ToolCallPart(name, args, id_) for id_, name, args in turn] for turn in turns]
    responses = iter([*parts, [TextPart("Done.")]])
    model = FunctionModel(lambda _messages, _info: ModelResponse(next(responses)))
    result = await Agent(model, tools=tools(await resume(runtime))).run("Go.")
    parts = [part for message in result.all_messages() for part in message.parts]
    return {part.tool_call_id: part.content for part in parts if part.part_kind == "tool-return"}


async def on_openai_agents(runtime, turns):
    from agents import Agent, RunConfig, Runner  # noqa: PLC0415
    from agents.testing import ScriptedModel, assistant_message, function_call  # noqa: PLC0415

    from sagaproof.saga.openai_agents import tools  # noqa: PLC0415

    calls = [
        [
            function_call(name, args if isinstance(args, str) else json.dumps(args), call_id=id_)
            for id_, name, args in turn
        ]
        for turn in turns
    ]
    model = ScriptedModel([*calls, [assistant_message("Done.")]])
    agent = Agent("shop", model=model, tools=tools(await resume(runtime)))
    result = await Runner.run(agent, "Go.", run_config=RunConfig(tracing_disabled=True))
    outputs = [item for item in result.new_items if item.type == "tool_call_output_item"]
    return {item.raw_item["call_id"]: item.output for item in outputs}


async def on_mcp(runtime, turns):
    from mcp import Client  # noqa: PLC0415

    from sagaproof.saga.mcp import server  # noqa: PLC0415

    results = {}
    async with Client(server(runtime, "order", log_level=None)) as client:
        for turn in turns:
            calls = [
                client.call_tool(name, args, meta={"sagaproof/call_id": id_}) for id_, name, args in turn
            ]
            results |= zip([id_ for id_, _, _ in turn], await asyncio.gather(*calls), strict=True)
    return {id_: result.content[0].text for id_, result in results.items()}


async def resume(runtime):
    return runtime.resume("order") if isinstance(runtime, Runtime) else await runtime.resume("order")


@pytest.fixture(params=["langgraph", "pydantic_ai", "openai_agents", "mcp"])
def agent(request):
    """`await agent(runtime, turns)` plays turns of (call id, tool, arguments), and returns each result."""
    return globals()[f"on_{request.param}"]


@pytest.fixture
def scripted_chat_model():
    return chat_model
