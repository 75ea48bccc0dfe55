"""Validate and convert the nested parameters of a request, which arrive as strings and dicts.

A schema is `str`, `int`, `bool`, `float`, a `range` of integers, a tuple of all valid strings, a dict of
fields, a list with the schema of its entries and optionally their greatest number, or one of the classes
below. The field "*" stands for any other. An empty string clears a value, and becomes None.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from sagaproof import Refusal

INERT: Final = "inert"
"""Any value. It is a label, or changes only what Stripe shows to the customer."""
METADATA: Final = "metadata"

_INTEGER: Final = re.compile(r"-?[0-9]{1,18}")
_NUMBER: Final = re.compile(r"-?[0-9]{1,12}(\.[0-9]{1,12})?")
_BOOLEANS: Final = {"true": True, "false": False}
_METADATA_LIMITS: Final = (50, 40, 500)


@dataclass(frozen=True)
class Required:
    """A field that must have a value."""

    schema: Any


@dataclass(frozen=True)
class NotEmpty:
    """An optional field that cannot be cleared."""

    schema: Any


@dataclass(frozen=True)
class Until:
    """A field that Stripe has removed in this version."""

    version: str
    schema: Any
    code: str = "unknown_field"


@dataclass(frozen=True)
class Text:
    """A string that matches a pattern."""

    pattern: str
    description: str


class Only:
    """The values that are modelled. Stripe has others, so they are a usage error and not a rejection."""

    def __init__(self, *values: str) -> None:
        self.values = values


class Either:
    """The first of several schemas that accepts the value."""

    def __init__(self, *schemas: Any) -> None:
        self.schemas = schemas


def invalid(message: str) -> Refusal:
    """Return the error for a parameter that fails validation."""
    return Refusal(400, "invalid_parameter", message)


class Parser:
    """Converts the values of one request. Converting a value again leaves it as it is.

    `unmodelled` is called with the path of what the schema lacks. If it returns, the value is kept.
    """

    def __init__(self, version: str, unmodelled: Callable[[str], None]) -> None:
        self._version = version
        self._unmodelled = unmodelled

    def fields(self, schema: Mapping[str, Any], given: Mapping[str, Any], path: str = "") -> dict[str, Any]:
        """Convert a dict. At the top level, the route has already refused unknown names."""
        found = dict(given)
        for name, value in given.items():
            place = f"{path}[{name}]" if path else name
            inner = schema.get(name, schema.get("*"))
            if inner is not None:
                found[name] = self._value(inner, value, place)
            elif path:
                self._unmodelled(place)
        for name, inner in schema.items():
            if type(inner) is Required and found.get(name) is None:
                place = f"{path}[{name}]" if path else name
                raise Refusal(400, "missing_field", f"The request needs '{place}'")
        return found

    def _value(self, schema: Any, value: Any, path: str) -> Any:
        if isinstance(schema, Until) and self._version >= schema.version:
            message = f"Unknown parameter: {path} is not part of API version {self._version}."
            raise Refusal(400, schema.code, message)
        if value == "" and isinstance(schema, NotEmpty):
            raise invalid(f"Invalid value: {path} is empty, and cannot be unset.")
        if isinstance(schema, Required | NotEmpty | Until):
            schema = schema.schema
        return None if value is None or value == "" else self._converted(schema, value, path)

    def _converted(self, schema: Any, value: Any, path: str) -> Any:
        if isinstance(schema, Either):
            return self._either(schema, value, path)
        if isinstance(schema, dict):
            if not isinstance(value, Mapping):
                raise invalid(f"Invalid value: {path} is not an object.")
            return self.fields(schema, value, path)
        if isinstance(schema, list):
            return self._entries(schema, value, path)
        if isinstance(schema, Only):
            if value not in schema.values:
                self._unmodelled(f"{path}={value}")
            return value
        return _leaf(schema, value, path)

    def _either(self, either: Either, value: Any, path: str) -> Any:
        is_object = isinstance(value, Mapping)
        schemas = [one for one in either.schemas if isinstance(one, dict) == is_object] or either.schemas
        for schema in schemas[:-1]:
            try:
                return self._value(schema, value, path)
            except Refusal:
                continue
        return self._value(schemas[-1], value, path)

    def _entries(self, schema: list[Any], value: Any, path: str) -> list[Any]:
        entries = list(value.values()) if _is_indexed(value) else value
        if not isinstance(entries, list) or "" in entries:
            raise invalid(f"Invalid value: {path} is not a list of values.")
        if len(schema) > 1 and len(entries) > schema[1]:
            raise invalid(f"Invalid value: {path} is a list of {len(entries)}, and the limit is {schema[1]}.")
        return [self._value(schema[0], entry, f"{path}[{at}]") for at, entry in enumerate(entries)]


def _leaf(schema: Any, value: Any, path: str) -> Any:
    if schema is INERT:
        return _untyped(value)
    if schema is METADATA:
        return _metadata(value)
    if schema is bool and str(value).lower() in _BOOLEANS:
        return _BOOLEANS[str(value).lower()]
    if schema is float and (isinstance(value, float) or _NUMBER.fullmatch(str(value))):
        return float(value)
    is_integer = (schema is int or isinstance(schema, range)) and _INTEGER.fullmatch(str(value))
    if is_integer and (schema is int or int(value) in schema):
        return int(value)
    if isinstance(value, str) and _accepts_text(schema, value):
        return value
    raise invalid(f"Invalid value: {path} is {value!r}, and must be {_expected(schema)}.")


def _accepts_text(schema: Any, text: str) -> bool:
    if isinstance(schema, Text):
        return re.fullmatch(schema.pattern, text, re.DOTALL) is not None
    return schema is str or (isinstance(schema, tuple) and text in schema)


def _expected(schema: Any) -> str:
    if isinstance(schema, range):
        return f"an integer from {schema.start} to {schema.stop - 1}"
    if isinstance(schema, tuple):
        return f"one of {', '.join(schema)}"
    if isinstance(schema, Text):
        return schema.description
    return {str: "a string", int: "an integer", float: "a number", bool: "true or false"}[schema]


def _is_indexed(value: Any) -> bool:
    return isinstance(value, Mapping) and all(str(key).isdigit() for key in value)


def _untyped(value: Any) -> Any:
    """Restore the lists and the switches of a value whose fields are not declared."""
    if not isinstance(value, Mapping):
        return None if value == "" else value
    if _is_indexed(value):
        return [_untyped(one) for one in value.values()]
    return {
        name: str(one).lower() == "true" if name == "enabled" else _untyped(one)
        for name, one in value.items()
    }


def _metadata(given: Any) -> dict[str, str]:
    keys_max, key_max, value_max = _METADATA_LIMITS
    error = invalid("Metadata has at most 50 keys of 40 characters, with strings of 500 characters.")
    if not isinstance(given, Mapping) or len(given) > keys_max:
        raise error
    for key, value in given.items():
        if len(key) > key_max or not isinstance(value, str) or len(value) > value_max:
            raise error
    return dict(given)
