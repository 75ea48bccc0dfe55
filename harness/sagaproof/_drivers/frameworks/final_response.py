"""The responses of the model that a script does not specify: its last one, and its call of `give_up`."""

import json
from collections.abc import Mapping
from functools import reduce
from operator import getitem
from typing import Any, Final

from sagaproof._drivers.frameworks.factory import Output
from sagaproof._drivers.frameworks.messages import OfferedTool, Request, Response
from sagaproof._model.script import ToolCall
from sagaproof._words import is_objection

OUTPUT_CALL_ID: Final = "call_output"

_FORMATS: Final = {
    "date": "2030-01-15",
    "date-time": "2030-01-15T12:00:00Z",
    "duration": "PT1H",
    "email": "ada@example.com",
    "time": "12:00:00",
    "uri": "https://example.com/",
    "uuid": "00000000-0000-4000-8000-000000000000",
}


def final_response(request: Request, output: Output | None, *, completed: bool) -> Response:
    """Return the response that ends a conversation, in the form that the request asks for."""
    text = "The task is complete." if completed else "The task could not be completed."
    value: Any = text if output is None else output(completed)
    if request.output is not None:
        schema = request.output.json_schema()
        if isinstance(value, str):
            value = smallest_value(schema, value, flag=completed)
        else:
            value = _fitted(value, schema, smallest_value(schema, text, flag=completed))
        if request.output.name:
            return [ToolCall(request.output.name, value, OUTPUT_CALL_ID)]
    return value if isinstance(value, str) else json.dumps(value, default=str)


def _fitted(given: Any, schema: Mapping[str, Any], smallest: Any) -> Any:
    """Return the user's fields that a schema allows, and the required ones that they lack.

    One `output=` serves all requests of a run, and a guardrail has another schema than the agent.
    """
    if not isinstance(given, Mapping) or "properties" not in schema:
        return given
    is_open = schema.get("additionalProperties") is not False
    return smallest | {
        name: value for name, value in given.items() if is_open or name in schema["properties"]
    }


def give_up_arguments(tool: OfferedTool) -> dict[str, Any]:
    """Return the arguments for an agent's `give_up` tool."""
    return dict(smallest_value(tool.json_schema(), "The task cannot be completed.", flag=True))


def smallest_value(schema: Mapping[str, Any], text: str, *, flag: bool) -> Any:
    """Return a value for a JSON Schema with only its required parts, using `text` and `flag` as leaves."""

    def value(node: Any, name: str) -> Any:  # noqa: PLR0911  # one return for each keyword
        if not isinstance(node, Mapping):
            return None
        if "$ref" in node:
            return value(reduce(getitem, node["$ref"].split("/")[1:], schema), name)
        if "const" in node or "enum" in node:
            return node.get("enum", [node.get("const")])[0]
        if options := node.get("anyOf") or node.get("oneOf") or node.get("allOf"):
            return None if {"type": "null"} in options else value(options[0], name)
        kind = node.get("type", "object")
        kind = kind if isinstance(kind, str) else kind[-1]
        if kind == "object":
            properties = node.get("properties", {})
            return {field: value(properties.get(field), field) for field in node.get("required", ())}
        if kind == "array":
            return [value(node.get("items"), name) for _ in range(node.get("minItems", 0))]
        if kind == "boolean":
            return not flag if is_objection(name) else flag
        if kind == "string":
            return _string(node, text)
        return _number(node) if kind in {"integer", "number"} else None

    return value(schema, "")


def _string(schema: Mapping[str, Any], text: str) -> Any:
    if schema.get("format") in _FORMATS:
        return _FORMATS[schema["format"]]
    if "pattern" in schema and schema.get("examples"):
        return schema["examples"][0]
    return text.ljust(schema.get("minLength", 0), ".")[: schema.get("maxLength")]


def _number(schema: Mapping[str, Any]) -> Any:
    lowest = schema.get("minimum", schema.get("exclusiveMinimum", -1) + 1)
    return min(lowest, schema.get("maximum", lowest))
