"""Send the tool calls of a pydantic-ai agent through a saga."""

from contextvars import ContextVar
from typing import Any, Final

from sagaproof.saga._adapter import Adapter, parse_arguments
from sagaproof.saga._turns import Request, Turn, add_result
from sagaproof.saga._versions import requires
from sagaproof.saga.aio import AsyncSaga
from sagaproof.saga.errors import SagaMisuse
from sagaproof.saga.runtime import Saga
from sagaproof.saga.tool import Tool

with requires(__name__, "pydantic_ai"):
    from pydantic_ai import RunContext
    from pydantic_ai import Tool as AgentTool
    from pydantic_ai.messages import ModelResponse, ToolCallPart, ToolReturnPart, UserPromptPart

__all__ = ["run_context", "tools"]

_CONTEXT: Final[ContextVar[RunContext[Any] | None]] = ContextVar("run_context", default=None)


def tools(saga: Saga | AsyncSaga) -> list[AgentTool[Any]]:
    """Return the saga's tools and `give_up`, for `Agent(tools=...)` or a `FunctionToolset`.

    A failed call is an ordinary result, and does not count against the agent's `retries`.

    Raises:
        ToolMistake: If one of the saga's tools is named `give_up`.
    """
    adapter = Adapter(saga)
    return [_convert(adapter, tool) for tool in adapter.tools.values()]


def run_context() -> RunContext[Any]:
    """Return the current call's context, in which a tool or its `before` hook finds `tool_call_approved`.

    Raises:
        SagaMisuse: If no agent is calling the tool.
    """
    context = _CONTEXT.get()
    if context is None:
        raise SagaMisuse(
            "run_context() has no context here. Use it in a tool that an agent got from tools(saga)"
        )
    return context


def _convert(adapter: Adapter, tool: Tool) -> AgentTool[Any]:
    async def call(context: RunContext[Any], /, **args: Any) -> str:
        with _CONTEXT.set(context):
            return (await adapter.acall(tool.name, args, context.tool_call_id, _turn(context))).text

    return AgentTool.from_schema(call, tool.name, tool.description, tool.json_schema(), takes_ctx=True)


def _turn(context: RunContext[Any]) -> Turn | None:
    """Return the latest turn that has a call with the current id."""
    turn = None
    earlier: list[Request] = []
    prompts: list[object] = []
    for message in context.messages:
        if isinstance(message, ModelResponse):
            calls = [_request(message, part) for part in message.parts if isinstance(part, ToolCallPart)]
            if own := next((call for call in calls if call.id == context.tool_call_id), None):
                turn = Turn(
                    own, [call.tool for call in calls], tuple(earlier), tuple(prompts), context.run_step
                )
            earlier += calls
        for part in message.parts:
            if isinstance(part, UserPromptPart):
                prompts.append(part.content)
            elif isinstance(part, ToolReturnPart):
                add_result(earlier, part.tool_call_id, part.content)
    return turn


def _request(response: ModelResponse, call: ToolCallPart) -> Request:
    # Some providers send no id, and some a time in whole seconds.
    message = f"{response.provider_response_id or ''}@{response.timestamp.timestamp()}"
    args = parse_arguments(call.args) if isinstance(call.args, str) else call.args or {}
    return Request(call.tool_call_id, call.tool_name, args, message)
