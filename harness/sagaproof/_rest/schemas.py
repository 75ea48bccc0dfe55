"""Read the schemas of an OpenAPI document, and check single values against them."""

import re
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final

lazy from jsonschema import Draft202012Validator as Validator

type Schema = Mapping[str, Any]

_DEPTH_MAX: Final = 10
"""References and the parts of `allOf` may form a cycle."""

_NULL: Final = {"type": "null"}
_TYPES: Final[dict[object, Any]] = {
    "array": list,
    "boolean": bool,
    "integer": int,
    "null": type(None),
    "number": int | float,
    "object": dict,
    "string": str,
}
_LIMITS: Final = (
    *("minLength", "maxLength", "pattern", "format"),
    *("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"),
)


class Schemas:
    """Vendors' documents are often invalid somewhere, so a part of the wrong type counts as absent."""

    def __init__(self, look_up: Callable[[str], Any]) -> None:
        self._look_up = look_up
        self._flat: dict[tuple[int, int], tuple[object, Schema]] = {}
        """By the id of a node and the number of its alternative. Keeping the node keeps its id unique."""

    def resolved(self, node: object) -> Schema:
        """Return what a node refers to. A reference to another file or to nothing adds nothing."""
        siblings: dict[str, Any] = {}
        for _ in range(_DEPTH_MAX):
            reference = as_mapping(node).get("$ref")
            if not isinstance(reference, str):
                return {**as_mapping(node), **siblings} if siblings else as_mapping(node)
            # OpenAPI 3.0 ignores the siblings of a reference, so one may narrow a schema but not allow null.
            own = {name: one for name, one in as_mapping(node).items() if name not in {"$ref", "nullable"}}
            siblings = own | siblings
            node = self._look_up(reference)
        return {}

    def flat(self, node: object, option: int = 0, depth: int = 0) -> Schema:
        """Return a schema with all parts of `allOf`, and with one of its alternatives.

        It always has `properties`, `required`, `nullable`, `limits` and the number of its `options`.
        """
        if (id(node), option) not in self._flat:
            self._flat[id(node), option] = (node, self._flattened(node, option, depth))
        return self._flat[id(node), option][1]

    def _flattened(self, node: object, option: int, depth: int) -> Schema:
        schema = dict(self.resolved(node))
        options = as_sequence(schema.get("oneOf") or schema.get("anyOf"))
        others = [one for one in options if one != _NULL] or list(options)
        kinds = as_sequence(schema.get("type"))
        has_null = schema.get("type") == "null" or "null" in kinds or len(others) < len(options)
        is_nullable = has_null or schema.get("nullable") is True
        if isinstance(schema.get("type"), list | dict):
            schema["type"] = next((str(kind) for kind in kinds if kind != "null"), "null" if kinds else None)
        properties = dict(as_mapping(schema.get("properties")))
        required = list(as_sequence(schema.get("required")))
        parts = [*as_sequence(schema.get("allOf")), *others[option : option + 1]]
        for part in (self.flat(one, 0, depth + 1) for one in parts if depth < _DEPTH_MAX):
            for name, inner in part["properties"].items():
                # A subtype often narrows a field of its base, as with `enum: [card]`.
                properties[name] = {"allOf": [properties[name], inner]} if name in properties else inner
            required += part["required"]
            if len(others) == len(options) and "type" in part:
                is_nullable = part["nullable"] and (is_nullable or "type" not in schema)
            schema = {**part, **schema} | ({"type": "null"} if part.get("type") == "null" else {})
        if "enum" in schema and None not in as_sequence(schema["enum"]):
            is_nullable = len(others) < len(options)
        return schema | {
            "properties": {str(name): inner for name, inner in properties.items()},
            "required": list(dict.fromkeys(map(str, required))),
            "nullable": is_nullable,
            "limits": _limits_of(schema),
            "options": len(others),
        }

    def content_of(self, node: object) -> object:
        """Return the node with the schema of a request body or a response, or None."""
        for media_type, content in as_mapping(self.resolved(node).get("content")).items():
            schema = as_mapping(content).get("schema")
            if schema and any(word in str(media_type) for word in ("json", "form", "*/*")):
                return schema if self.resolved(schema) else None
        return None

    def best_option(self, node: object, fields: Mapping[str, Any]) -> Schema:
        """Return the alternative of a schema that takes the most of these fields."""
        first = self.flat(node)
        if first["options"] < 2:
            return first

        def fit(schema: Schema) -> int:
            shared = [name for name in schema["properties"] if name in fields]
            return sum(
                1 if accepts(self.flat(schema["properties"][one]), fields[one]) else -1 for one in shared
            )

        return max((self.flat(node, option) for option in range(first["options"])), key=fit)


def accepts(schema: Schema, value: object) -> bool:
    """Return whether a flat schema allows a value. The contents of a list or an object are not checked."""
    if value is None:
        return bool(schema["nullable"])
    kind = schema.get("type") or ("object" if schema["properties"] else None)
    if not isinstance(value, _TYPES.get(kind, object)):
        return False
    if isinstance(value, bool) and kind in {"integer", "number"}:
        return False
    if value not in as_sequence(schema.get("enum", [value])) or value != schema.get("const", value):
        return False
    return (
        not schema["limits"] or not isinstance(value, str | int | float) or is_within(schema["limits"], value)
    )


type Limits = tuple[tuple[str, str | int | float], ...]
"""The keywords that restrict a text or a number, with their values."""


def _limits_of(schema: Schema) -> Limits:
    limits = {name: schema[name] for name in _LIMITS if name in schema}
    for exclusive, inclusive in (("exclusiveMinimum", "minimum"), ("exclusiveMaximum", "maximum")):
        if limits.get(exclusive) is True:  # OpenAPI 3.0 has a flag where JSON Schema has a number
            limits[exclusive] = limits.pop(inclusive, None)
    return tuple((name, value) for name, value in limits.items() if type(value) in _types_of_limit(name))


def _types_of_limit(name: str) -> tuple[type, ...]:
    return (str,) if name in {"pattern", "format"} else (int, float)


@lru_cache(maxsize=8192, typed=True)
def is_within(limits: Limits, value: str | float) -> bool:
    """Return whether a text or a number keeps to some limits. A limit that makes no sense is none."""
    try:
        return bool(Validator(dict(limits), format_checker=Validator.FORMAT_CHECKER).is_valid(value))
    except re.error, ArithmeticError:  # such as `\p{L}`, which Python lacks
        return True


def as_mapping(value: object) -> Schema:
    """Return a part of a document if it is a mapping, or else an empty one."""
    return value if isinstance(value, dict) else {}


def as_sequence(value: object) -> Sequence[Any]:
    """Return a part of a document if it is a list, or else an empty one."""
    return value if isinstance(value, list) else []
