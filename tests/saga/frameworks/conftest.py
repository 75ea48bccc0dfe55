"""Runs each framework's own agent loop, with a scripted model, on a saga with a few recording tools."""

import asyncio
import json
from collections import defaultdict

import pytest
from langchain.agents import create_agent
from tests.saga.frameworks.mcp_support import saga_client, text_of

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
    from sagaproof.saga.langgraph import tools  # noqa: PLC0415

    agent = create_agent(chat_model(turns), tools(await resume(runtime)))
    state = await agent.ainvoke({"messages": [("user", "Go.")]})
    return {message.tool_call_id: message.content for message in state["messages"] if message.type == "tool"}


def function_model(turns):
    from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart  # noqa: PLC0415
    from pydantic_ai.models.function import FunctionModel  # noqa: PLC0415

    parts = [[ToolCallPart(name, args, id_) for id_, name, args in turn] for turn in turns]
    responses = iter([*parts, [TextPart("Done.")]])
    return FunctionModel(lambda _messages, _info: ModelResponse(next(responses)))


async def on_pydantic_ai(runtime, turns):
    from pydantic_ai import Agent  # noqa: PLC0415

    from sagaproof.saga.pydantic_ai import tools  # noqa: PLC0415

    result = await Agent(function_model(turns), tools=tools(await resume(runtime))).run("Go.")
    parts = [part for message in result.all_messages() for part in message.parts]
    return {
        part.tool_call_id: part.content for part in parts if part.part_kind in {"tool-return", "retry-prompt"}
    }


def openai_model(turns):
    from agents import Model, ModelResponse, Usage  # noqa: PLC0415
    from openai.types import responses  # noqa: PLC0415

    def function_call(id_, name, args):
        text = args if isinstance(args, str) else json.dumps(args)
        return responses.ResponseFunctionToolCall(
            type="function_call", call_id=id_, name=name, arguments=text
        )

    text = responses.ResponseOutputText(type="output_text", text="Done.", annotations=[])
    done = responses.ResponseOutputMessage(
        type="message", id="m", role="assistant", status="completed", content=[text]
    )
    outputs = [[function_call(*call) for call in turn] for turn in turns] + [[done]]

    class Scripted(Model):
        async def get_response(self, *_args, **_options):
            return ModelResponse(outputs.pop(0), Usage(requests=1), None)

        def stream_response(self, *_args, **_options):
            raise NotImplementedError

    return Scripted()


async def on_openai_agents(runtime, turns):
    from agents import Agent, RunConfig, Runner  # noqa: PLC0415

    from sagaproof.saga.openai_agents import tools  # noqa: PLC0415

    model = openai_model(turns)
    agent = Agent("shop", model=model, tools=tools(await resume(runtime)))
    result = await Runner.run(agent, "Go.", run_config=RunConfig(tracing_disabled=True))
    outputs = [item for item in result.new_items if item.type == "tool_call_output_item"]
    return {item.raw_item["call_id"]: item.output for item in outputs}


async def on_mcp(runtime, turns):
    results = {}
    async with saga_client(runtime, "order") as client:
        for turn in turns:
            calls = [
                client.call_tool(name, args, meta={"sagaproof/call_id": id_}) for id_, name, args in turn
            ]
            results |= zip([id_ for id_, _, _ in turn], await asyncio.gather(*calls), strict=True)
    return {id_: text_of(result) for id_, result in results.items()}


async def resume(runtime):
    return runtime.resume("order") if isinstance(runtime, Runtime) else await runtime.resume("order")


@pytest.fixture(params=["langgraph", "pydantic_ai", "openai_agents", "mcp"])
def agent(request):
    """`await agent(runtime, turns)` plays turns of (call id, tool, arguments), and returns each result."""
    return globals()[f"on_{request.param}"]


@pytest.fixture
def scripted_chat_model():
    return chat_model


@pytest.fixture
def scripted_function_model():
    return function_model


@pytest.fixture
def scripted_openai_model():
    return openai_model
