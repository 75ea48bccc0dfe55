"""Send the tool calls of a pydantic-ai agent through a saga."""

from __future__ import annotations

from typing import Any

from sagaproof.saga._adapter import Adapter, requires
from sagaproof.saga.aio import AsyncSaga
from sagaproof.saga.runtime import Saga
from sagaproof.saga.tool import Tool

with requires("pydantic-ai"):
    from pydantic_ai import RunContext
    from pydantic_ai import Tool as AgentTool
    from pydantic_ai.messages import ToolCallPart

__all__ = ["tools"]


def tools(saga: Saga | AsyncSaga) -> list[AgentTool[Any]]:
    """Return the saga's tools and `give_up`, for `Agent(tools=...)` or a `FunctionToolset`.

    A failed call is an ordinary result, and does not count against the agent's `retries`.

    Raises:
        ToolMistake: If one of the saga's tools is named `give_up`.
    """
    adapter = Adapter(saga)
    return [_convert(adapter, tool) for tool in adapter.tools.values()]


def _convert(adapter: Adapter, tool: Tool) -> AgentTool[Any]:
    async def call(context: RunContext[Any], /, **args: Any) -> str:
        return (await adapter.acall(tool.name, args, context.tool_call_id, _turn(context))).text

    return AgentTool.from_schema(call, tool.name, tool.description, tool.json_schema(), takes_ctx=True)


def _turn(context: RunContext[Any]) -> list[str] | None:
    """Return the tool names in the response that requested the current call."""
    for message in reversed(context.messages):
        calls = [part for part in message.parts if isinstance(part, ToolCallPart)]
        if any(call.tool_call_id == context.tool_call_id for call in calls):
            return [call.tool_name for call in calls]
    return None
