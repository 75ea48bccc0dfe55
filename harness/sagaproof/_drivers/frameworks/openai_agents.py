"""Play the model of an agent of the OpenAI Agents SDK."""

import json
from collections.abc import AsyncIterator, Iterable, Mapping
from typing import Any, Final

from agents import Agent, FunctionTool, Model, ModelResponse, Runner, Usage
from agents.result import RunResultBase
from openai.types.responses import (
    Response,
    ResponseCompletedEvent,
    ResponseFunctionToolCall,
    ResponseOutputItemDoneEvent,
    ResponseOutputMessage,
    ResponseOutputText,
    ResponseTextDeltaEvent,
)

from sagaproof._drivers.frameworks.messages import PROMPT, OfferedTool, Request, Respond, ToolOutput, text_of
from sagaproof._drivers.frameworks.tracing import without_openai_tracing

NEEDS_LOOP: Final = True

_TURNS_MAX: Final = 1000
_PARAMETERS: Final = ("system_instructions", "input", "model_settings", "tools", "output_schema", "handoffs")


class ScriptedModel(Model):
    """A model that follows a script. Handoffs are offered as tools, as they are to a real model."""

    def __init__(self, respond: Respond) -> None:
        self._respond = respond
        self._responses = 0

    async def get_response(self, *args: Any, **kwargs: Any) -> ModelResponse:
        """Return the next turn."""
        items = self._items(dict(zip(_PARAMETERS, args, strict=False)) | kwargs)
        return ModelResponse(items, Usage(requests=1), response_id=None)

    async def stream_response(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        """Stream the next turn, with one event for each item."""
        items = (await self.get_response(*args, **kwargs)).output
        events: list[Any] = []
        for index, item in enumerate(items):
            if isinstance(item, ResponseOutputMessage):
                text = "".join(part.text for part in item.content if isinstance(part, ResponseOutputText))
                events.append(
                    ResponseTextDeltaEvent(
                        type="response.output_text.delta",
                        delta=text,
                        item_id=item.id,
                        output_index=index,
                        content_index=0,
                        logprobs=[],
                        sequence_number=len(events),
                    )
                )
            events.append(
                ResponseOutputItemDoneEvent(
                    type="response.output_item.done",
                    item=item,
                    output_index=index,
                    sequence_number=len(events),
                )
            )
        response = Response.model_construct(id=f"resp_{self._responses}", output=items, status="completed")
        events.append(
            ResponseCompletedEvent(type="response.completed", response=response, sequence_number=len(events))
        )
        for event in events:
            yield event

    def _items(self, given: Mapping[str, Any]) -> list[Any]:
        functions = [tool for tool in given["tools"] if isinstance(tool, FunctionTool)]
        tools = [
            OfferedTool(tool.name, tool.params_json_schema.copy, description=tool.description)
            for tool in functions
        ]
        tools += [OfferedTool(one.tool_name, one.input_json_schema.copy) for one in given["handoffs"]]
        schema = given["output_schema"]
        output = None if schema is None or schema.is_plain_text() else OfferedTool("", schema.json_schema)
        response = self._respond(Request(tools, _outputs(given["input"]), output))
        self._responses += 1
        if isinstance(response, str):
            text = ResponseOutputText(type="output_text", text=response, annotations=[])
            name = f"msg_{self._responses}"
            return [
                ResponseOutputMessage(
                    type="message", id=name, role="assistant", status="completed", content=[text]
                )
            ]
        return [
            ResponseFunctionToolCall(
                type="function_call",
                call_id=call.call_id,
                name=call.tool,
                arguments=json.dumps(dict(call.args), default=str),
            )
            for call in response
        ]


def _outputs(items: Iterable[Any]) -> dict[str, ToolOutput]:
    """Return the tool messages. The SDK does not mark errors: it only puts them into words."""
    return {
        item["call_id"]: ToolOutput(text_of(item["output"]))
        for item in items
        if isinstance(item, dict) and item.get("type") == "function_call_output"
    }


def model(respond: Respond) -> Model:
    """Return a model that passes each request to `respond`."""
    return ScriptedModel(respond)


def is_agent(value: object) -> bool:
    """Return whether a value is an `Agent`."""
    return isinstance(value, Agent)


async def invoke(agent: Any, **_: bool) -> Any:
    """Run an agent with enough turns for any script, and approve each call that needs it."""
    result = await Runner.run(agent, PROMPT, max_turns=_TURNS_MAX)
    while result.interruptions:
        state = result.to_state()
        for interruption in result.interruptions:
            state.approve(interruption)
        result = await Runner.run(agent, state, max_turns=_TURNS_MAX)
    return result


def outputs_of(result: object) -> Mapping[str, ToolOutput]:
    """Return the tool messages in the result of a run."""
    return _outputs(result.to_input_list()) if isinstance(result, RunResultBase) else {}


without_tracing: Final = without_openai_tracing
