"""Convert responses to JSON for the journal, and check that arguments survive the round trip."""

import dataclasses
import json
import math
from collections.abc import Iterator, Mapping
from contextlib import suppress
from enum import Enum
from typing import Any, Final, NamedTuple

from pydantic import BaseModel
from pydantic_core import to_jsonable_python

from sagaproof.saga._tools.client_errors import attribute, is_a
from sagaproof.saga._tools.reference_paths import read_path, reference_path, with_value_at
from sagaproof.saga.journal import to_text

_DEPTH_MAX: Final = 100
_SECRETS: Final = ("pydantic.SecretStr", "pydantic.SecretBytes", "pydantic.Secret")
_CONTAINERS: Final = (list, tuple, set, frozenset)


class SerializedResponse(NamedTuple):
    """A response as JSON, its reference, and a note on what was left out."""

    value: Any
    ref: Any
    note: str | None


def serialize_response(response: object, ref: str | None = None) -> SerializedResponse:
    """Convert a response to JSON, omitting only the parts that have no JSON form. Never raises.

    `ref` names the field or attribute that holds the reference, or is a dotted path to it.
    """
    if isinstance(response, SerializedResponse):  # by the process that made the call
        return response
    lost: dict[tuple[str, ...], str] = {}
    value = _convert(response, (), (), lost)
    found = None
    if ref is not None:
        path = reference_path(value, ref, response)
        found = None if path in lost else read_path(value, path)
        original = read_path(response, path)
        if holds_secret(original):
            found = None
        elif found is None and original is not None and (found := _as_reference(original)) is not None:
            lost.pop(path, None)
            value = with_value_at(value, path, found)
    parts = ", ".join(f"{'.'.join(path) or 'the object'} ({kind})" for path, kind in list(lost.items())[:5])
    return SerializedResponse(
        value, found, f"omitted, because it cannot be stored as JSON: {parts}" if lost else None
    )


def holds_secret(value: object, depth: int = _DEPTH_MAX, seen: set[int] | None = None) -> bool:
    """Return whether a value contains a pydantic secret type, whose JSON form is a row of asterisks."""
    seen = set() if seen is None else seen
    if value is None or isinstance(value, str | int) or not depth or id(value) in seen:
        return False
    seen.add(id(value))
    fields = _fields(value)
    inner = fields.values() if fields is not None else value if isinstance(value, _CONTAINERS) else ()
    return is_a(value, *_SECRETS) or any(holds_secret(item, depth - 1, seen) for item in inner)


def _convert(
    value: Any, path: tuple[str, ...], above: tuple[int, ...], lost: dict[tuple[str, ...], str]
) -> Any:
    if value is None or type(value) in {str, bool} or (type(value) is int and value.bit_length() <= 64):
        return value
    if len(path) < _DEPTH_MAX and id(value) not in above:
        above = (*above, id(value))
        with suppress(Exception):  # a caller's object; the effect of the call is there all the same
            if isinstance(value, _CONTAINERS):
                return [_convert(one, (*path, str(at)), above, lost) for at, one in enumerate(value)]
            # pydantic would drain a stream.
            if not isinstance(value, Mapping) and not callable(attribute(value, "read")):
                with suppress(Exception):
                    to_text(plain := to_jsonable_python(value))
                    return plain
            if is_a(value, "httpx.Response", "requests.Response"):
                return _convert(value.json(), path, above, lost)
            if (fields := _fields(value)) is not None:
                named = {_key_text(name): inner for name, inner in fields.items()}
                return {name: _convert(inner, (*path, name), above, lost) for name, inner in named.items()}
    lost[path] = type(value).__name__
    return None


def _fields(value: Any) -> Mapping[Any, Any] | None:
    """Return the fields of a mapping, a model, a dataclass or an SDK object with `to_dict()`."""
    if isinstance(value, Mapping):
        return value
    with suppress(Exception):  # a caller's object
        if isinstance(value, BaseModel):
            declared = type(value).model_fields
            return {name: one for name, one in value if name not in declared or not declared[name].exclude}
        if dataclasses.is_dataclass(value):
            return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
        if isinstance(found := value.to_dict(), Mapping):
            return found
    return None


def _key_text(key: object) -> str:
    return key if type(key) is str else next(iter(to_jsonable_python({key: None}, fallback=str)))


def _as_reference(value: object) -> Any:
    """Return the JSON form of a reference, or the text of an id class that defines one, such as ObjectId."""
    plain, _, note = serialize_response(value)
    if note is None:
        return plain
    if any("__str__" in vars(kind) for kind in type(value).__mro__[:-1]):
        with suppress(Exception):  # a caller's object
            return str(value)
    return None


_MASKED: Final = (
    "has a secret type, which would be journalled as asterisks. Read the secret inside the tool, or annotate "
    "it as str and name it in Runtime(redact=...)"
)
_EXCLUDED: Final = "is excluded from serialization, so the journal would lack it. Remove exclude="
_LAZY: Final = "is an iterator, which journalling would consume. Annotate it as a list"
_NOT_A_SCHEMA: Final = frozenset({"default", "metadata", "expected", "serialization", "config"})


def unjournalled_field(model: type[BaseModel]) -> str | None:
    """Name a field of a model, at any depth, of which no value can be journalled, and say what to do."""
    names = {name: field.alias or name for name, field in model.model_fields.items()}
    for name, problem in _problems(model.__pydantic_core_schema__, ""):
        return f"the argument field {names.get(name, name)!r} {problem}"
    return None


def _problems(schema: object, name: str) -> Iterator[tuple[str, str]]:
    """Walk a core schema, which covers models, dataclasses, TypedDicts and containers alike."""
    if isinstance(schema, list | tuple):
        for inner in schema:
            yield from _problems(inner, name)
    if not isinstance(schema, dict):
        return
    name = schema["name"] if schema.get("type") == "dataclass-field" else name
    serializer = (schema.get("serialization") or {}).get("function")
    if serializer is not None and not str(getattr(serializer, "__module__", "")).startswith("pydantic"):
        return  # what the user's serializer writes is checked with each call
    problems = {
        _MASKED: "secret" in getattr(serializer, "__qualname__", "").lower(),
        _EXCLUDED: schema.get("serialization_exclude"),
        _LAZY: schema.get("type") == "generator",
    }
    yield from ((name, problem) for problem, is_so in problems.items() if is_so)
    for key, inner in schema.items():
        if key in {"fields", "choices"} and isinstance(inner, dict):
            for field, of_field in inner.items():
                yield from _problems(of_field, field if key == "fields" else name)
        elif key not in _NOT_A_SCHEMA:
            yield from _problems(inner, name)


def is_plain(value: object) -> bool:
    """Return whether a value consists of JSON types only."""
    if type(value) is dict:
        return all(type(name) is str and is_plain(inner) for name, inner in value.items())
    if type(value) is list:
        return all(map(is_plain, value))
    return value is None or type(value) in {str, int, bool} or (type(value) is float and math.isfinite(value))


def is_same(one: Any, other: Any) -> bool:
    """Compare by content. A tuple equals the list that it becomes in JSON."""
    if isinstance(one, list | tuple) and isinstance(other, list | tuple):
        return len(one) == len(other) and all(map(is_same, one, other, strict=False))
    if isinstance(one, Mapping) and isinstance(other, Mapping):
        return one.keys() == other.keys() and all(is_same(one[name], other[name]) for name in one)
    if one is not other and type(one) is type(other) and (fields := _attributes(one)) is not None:
        return is_same(fields, _attributes(other))
    with suppress(ValueError, TypeError):  # an array has no truth value
        return one is other or bool(one == other)
    return type(one) is type(other)


def _attributes(value: Any) -> dict[str, Any] | None:
    """Return the content of an object whose `==` looks at more, or at its identity only."""
    if isinstance(value, BaseModel):
        return dict(value)
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    has_eq = isinstance(value, Enum) or any("__eq__" in vars(kind) for kind in type(value).__mro__[:-1])
    return None if has_eq else getattr(value, "__dict__", {})


def is_same_but_for_order(one: Any, other: Any) -> bool:
    """Compare two JSON values, ignoring the order within lists."""
    return bool(_unordered(one) == _unordered(other))


def with_sorted_sets(plain: Any, python: Any) -> Any:
    """Sort the lists in `plain` that are sets in `python`: the order of a set differs between processes."""
    if isinstance(plain, list) and isinstance(python, set | frozenset):
        return _sorted(plain)
    if isinstance(plain, list) and isinstance(python, list | tuple) and len(plain) == len(python):
        return list(map(with_sorted_sets, plain, python, strict=False))
    if isinstance(plain, dict) and isinstance(python, dict) and len(plain) == len(python):
        return dict(
            zip(plain, map(with_sorted_sets, plain.values(), python.values(), strict=False), strict=True)
        )
    return plain


def _unordered(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _unordered(inner) for name, inner in value.items()}
    return _sorted(list(map(_unordered, value))) if isinstance(value, list) else value


def _sorted(items: list[Any]) -> list[Any]:
    try:
        return sorted(items)
    except TypeError:
        return sorted(items, key=lambda item: json.dumps(item, sort_keys=True))
