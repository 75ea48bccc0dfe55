"""Follow the `ref` of a tool into a response: one name, or a dotted path such as `data.0.id`."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from sagaproof.saga._tools.client_errors import attribute

type Path = tuple[str, ...]


def reference_path(value: object, ref: str, response: object = None) -> Path:
    """Return the parts of `ref`, given the JSON `value` of a `response`. The key `@odata.id` is one part."""
    is_key = (isinstance(value, dict) and ref in value) or _read_part(response, ref) is not None
    return (ref,) if is_key else tuple(ref.split("."))


def read_path(value: Any, path: Path) -> Any:
    """Return what is at a path of keys, attributes and indexes, or None. Never raises."""
    for part in path:
        value = _read_part(value, part)
    return value


def _read_part(value: Any, part: str) -> Any:
    if isinstance(value, Mapping):
        with suppress(Exception):  # a caller's mapping
            return value.get(part)
    if isinstance(value, list | tuple) and part.isdecimal():
        return value[int(part)] if int(part) < len(value) else None
    found = None if value is None else attribute(value, part)
    return None if callable(found) else found


def with_value_at(data: Any, path: Path, value: Any) -> Any:
    """Return a copy of JSON data with a value at a path, and with the objects that lead to it."""
    if not path:
        return value
    part, inner = path[0], with_value_at(_read_part(data, path[0]), path[1:], value)
    if isinstance(data, list) and part.isdecimal() and int(part) < len(data):
        return [inner if index == int(part) else item for index, item in enumerate(data)]
    return {**data, part: inner} if isinstance(data, dict) else {part: inner}


def with_reference(redacted: Any, plain: Any, path: Path) -> Any:
    """Return redacted JSON data in which the reference is readable, and nothing else that was hidden."""
    reference = read_path(plain, path)
    return redacted if reference is None else with_value_at(redacted, path, reference)
