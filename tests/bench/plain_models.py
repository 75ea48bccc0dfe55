"""Run each example agent without the harness, driven by its framework's own test model or client.

Each function takes the example's module, a journal, and turns of (call id, tool, arguments).
"""

import asyncio
import json

from agents.testing import ScriptedModel, assistant_message, function_call
from langchain_core.language_models.fake_chat_models import FakeMessagesListChatModel
from langchain_core.messages import AIMessage
from mcp import Client
from pydantic_ai import ModelResponse, RequestUsage, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel


class ChatModel(FakeMessagesListChatModel):
    def bind_tools(self, *_args, **_options):
        return self

    async def _agenerate(self, messages, *_args, **_options):
        return self._generate(messages)  # by default this would take a thread


async def langgraph(example, journal, turns):
    calls = [[{"id": id_, "name": name, "args": args} for id_, name, args in turn] for turn in turns]
    responses = [*(AIMessage("", tool_calls=turn) for turn in calls), AIMessage("Done.")]
    await example.handle(ChatModel(responses=responses), journal)


async def pydantic_ai(example, journal, turns):
    calls = [[ToolCallPart(name, json.dumps(args), id_) for id_, name, args in turn] for turn in turns]
    responses = iter([*calls, [TextPart("Done.")]])

    async def respond(_messages, _info):
        # Without a usage the framework would estimate one, which the machine's model avoids too.
        return ModelResponse(next(responses), usage=RequestUsage(input_tokens=1, output_tokens=1))

    await example.handle(FunctionModel(respond), journal)


async def openai_agents(example, journal, turns):
    calls = [
        [function_call(name, json.dumps(args), call_id=id_) for id_, name, args in turn] for turn in turns
    ]
    await example.handle(ScriptedModel([*calls, [assistant_message("Done.")]]), journal)


async def mcp(example, journal, turns):
    async with Client(example.build_server(journal)) as client:
        await client.list_tools()
        for turn in turns:
            await asyncio.gather(
                *(client.call_tool(name, args, meta={"sagaproof/call_id": id_}) for id_, name, args in turn)
            )
        if not any(name == "give_up" for turn in turns for _, name, _ in turn):
            await client.call_tool("finish", {})
