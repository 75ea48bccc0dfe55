"""Dotted paths into arguments and responses, such as `data.id`."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

_DEPTH_MAX: Final = 3


def read_path(value: Any, path: str) -> Any:
    """Follow a dotted path through keys, list indexes and attributes; return None if it leads nowhere."""
    if isinstance(value, Mapping) and path in value:
        return value[path]
    for step in path.split("."):
        if isinstance(value, Mapping):
            value = value.get(step)
        elif isinstance(value, list | tuple) and step.isdigit():
            value = value[int(step)] if int(step) < len(value) else None
        elif isinstance(value, str | bytes | list) or would_be_invented(value, step):
            value = None
        else:
            value = getattr(value, step, None)
    return value


def would_be_invented(value: object, name: str) -> bool:
    """Whether a Mock would create this attribute when it is read, which changes it and is slow."""
    fields = getattr(value, "__dict__", {})
    if "_mock_children" not in fields or fields.get("_mock_wraps") is not None:
        return False
    return name not in fields and name not in fields["_mock_children"] and not hasattr(type(value), name)


def with_path(value: Mapping[str, Any], path: str, new: object) -> Mapping[str, Any]:
    """Return a copy in which the field at a path of keys has another value."""
    head, _, rest = path.partition(".")
    if path in value or not isinstance(value.get(head), Mapping):
        return {**value, path: new}
    return {**value, head: with_path(value[head], rest, new)}


def without_path(value: Mapping[str, Any], path: str) -> Mapping[str, Any]:
    """Return a copy without the field at a path of keys."""
    head, _, rest = path.partition(".")
    if path in value or not isinstance(value.get(head), Mapping):
        return {name: inner for name, inner in value.items() if name != path}
    return {**value, head: without_path(value[head], rest)}


def field_paths(value: object, depth: int = _DEPTH_MAX) -> Iterator[str]:
    """Yield the paths of the innermost fields of a mapping or an object, for error messages."""
    fields = value if isinstance(value, Mapping) else getattr(value, "__dict__", {})
    for name, inner in fields.items() if depth else ():
        if not str(name).startswith("_"):
            yield from [f"{name}.{path}" for path in field_paths(inner, depth - 1)] or [str(name)]
