"""Gemini's `generateContent` and `streamGenerateContent`, of the Gemini API and of Vertex AI."""

import json
import re
from collections.abc import Iterator
from typing import Any, Final

from sagaproof._drivers.model_api.api import (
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

_USAGE: Final = {"promptTokenCount": 1, "candidatesTokenCount": 1, "totalTokenCount": 2}
_OVERLOADED: Final = {"error": {"code": 503, "message": "The model is overloaded.", "status": "UNAVAILABLE"}}
_COUNTS: Final = re.compile(r"(min|max)(Items|Length|Properties)")
_RESULT_KEYS: Final = ({"result"}, {"output"}, {"content"}, {"return_value"})
"""A result must be an object, so clients wrap a tool's return value in one."""


def _fields(value: Json | None) -> dict[str, Any]:
    """Return an object with its keys in camel case. The API also accepts snake case."""
    return {
        re.sub(r"_(\w)", lambda match: match[1].upper(), key): item for key, item in (value or {}).items()
    }


def _listed(value: Any) -> list[dict[str, Any]]:
    """Return the objects of a repeated field. The API also accepts a single one without a list."""
    return [_fields(item) for item in ([value] if isinstance(value, dict) else value or ())]


def _read(request: Json) -> Prompt:
    body = _fields(request)
    config = _fields(body.get("generationConfig"))
    if (config.get("candidateCount") or 1) > 1:
        raise NotUnderstood(f"it asks for {config['candidateCount']} candidates")
    declared = _listed(body.get("tools"))
    functions = [function for tool in declared for function in _listed(tool.get("functionDeclarations"))]
    tools = {function["name"]: _schema(function, "parameters") or NO_ARGUMENTS for function in functions}
    calling = _fields(_fields(body.get("toolConfig")).get("functionCallingConfig"))
    mode = (calling.get("mode") or "AUTO").upper()
    schema = _schema(config, "response")
    if schema is None and config.get("responseMimeType") == "application/json":
        schema = {}
    return Prompt(
        [message for content in _listed(body["contents"]) for message in _messages(content)],
        {} if mode == "NONE" else only(tools, calling.get("allowedFunctionNames") or tools),
        must_call=mode == "ANY",
        schema=schema,
        other_tools=[kind for tool in declared for kind in tool if kind != "functionDeclarations"],
        declarations=functions,
    )


def _schema(owner: Json, name: str) -> Json | None:
    """Return the schema of `parameters` or of the `response`, which is given in one of two notations."""
    if given := owner.get(f"{name}JsonSchema"):
        return dict(given)
    given = owner.get(name) or owner.get(f"{name}Schema")
    return _as_json_schema(given) if given else None


def _as_json_schema(given: Json) -> dict[str, Any]:
    """Convert a schema from the API's subset of OpenAPI."""
    schema: dict[str, Any] = {
        key: int(value) if _COUNTS.fullmatch(key) else value for key, value in _fields(given).items()
    }
    schema.pop("propertyOrdering", None)
    if "type" in schema:
        schema["type"] = schema["type"].lower()
    if "example" in schema:
        schema["examples"] = [schema.pop("example")]
    if "items" in schema:
        schema["items"] = _as_json_schema(schema["items"])
    if "anyOf" in schema:
        schema["anyOf"] = [_as_json_schema(option) for option in schema["anyOf"]]
    if "properties" in schema:
        schema["properties"] = {name: _as_json_schema(inner) for name, inner in schema["properties"].items()}
    return {"anyOf": [schema, {"type": "null"}]} if schema.pop("nullable", False) else schema


def _messages(content: Json) -> Iterator[Message]:
    if content.get("role") == "model":
        yield Message(json.dumps(content.get("parts")), is_models=True)
        return
    for part in _listed(content["parts"]):
        if result := part.get("functionResponse"):
            value = result.get("response") or {}
            if value.keys() in _RESULT_KEYS:
                (value,) = value.values()
            text = value if isinstance(value, str) else json.dumps(value)
            yield Message(text, call_id=result.get("id") or "", tool=result["name"])
        elif "text" in part:
            yield Message(part["text"])


def _write(reply: Reply, _body: Json, url: str) -> Response:
    parts: list[Json] = [] if reply.text is None else [{"text": reply.text}]
    parts += [
        {"functionCall": {"id": call.call_id, "name": call.tool, "args": reply.arguments_of(call)}}
        for call in reply.calls
        if not reply.cuts(call)  # the API sends only whole calls
    ]
    model, _, method = url.partition("?")[0].rpartition("/")[2].rpartition(":")
    candidate: Json = {"content": {"role": "model", "parts": parts}, "finishReason": "STOP"}
    if reply.is_malformed:
        candidate = {"finishReason": "MALFORMED_FUNCTION_CALL"}
    elif reply.is_cut:
        content = {"role": "model", "parts": parts} if parts else {"role": "model"}
        candidate = {"content": content, "finishReason": "MAX_TOKENS"}
    response = {
        "candidates": [{**candidate, "index": 0}],
        "usageMetadata": _USAGE,
        "modelVersion": model,
        "responseId": reply.id,
    }
    if method == "generateContent":
        return json_response(200, response)
    return event_stream([response]) if "alt=sse" in url else json_response(200, [response])


API: Final = Api(
    "Gemini's generateContent", _read, _write, json_response(503, _OVERLOADED), _OVERLOADED, parses_calls=True
)
