"""Format values, paths and repeated messages for display. Arbitrary user values never make it raise."""

import json
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from enum import Enum
from functools import lru_cache
from math import isfinite
from typing import Final

from pydantic import JsonValue

from sagaproof._printable import printable

__all__ = [
    "PathShortener",
    "group_by_message",
    "one_line",
    "plural",
    "printable",
    "round_time",
    "shorten",
    "show",
    "to_json_value",
]


_DEPTH_MAX: Final = 12
_ADDRESS: Final = re.compile(r" at 0x[0-9a-fA-F]+")
_ROOTED: Final = re.compile(r"(?<![\w./:-])(?:[A-Za-z]:)?[/\\](?:[^:<>\"'\n]*[/\\])?(?=[\w.@+-]+\.py\b)")
"""An absolute directory, possibly with spaces, before the name of a source file."""

_FOLDERS: Final = re.compile(r"(?<![\w./-])(?:[A-Za-z]:)?(?:[\w.@+~-]*[/\\])+(?=[\w.@+-]+\.py\b)")
_NAMES_MAX: Final = 3


def to_json_value(value: object, *, depth: int = 0) -> JsonValue:
    """Convert any value to JSON.

    Unknown objects become their repr without addresses, so that runs compare.
    """
    if isinstance(value, Enum):
        value = value.value
    if value is None or isinstance(value, bool | int | float | str):
        return _scalar(value)
    if depth >= _DEPTH_MAX:
        return "..."
    if isinstance(value, Mapping | list | tuple | set | frozenset):
        return _container(value, depth)
    return _encodable(_repr(value))


def show(value: object) -> str:
    """Format a value as compact JSON on one line, or a string without quotes."""
    found = to_json_value(value)
    return one_line(found if isinstance(found, str) else json.dumps(found, ensure_ascii=False))


def one_line(text: str) -> str:
    """Collapse whitespace and escape control characters."""
    return printable(" ".join(text.split()))


def round_time(seconds: float) -> float:
    """Round away floating-point noise in virtual time."""
    return round(seconds, 6)


def listed(names: Sequence[str]) -> str:
    """Return `a`, `a and b` or `a, b and c`."""
    return " and ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))


def plural(count: int, noun: str) -> str:
    """Return `1 run` or `2 runs`."""
    return f"{count} {noun}{'' if count == 1 else 's'}"


def shorten(text: str, width: int) -> str:
    """Truncate `text` to `width` characters, with an ellipsis."""
    return text if len(text) <= width else text[: max(0, width - 3)].rstrip() + "..."


def _scalar(value: float | str | None) -> JsonValue:
    """Convert to the built-in type, bypassing anything a subclass overrides."""
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, int):
        return int.__int__(value)
    if isinstance(value, float):
        return float.__float__(value) if isfinite(value) else float.__repr__(value)
    return _encodable(value)


def _container(value: object, depth: int) -> JsonValue:
    try:
        if isinstance(value, Mapping):
            return {_key(key): to_json_value(inner, depth=depth + 1) for key, inner in value.items()}
        assert isinstance(value, list | tuple | set | frozenset)
        found = [to_json_value(inner, depth=depth + 1) for inner in value]
    except Exception:  # noqa: BLE001  # iterating a user's value can raise anything
        return _encodable(_repr(value))
    return found if isinstance(value, list | tuple) else sorted(found, key=repr)


def _key(key: object) -> str:
    return _encodable(key if isinstance(key, str) else str(to_json_value(key)))


def _repr(value: object) -> str:
    try:
        return _ADDRESS.sub("", repr(value))
    except Exception:  # noqa: BLE001  # a user's repr can raise anything
        return f"<{type(value).__name__} without a repr>"


def _encodable(text: str) -> str:
    return str.__str__(text).encode("utf-8", "backslashreplace").decode("utf-8")


class PathShortener:
    """Makes paths relative to the working directory or, with `stable`, reduces them to file names."""

    def __init__(self, *, stable: bool, folder: str | None = None) -> None:
        self._stable = stable
        self._folder = (os.getcwd() if folder is None else folder).rstrip(os.sep) + os.sep  # noqa: PTH109
        self.short = lru_cache(maxsize=4096)(self._short)

    def _short(self, text: str) -> str:
        if self._stable:
            return _FOLDERS.sub("", _ROOTED.sub("", text))
        return text.replace(self._folder, "") if self._folder != os.sep else text


def group_by_message(messages: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Merge (name, message) pairs that have the same message, joining their names."""
    names: dict[str, list[str]] = {}
    for name, text in messages:
        names.setdefault(text, []).append(name)
    return [(_names(list(dict.fromkeys(found))), text) for text, found in names.items()]


def _names(names: list[str]) -> str:
    if len(names) <= _NAMES_MAX:
        return listed(names)
    return f"{', '.join(names[: _NAMES_MAX - 1])} and {len(names) - _NAMES_MAX + 1} more"
