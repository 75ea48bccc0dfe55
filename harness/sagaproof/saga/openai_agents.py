"""Send the tool calls of an OpenAI Agents SDK agent through a saga."""

from __future__ import annotations

import json
from typing import Any

from sagaproof.saga._adapter import Adapter, requires
from sagaproof.saga.aio import AsyncSaga
from sagaproof.saga.journal import JournalError
from sagaproof.saga.runtime import Saga
from sagaproof.saga.tool import Tool

with requires("openai-agents"):
    from agents import AgentsException, FunctionTool, UserError
    from agents import Tool as AgentTool
    from agents.tool_context import ToolContext

__all__ = ["tools"]


def tools(saga: Saga | AsyncSaga) -> list[AgentTool]:
    """Return the saga's tools and `give_up`, for `Agent(tools=...)`.

    A tool is strict unless its schema has no strict form, as with a `dict` parameter. A `JournalError` stops
    the run.

    Raises:
        ToolMistake: If one of the saga's tools is named `give_up`.
    """
    adapter = Adapter(saga)
    return [_convert(adapter, tool) for tool in adapter.tools.values()]


class _FatalJournalError(JournalError, AgentsException):
    """A journal error that the SDK raises as it is, instead of wrapping it in a `UserError`."""


def _convert(adapter: Adapter, tool: Tool) -> FunctionTool:
    async def call(context: ToolContext[Any], arguments: str) -> str:
        try:
            return (await adapter.acall(tool.name, _parse(arguments), context.tool_call_id)).text
        except JournalError as error:
            raise _FatalJournalError(str(error)) from error

    try:
        return FunctionTool(tool.name, tool.description, tool.json_schema(), call)
    except UserError:
        return FunctionTool(tool.name, tool.description, tool.json_schema(), call, strict_json_schema=False)


def _parse(arguments: str) -> object:
    """Return the arguments of a call; None if they are not JSON."""
    try:
        return json.loads(arguments or "{}")
    except (ValueError, RecursionError):
        return None
