"""Send the tool calls of a LangGraph or LangChain agent through a saga."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Annotated, Any, Final

from sagaproof.saga._adapter import Adapter
from sagaproof.saga._tools.control_flow import is_parent_command
from sagaproof.saga._tools.result import Result
from sagaproof.saga._turns import Request, Turn, add_result
from sagaproof.saga._versions import requires
from sagaproof.saga.aio import AsyncSaga
from sagaproof.saga.errors import SagaMisuse
from sagaproof.saga.journal import JournalError
from sagaproof.saga.runtime import Saga
from sagaproof.saga.tool import Tool

with requires(__name__, "langchain_core", "langgraph"):
    from langchain_core.messages import AIMessage, HumanMessage, ToolMessage
    from langchain_core.runnables import ensure_config
    from langchain_core.tools import BaseTool, StructuredTool
    from langgraph.errors import GraphBubbleUp
    from langgraph.prebuilt import InjectedState

__all__ = ["tools"]

_STATE: Final = "sagaproof_state"
"""The parameter into which `ToolNode` injects the graph's state. It must differ from every tool argument."""

_State = Annotated[Any, InjectedState]


def tools(saga: Saga | AsyncSaga) -> list[BaseTool]:
    """Return the saga's tools and `give_up`, for `create_agent`, `ToolNode` and `bind_tools`.

    A `Saga` works with `invoke` and `ainvoke`, an `AsyncSaga` with `ainvoke`. A `JournalError` or a
    `SagaMisuse` stops the graph, whatever its `handle_tool_errors` is.

    Raises:
        ToolMistake: If one of the saga's tools is named `give_up`.
    """
    adapter = Adapter(saga)
    return [_convert(adapter, tool) for tool in adapter.tools.values()]


class _FatalJournalError(JournalError, GraphBubbleUp):
    """A journal error that LangGraph neither retries nor turns into a message for the model."""


class _FatalMisuse(SagaMisuse, GraphBubbleUp):
    """The same for a mistake in the application."""


class _SagaTool(StructuredTool):
    """Passes the arguments as one value, so that names such as `config` do not clash with LangChain's."""

    def _to_args_and_kwargs(
        self, tool_input: str | dict[str, Any], tool_call_id: str | None
    ) -> tuple[tuple[Any, ...], dict[str, Any]]:
        if isinstance(tool_input, str):
            return (tool_input, tool_call_id, None), {}
        args = dict(tool_input)
        return (args, tool_call_id, args.pop(_STATE, None)), {}


def _convert(adapter: Adapter, tool: Tool) -> BaseTool:
    def call(args: object, call_id: str | None, sagaproof_state: _State) -> object:
        with _stop_on_own_error():
            result = adapter.call(tool.name, args, call_id, _turn(sagaproof_state, call_id))
        return _message(tool, call_id, result)

    async def acall(args: object, call_id: str | None, sagaproof_state: _State) -> object:
        with _stop_on_own_error():
            result = await adapter.acall(tool.name, args, call_id, _turn(sagaproof_state, call_id))
        return _message(tool, call_id, result)

    return _SagaTool(
        name=tool.name,
        description=tool.description,
        args_schema=tool.json_schema(),
        func=call,
        coroutine=acall,
    )


@contextmanager
def _stop_on_own_error() -> Iterator[None]:
    try:
        yield
    except JournalError as error:
        raise _FatalJournalError(str(error)) from error
    except SagaMisuse as error:
        raise _FatalMisuse(str(error)) from error


def _turn(state: object, call_id: str | None) -> Turn | None:
    """Return the turn that requested a call; None outside a `ToolNode`."""
    found = [turn for messages in _lists_in(state) if (turn := _latest_turn(messages, call_id)) is not None]
    # Another list, such as an archive, may hold an answered call with the same id.
    return min(found, key=lambda turn: turn.request.result is not None, default=None)


def _latest_turn(messages: list[Any], call_id: str | None) -> Turn | None:
    step = ensure_config().get("metadata", {}).get("langgraph_step", 0)
    turn = None
    earlier: list[Request] = []
    prompts: list[object] = []
    for message in messages:
        if isinstance(message, HumanMessage):
            prompts.append(message.content)
        elif isinstance(message, ToolMessage):
            add_result(earlier, message.tool_call_id, message.content)
        elif isinstance(message, AIMessage):
            calls = [
                Request(call["id"], call["name"], call["args"], message.id) for call in message.tool_calls
            ]
            if own := next((call for call in calls if call.id == call_id), None):
                names = [call.tool for call in calls]
                # Without an id, a message in a later step may be the same one, sent to the node again.
                turn = Turn(own, names, tuple(earlier), tuple(prompts), step if message.id else 0)
            earlier += calls
    return turn


def _lists_in(state: object) -> list[list[Any]]:
    """Return the lists in a graph's state, which may keep its messages under any key."""
    fields = state if isinstance(state, Mapping) else getattr(state, "__dict__", {})
    return [value for value in (state, *fields.values()) if isinstance(value, list)]


def _message(tool: Tool, call_id: str | None, result: Result) -> object:
    if is_parent_command(result.value):
        return result.value
    if call_id is None:
        return result.text
    status = "success" if result.ok else "error"
    return ToolMessage(result.text, tool_call_id=call_id, name=tool.name, status=status)
