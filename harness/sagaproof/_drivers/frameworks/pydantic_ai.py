"""Play the model of a pydantic-ai agent."""

import json
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any, Final

from pydantic_ai import DeferredToolRequests, DeferredToolResults
from pydantic_ai.agent import AbstractAgent, AgentRunResult
from pydantic_ai.messages import ModelMessage, ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import AgentInfo, DeltaToolCall, FunctionModel
from pydantic_ai.profiles import ModelProfile
from pydantic_ai.usage import RequestUsage, UsageLimits

from sagaproof._drivers.frameworks.messages import PROMPT, OfferedTool, Request, Respond, ToolOutput
from sagaproof._drivers.frameworks.tracing import without_pydantic_ai_tracing
from sagaproof.errors import UsageError

NEEDS_LOOP: Final = True


def model(respond: Respond) -> FunctionModel:
    """Return a model that passes each request to `respond`."""

    async def request(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        response = respond(_request(messages, info))
        usage = RequestUsage(input_tokens=1, output_tokens=1)  # otherwise it is estimated, which is slow
        if isinstance(response, str):
            return ModelResponse([TextPart(response)], usage=usage)
        calls = [ToolCallPart(c.tool, json.dumps(dict(c.args), default=str), c.call_id) for c in response]
        return ModelResponse(calls, usage=usage)

    async def stream(messages: list[ModelMessage], info: AgentInfo) -> AsyncIterator[Any]:
        for index, part in enumerate((await request(messages, info)).parts):
            if isinstance(part, ToolCallPart):
                delta = DeltaToolCall(part.tool_name, part.args_as_json_str(), tool_call_id=part.tool_call_id)
                yield {index: delta}
            elif isinstance(part, TextPart):
                yield part.content

    profile = ModelProfile(supports_json_schema_output=True, supports_json_object_output=True)
    return FunctionModel(request, stream_function=stream, model_name="sagaproof", profile=profile)


def _request(messages: Sequence[ModelMessage], info: AgentInfo) -> Request:
    tools = [
        OfferedTool(tool.name, tool.parameters_json_schema.copy, description=tool.description)
        for tool in info.function_tools
    ]
    output = None
    if (structured := info.model_request_parameters.output_object) is not None:
        output = OfferedTool("", structured.json_schema.copy)
    elif info.output_tools and not info.allow_text_output:
        output = OfferedTool(info.output_tools[0].name, info.output_tools[0].parameters_json_schema.copy)
    return Request(tools, _outputs(messages), output)


def _outputs(messages: Sequence[ModelMessage]) -> dict[str, ToolOutput]:
    outputs = {}
    parts: list[Any] = [part for message in messages for part in message.parts]
    for part in parts:
        if part.part_kind == "tool-return":
            is_error = part.outcome != "success"
            is_text = isinstance(part.content, str)
            outputs[part.tool_call_id] = ToolOutput(
                part.content if is_text else part.model_response_str(), is_error
            )
        elif part.part_kind == "retry-prompt":
            outputs[part.tool_call_id] = ToolOutput(part.content, is_error=True)
    return outputs


def is_agent(value: object) -> bool:
    """Return whether a value is an `Agent`."""
    return isinstance(value, AbstractAgent)


async def invoke(agent: Any, **_: bool) -> Any:
    """Run an agent without a request limit, and approve each call that needs it."""
    limits = UsageLimits(request_limit=None)
    result = await agent.run(PROMPT, usage_limits=limits)
    while isinstance(deferred := result.output, DeferredToolRequests):
        if deferred.calls:
            raise UsageError(
                f"the agent deferred {deferred.calls[0].tool_name!r} to be executed outside of it",
                advice="Run the agent in your factory, and pass it the results of deferred calls there.",
            )
        approved = DeferredToolResults(approvals={call.tool_call_id: True for call in deferred.approvals})
        result = await agent.run(
            message_history=result.all_messages(), deferred_tool_results=approved, usage_limits=limits
        )
    return result


def outputs_of(result: object) -> Mapping[str, ToolOutput]:
    """Return the tool messages in the result of a run."""
    return _outputs(result.all_messages()) if isinstance(result, AgentRunResult) else {}


without_tracing: Final = without_pydantic_ai_tracing
