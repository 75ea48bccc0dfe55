"""Play the chat model of a LangGraph or LangChain agent. The latter need not have LangGraph installed."""

import copy
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, ToolMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langchain_core.runnables import Runnable
from langchain_core.tools import BaseTool, StructuredTool
from langchain_core.utils.function_calling import convert_to_openai_tool
lazy from langgraph.types import Command

from sagaproof._drivers.frameworks.messages import PROMPT, OfferedTool, Request, Respond, ToolOutput, text_of
from sagaproof._drivers.frameworks.tracing import without_langsmith_tracing
from sagaproof.errors import UsageError

NEEDS_LOOP: Final = False

_STEPS_MAX: Final = 10_000
"""The default `recursion_limit` of LangChain is 25, which is fewer steps than a script may need."""


class ScriptedChatModel(BaseChatModel):
    """A chat model that follows a script. LangChain streams its response as a single chunk."""

    respond: Any
    offered: Any = ()
    output: Any = None
    cache: bool = False  # a global cache would respond in our place

    @property
    def _llm_type(self) -> str:
        return "sagaproof"

    def bind_tools(self, tools: Sequence[Any], **kwargs: Any) -> ScriptedChatModel:
        """Return a copy of the model that is offered these tools."""
        offered, output = [], _response_format(kwargs)
        is_forced = kwargs.get("tool_choice") not in (None, False, "auto", "none")
        for tool in tools:
            if is_forced and _is_output(tool, is_alone=len(tools) == 1):
                output = output or _offered(tool)
            elif not _is_hosted(tool):
                offered.append(_offered(tool))
        return self.model_copy(update={"offered": offered, "output": output})

    def _generate(self, messages: list[BaseMessage], *_: Any, **kwargs: Any) -> ChatResult:
        bound = self.bind_tools(kwargs.pop("tools"), **kwargs) if "tools" in kwargs else self
        response = self.respond(Request(bound.offered, _outputs(messages), bound.output))
        if isinstance(response, str):
            message = AIMessage(response)
        else:
            calls = [{"name": c.tool, "args": copy.deepcopy(dict(c.args)), "id": c.call_id} for c in response]
            message = AIMessage("", tool_calls=calls)
        return ChatResult(generations=[ChatGeneration(message=message)])

    async def _agenerate(self, messages: list[BaseMessage], *_: Any, **kwargs: Any) -> ChatResult:
        return self._generate(messages, **kwargs)


def _is_output(tool: object, *, is_alone: bool) -> bool:
    """Return whether a tool is only the schema of a structured response."""
    if isinstance(tool, StructuredTool):
        return tool.func is None and tool.coroutine is None
    return isinstance(tool, type) or (is_alone and isinstance(tool, dict))


def _is_hosted(tool: object) -> bool:
    """Return whether the provider would execute a tool, as it does web search."""
    return isinstance(tool, dict) and "function" not in convert_to_openai_tool(tool)


def _response_format(kwargs: Mapping[str, Any]) -> OfferedTool | None:
    given = kwargs.get("response_format")
    schema = given.get("json_schema", {}).get("schema") if isinstance(given, dict) else None
    return None if schema is None else OfferedTool("", schema.copy)


def _offered(tool: Any) -> OfferedTool:
    if isinstance(tool, BaseTool):
        return OfferedTool(tool.name, partial(_schema, tool), description=tool.description)
    function = convert_to_openai_tool(tool)["function"]
    return OfferedTool(function["name"], partial(_schema, tool), description=function.get("description"))


def _schema(tool: Any) -> dict[str, Any]:
    return dict(convert_to_openai_tool(tool)["function"].get("parameters", {"type": "object"}))


def _outputs(messages: Sequence[object]) -> dict[str, ToolOutput]:
    return {
        message.tool_call_id: ToolOutput(text_of(message.content), message.status == "error")
        for message in messages
        if isinstance(message, ToolMessage)
    }


def model(respond: Respond) -> BaseChatModel:
    """Return a chat model that passes each request to `respond`."""
    return ScriptedChatModel(respond=respond)


def is_agent(value: object) -> bool:
    """Return whether a value is a compiled graph, or another runnable."""
    if not isinstance(value, Runnable) and hasattr(value, "add_node"):
        raise UsageError(
            "the factory returned a graph that is not compiled", advice="Return graph.compile()."
        )
    return isinstance(value, Runnable)


async def invoke(agent: Any, *, asynchronous: bool, restarted: bool) -> Any:
    """Invoke a graph, or continue it from its checkpoint after a restart, and approve each interrupt."""

    async def call(owner: object, method: str, *args: object) -> Any:
        return await getattr(owner, f"a{method}")(*args) if asynchronous else getattr(owner, method)(*args)

    saver = getattr(agent, "checkpointer", None)
    has_saver = hasattr(saver, "get_tuple")
    given: object = {"messages": [HumanMessage(PROMPT)]}
    thread = await _last_thread(saver, call) if has_saver else 0
    if has_saver and await call(saver, "get_tuple", _config(thread)):
        if restarted:
            given = None
        else:
            thread = await _empty_thread(saver, call, thread)
    config = _config(thread)
    while True:
        try:
            result = await call(agent, "invoke", given, config)
        except NotImplementedError as error:
            if asynchronous or "sync" not in str(error):
                raise
            raise UsageError(
                f"the graph cannot be invoked synchronously: {error}",
                advice="Declare the factory with `async def`.",
            ) from error
        if not has_saver:
            if isinstance(result, Mapping) and result.get("__interrupt__"):
                raise UsageError(
                    "the graph was interrupted, but cannot resume without a checkpointer",
                    advice="Compile it with checkpointer=InMemorySaver().",
                )
            return result
        state = await call(agent, "get_state", config)
        interrupts = [interrupt for task in state.tasks for interrupt in task.interrupts]
        if not state.next and not interrupts:
            return result
        given = _resume(interrupts) if interrupts else None


def _thread_id(thread: int) -> str:
    return f"sagaproof-{thread}" if thread else "sagaproof"


def _config(thread: int) -> dict[str, Any]:
    return {"configurable": {"thread_id": _thread_id(thread)}, "recursion_limit": _STEPS_MAX}


async def _last_thread(saver: object, call: Callable[..., Awaitable[Any]]) -> int:
    """Return the number of the last thread with a checkpoint, or 0. There may be one for each earlier run."""
    last, step = 0, 1
    while step:
        if await call(saver, "get_tuple", _config(last + step)):
            last, step = last + step, step * 2
        else:
            step //= 2
    return last


async def _empty_thread(saver: object, call: Callable[..., Awaitable[Any]], last: int) -> int:
    """Delete the checkpoints of the last thread and return it, or return the next if the saver cannot."""
    with suppress(NotImplementedError):
        await call(saver, "delete_thread", _thread_id(last))
    return last + 1 if await call(saver, "get_tuple", _config(last)) else last


def _resume(interrupts: Sequence[Any]) -> object:
    """Return the input that approves interrupts."""
    return Command(resume={interrupt.id: _approval(interrupt.value) for interrupt in interrupts})


def _approval(request: object) -> object:
    """Return the response that `HumanInTheLoopMiddleware` expects, or True for any other interrupt."""
    if isinstance(request, Mapping) and "action_requests" in request:
        return {"decisions": [{"type": "approve"} for _ in request["action_requests"]]}
    if isinstance(request, Mapping) and request.get("type") == "tool_approval":
        return {"type": "approve"}
    return True


def outputs_of(result: object) -> Mapping[str, ToolOutput]:
    """Return the tool messages in the final state of a graph."""
    messages = result.get("messages") if isinstance(result, Mapping) else None
    return _outputs(messages) if isinstance(messages, list) else {}


without_tracing: Final = without_langsmith_tracing
