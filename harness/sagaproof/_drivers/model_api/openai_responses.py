"""OpenAI's Responses API."""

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
from sagaproof._drivers.model_api.openai_chat import OVERLOADED
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Response

_USAGE: Final = {
    "input_tokens": 1,
    "input_tokens_details": {"cached_tokens": 0, "cache_write_tokens": 0},
    "output_tokens": 1,
    "output_tokens_details": {"reasoning_tokens": 0},
    "total_tokens": 2,
}
_ERROR: Final = {
    "type": "error",
    "code": "server_error",
    "message": "The model is overloaded.",
    "param": None,
    "sequence_number": 0,
}
"""OpenAI's SDK raises nothing for this event, unlike for an error in a stream of chat completions."""


def _read(body: Json) -> Prompt:
    if body.get("background"):
        raise NotUnderstood("it asks for a response in the background")
    declared = body.get("tools") or ()
    functions = [tool for tool in declared if tool["type"] == "function"]
    tools = {function["name"]: function.get("parameters") or NO_ARGUMENTS for function in functions}
    choice = body.get("tool_choice") or "auto"
    if isinstance(choice, dict):
        allowed = choice["tools"] if choice["type"] == "allowed_tools" else [choice]
        tools = only(tools, (tool.get("name", "") for tool in allowed))
        choice = choice.get("mode", "required")
    given = body.get("input") or ()
    items = [{"role": "user", "content": given}] if isinstance(given, str) else given
    return Prompt(
        [_message(item) for item in items if item.get("role") not in {"system", "developer"}],
        {} if choice == "none" else tools,
        must_call=choice == "required",
        schema=_schema((body.get("text") or {}).get("format") or {}),
        is_parallel=body.get("parallel_tool_calls") is not False,
        other_tools=[tool["type"] for tool in declared if tool["type"] != "function"],
        declarations=functions,
    )


def _message(item: Json) -> Message:
    if item.get("type") == "function_call_output":
        return Message(text_of(item["output"]), call_id=item["call_id"])
    if item.get("role") == "user":
        return Message(text_of(item["content"]))
    return Message(json.dumps(item), is_models=True)


def _schema(text_format: Json) -> Json | None:
    if text_format.get("type") == "json_schema":
        return dict(text_format["schema"])
    return {} if text_format.get("type") == "json_object" else None


def _write(reply: Reply, body: Json, _url: str) -> Response:
    response = {
        "id": f"resp_{reply.id}",
        "object": "response",
        "created_at": CREATED,
        "status": "incomplete" if reply.is_cut else "completed",
        "error": None,
        "incomplete_details": {"reason": "max_output_tokens"} if reply.is_cut else None,
        "model": body.get("model", ""),
        "output": list(_items(reply)),
        "parallel_tool_calls": body.get("parallel_tool_calls", True),
        "previous_response_id": body.get("previous_response_id"),
        "text": body.get("text") or {"format": {"type": "text"}},
        "tool_choice": body.get("tool_choice") or "auto",
        # The vendor repeats the request's tools here. The SDK would spend most of a run in parsing them.
        "tools": [],
        "usage": _USAGE,
    }
    if not body.get("stream"):
        return json_response(200, response)
    events = ({**event, "sequence_number": number} for number, event in enumerate(_events(response)))
    return event_stream(events, named=True)


def _items(reply: Reply) -> Iterator[Json]:
    if reply.text is not None:
        yield {
            "type": "message",
            "id": f"msg_{reply.id}",
            "role": "assistant",
            "status": "completed",
            "content": [{"type": "output_text", "text": reply.text, "annotations": [], "logprobs": []}],
        }
    for index, call in enumerate(reply.calls):
        yield {
            "type": "function_call",
            "id": f"fc_{reply.id}_{index}",
            "call_id": call.call_id,
            "name": call.tool,
            "arguments": reply.arguments_text(call),
            "status": "incomplete" if reply.cuts(call) else "completed",
        }


def _events(response: Json) -> Iterator[Json]:
    started: Json = {
        **response,
        "status": "in_progress",
        "incomplete_details": None,
        "output": [],
        "usage": None,
    }
    yield {"type": "response.created", "response": started}
    yield {"type": "response.in_progress", "response": started}
    for index, item in enumerate(response["output"]):
        empty: dict[str, Any] = {"content": []} if item["type"] == "message" else {"arguments": ""}
        added = {**item, **empty, "status": "in_progress"}
        yield {"type": "response.output_item.added", "output_index": index, "item": added}
        for event in _text_events(item["content"][0]) if "content" in item else _call_events(item):
            yield {**event, "item_id": item["id"], "output_index": index}
        yield {"type": "response.output_item.done", "output_index": index, "item": item}
    yield {"type": f"response.{response['status']}", "response": response}


def _text_events(part: Json) -> Iterator[Json]:
    yield {"type": "response.content_part.added", "content_index": 0, "part": {**part, "text": ""}}
    yield {"type": "response.output_text.delta", "content_index": 0, "delta": part["text"], "logprobs": []}
    yield {"type": "response.output_text.done", "content_index": 0, "text": part["text"], "logprobs": []}
    yield {"type": "response.content_part.done", "content_index": 0, "part": part}


def _call_events(call: Json) -> Iterator[Json]:
    arguments = call["arguments"]
    yield {"type": "response.function_call_arguments.delta", "delta": arguments}
    yield {"type": "response.function_call_arguments.done", "arguments": arguments, "name": call["name"]}


API: Final = Api("OpenAI's Responses API", _read, _write, OVERLOADED, _ERROR)
