"""OpenAI's Chat Completions API, which many other vendors and gateways offer too."""

import json
from collections.abc import Iterator
from typing import Any, Final

from sagaproof._drivers.frameworks.messages import text_of
from sagaproof._drivers.model_api.api import (
    CREATED,
    NO_ARGUMENTS,
    Api,
    Json,
    Message,
    NotUnderstood,
    Prompt,
    Reply,
    event_stream,
    only,
)
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Response

_USAGE: Final = {"prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2}

_ERROR: Final = {
    "error": {"message": "The model is overloaded.", "type": "server_error", "param": None, "code": None}
}
OVERLOADED: Final = json_response(503, _ERROR)


def _read(body: Json) -> Prompt:
    if (body.get("n") or 1) > 1:
        raise NotUnderstood(f"it asks for n={body['n']} choices")
    declared = body.get("tools") or ()
    functions = [tool["function"] for tool in declared if tool.get("type", "function") == "function"]
    functions += body.get("functions") or ()
    tools = {function["name"]: function.get("parameters") or NO_ARGUMENTS for function in functions}
    choice = body.get("tool_choice") or body.get("function_call") or "auto"
    if isinstance(choice, dict) and "allowed_tools" in choice:
        tools = only(tools, (tool["function"]["name"] for tool in choice["allowed_tools"]["tools"]))
        choice = choice["allowed_tools"]["mode"]
    elif isinstance(choice, dict):
        tools, choice = only(tools, [choice.get("function", choice)["name"]]), "required"
    return Prompt(
        [_message(message) for message in body["messages"] if message["role"] not in {"system", "developer"}],
        {} if choice == "none" else tools,
        must_call=choice in {"required", "any"},
        schema=_schema(body.get("response_format") or {}),
        is_parallel=body.get("parallel_tool_calls") is not False and not body.get("functions"),
        other_tools=[tool["type"] for tool in declared if tool.get("type", "function") != "function"],
        declarations=functions,
    )


def _message(message: Json) -> Message:
    if message["role"] == "assistant":
        return Message(json.dumps(message), is_models=True)
    text = text_of(message.get("content"))
    if message["role"] == "function":
        return Message(text, tool=message["name"])
    return Message(text, call_id=message.get("tool_call_id") or "")


def _schema(response_format: Json) -> Json | None:
    if response_format.get("type") == "json_schema":
        return dict(response_format["json_schema"].get("schema") or {})
    return {} if response_format.get("type") == "json_object" else None


def _write(reply: Reply, body: Json, _url: str) -> Response:
    message: dict[str, Any] = {"role": "assistant", "content": reply.text}
    functions = [{"name": call.tool, "arguments": reply.arguments_text(call)} for call in reply.calls]
    reason = "stop"
    if functions and body.get("functions"):  # the deprecated form, without ids
        message["function_call"], reason = functions[0], "function_call"
    elif functions:
        reason = "stop" if _names_function(body) else "tool_calls"
        message["tool_calls"] = [
            {"id": call.call_id, "type": "function", "function": function}
            for call, function in zip(reply.calls, functions, strict=True)
        ]
    if reply.is_cut:
        reason = "length"
    head = {"id": f"chatcmpl-{reply.id}", "created": CREATED, "model": body.get("model", "")}
    head["provider"] = "sagaproof"  # required by clients of OpenRouter, and ignored by others
    if not body.get("stream"):
        choice = {"index": 0, "message": message, "logprobs": None, **_finish(reason)}
        return json_response(200, {**head, "object": "chat.completion", "choices": [choice], "usage": _USAGE})
    head["object"] = "chat.completion.chunk"
    choices: list[Json] = [{"index": 0, "delta": delta, **_finish(None)} for delta in _deltas(message)]
    choices.append({"index": 0, "delta": {}, **_finish(reason)})
    chunks = [{**head, "choices": [choice]} for choice in choices]
    if (body.get("stream_options") or {}).get("include_usage"):
        chunks.append({**head, "choices": [], "usage": _USAGE})
    return event_stream([*chunks, "[DONE]"])


def _names_function(body: Json) -> bool:
    """Return whether a request forces one function. OpenAI then ends the call with `stop`, like a text."""
    choice = body.get("tool_choice")
    return isinstance(choice, dict) and "allowed_tools" not in choice


def _finish(reason: str | None) -> Json:
    """Return why a choice ended, under OpenAI's name and under the one that OpenRouter adds."""
    return {"finish_reason": reason, "native_finish_reason": reason}


def _deltas(message: Json) -> Iterator[Json]:
    """Yield the parts of a message. The arguments of a call follow its name, as they do from the vendor."""
    yield {"role": "assistant", "content": None if message["content"] is None else ""}
    if message["content"]:
        yield {"content": message["content"]}
    if function := message.get("function_call"):
        yield {"function_call": {**function, "arguments": ""}}
        yield {"function_call": {"arguments": function["arguments"]}}
    for index, call in enumerate(message.get("tool_calls", ())):
        function = call["function"]
        yield {"tool_calls": [{**call, "index": index, "function": {**function, "arguments": ""}}]}
        yield {"tool_calls": [{"index": index, "function": {"arguments": function["arguments"]}}]}


API: Final = Api("OpenAI's Chat Completions API", _read, _write, OVERLOADED, _ERROR)
