"""Send the tool calls of an OpenAI Agents SDK agent through a saga."""

from collections.abc import Mapping
from typing import Any

from sagaproof.saga._adapter import Adapter, parse_arguments
from sagaproof.saga._turns import Request, Turn, add_result
from sagaproof.saga._versions import requires
from sagaproof.saga.aio import AsyncSaga
from sagaproof.saga.journal import JournalError
from sagaproof.saga.runtime import Saga
from sagaproof.saga.tool import Tool

with requires(__name__, "agents"):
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
        request = Request(context.tool_call_id, tool.name, parse_arguments(arguments))
        try:
            return (await adapter.acall(tool.name, request.args, request.id, _turn(context, request))).text
        except JournalError as error:
            raise _FatalJournalError(str(error)) from error

    try:
        return FunctionTool(tool.name, tool.description, tool.json_schema(), call)
    except UserError:
        return FunctionTool(tool.name, tool.description, tool.json_schema(), call, strict_json_schema=False)


def _turn(context: ToolContext[Any], request: Request) -> Turn:
    """Describe a turn by the input of its run and its model request."""
    earlier: list[Request] = []
    prompts: list[object] = []
    items: list[Any] = context.turn_input
    for item in items:
        if not isinstance(item, Mapping):
            continue
        if item.get("role") == "user":
            prompts.append(item.get("content"))
        elif item.get("type") == "function_call":
            earlier.append(Request(item["call_id"], item["name"], parse_arguments(item["arguments"])))
        elif item.get("type") == "function_call_output":
            # A session keeps only the latest result for each id.
            add_result(earlier, item["call_id"], item["output"], tuple(prompts))
    completed = [previous for previous in earlier if previous.result is not None]
    # The count includes retries and nested agents, so it is used only if the SDK lets an id recur in a run.
    step = 0 if hasattr(context, "_tool_invocations") else context.usage.requests
    return Turn(request, earlier=completed, prompts=prompts, step=step)
