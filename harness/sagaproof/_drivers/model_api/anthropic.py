"""Anthropic's Messages API."""

import json
from collections.abc import Iterator
from typing import Any, Final

from sagaproof._drivers.frameworks.messages import text_of
from sagaproof._drivers.model_api.api import (
    Api,
    Json,
    Message,
    Prompt,
    Reply,
    event_stream,
    only,
)
from sagaproof._wire.dialect import json_response
from sagaproof._wire.messages import Response

_USAGE: Final = {"input_tokens": 1, "output_tokens": 1}
_OVERLOADED: Final = {"type": "error", "error": {"type": "overloaded_error", "message": "Overloaded"}}


def _read(body: Json) -> Prompt:
    declared = body.get("tools") or ()
    tools = {tool["name"]: tool["input_schema"] for tool in declared if "input_schema" in tool}
    choice = body.get("tool_choice") or {"type": "auto"}
    if choice["type"] == "tool":
        tools = only(tools, [choice["name"]])
    # `output_format` is the spelling of the beta.
    output = (body.get("output_config") or {}).get("format") or body.get("output_format")
    return Prompt(
        [part for message in body["messages"] for part in _messages(message)],
        {} if choice["type"] == "none" else tools,
        must_call=choice["type"] in {"any", "tool"},
        schema=output["schema"] if output else None,
        is_parallel=not choice.get("disable_parallel_tool_use"),
        other_tools=[tool["type"] for tool in declared if "input_schema" not in tool],
        declarations=declared,
    )


def _messages(message: Json) -> Iterator[Message]:
    content = message["content"]
    if message["role"] == "assistant":
        yield Message(json.dumps(content), is_models=True)
        return
    for block in [{"type": "text", "text": content}] if isinstance(content, str) else content:
        if block["type"] == "tool_result":
            text = text_of(block.get("content"))
            yield Message(text, call_id=block["tool_use_id"], is_error=bool(block.get("is_error")))
        elif block["type"] == "text":
            yield Message(block["text"])


def _write(reply: Reply, body: Json, _url: str) -> Response:
    blocks: list[dict[str, Any]] = [] if reply.text is None else [{"type": "text", "text": reply.text}]
    blocks += [
        {"type": "tool_use", "id": call.call_id, "name": call.tool, "input": reply.arguments_of(call)}
        for call in reply.calls
    ]
    reason = "tool_use" if reply.calls else "end_turn"
    message = {
        "id": f"msg_{reply.id}",
        "type": "message",
        "role": "assistant",
        "model": body["model"],
        "content": blocks,
        "stop_reason": "max_tokens" if reply.is_cut else reason,
        "stop_sequence": None,
        "usage": _USAGE,
    }
    if not body.get("stream"):
        return json_response(200, message)
    return event_stream(_events(message, reply), named=True)


def _events(message: Json, reply: Reply) -> Iterator[Json]:
    yield {"type": "message_start", "message": {**message, "content": [], "stop_reason": None}}
    for index, block in enumerate(message["content"]):
        if block["type"] == "text":
            start = {**block, "text": ""}
            delta = {"type": "text_delta", "text": block["text"]}
        else:
            start = {**block, "input": {}}
            delta = {"type": "input_json_delta", "partial_json": reply.arguments_text(reply.calls[index])}
        yield {"type": "content_block_start", "index": index, "content_block": start}
        yield {"type": "content_block_delta", "index": index, "delta": delta}
        yield {"type": "content_block_stop", "index": index}
    stop = {"stop_reason": message["stop_reason"], "stop_sequence": None}
    yield {"type": "message_delta", "delta": stop, "usage": _USAGE}
    yield {"type": "message_stop"}


API: Final = Api("Anthropic's Messages API", _read, _write, json_response(529, _OVERLOADED), _OVERLOADED)
