"""What came again, under other plans or of other sagas, told once."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Mapping
from enum import Enum
from functools import lru_cache
from math import isfinite
from typing import Final

from pydantic import JsonValue

from sagaproof._printable import printable

__all__ = [
    "PathShortener",
    "collapse_errors",
    "group_by_message",
    "one_line",
    "printable",
    "round_time",
    "shorten",
    "show",
    "to_json_value",
]


_DEPTH_MAX: Final = 12
_ADDRESS: Final = re.compile(r" at 0x[0-9a-fA-F]+")


def to_json_value(value: object, *, depth: int = 0) -> JsonValue:
    """The value in JSON's terms: unknown objects by their repr, without addresses, so that runs compare."""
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
    """The value as compact JSON on one line; a text stands without quotes."""
    found = to_json_value(value)
    return one_line(found if isinstance(found, str) else json.dumps(found, ensure_ascii=False))


def one_line(text: str) -> str:
    """The text as one printable line."""
    return printable(" ".join(text.split()))


def round_time(seconds: float) -> float:
    """Virtual time without the dust of binary fractions."""
    return round(seconds, 6)


def shorten(text: str, width: int) -> str:
    """The text, cut to `width` characters with an ellipsis where it is longer."""
    return text if len(text) <= width else text[: max(0, width - 3)].rstrip() + "..."


def _scalar(value: float | str | None) -> JsonValue:
    """Subclasses lose their own ways here: an `IntEnum` or a `str` with a colour is a number or a text."""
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
    except Exception:  # noqa: BLE001  # the value is the user's: whatever its iteration does, the report goes on
        return _encodable(_repr(value))
    return found if isinstance(value, list | tuple) else sorted(found, key=repr)


def _key(key: object) -> str:
    return _encodable(key if isinstance(key, str) else str(to_json_value(key)))


def _repr(value: object) -> str:
    try:
        return _ADDRESS.sub("", repr(value))
    except Exception:  # noqa: BLE001  # the value is the user's: so is its repr
        return f"<{type(value).__name__} without a repr>"


def _encodable(text: str) -> str:
    return str.__str__(text).encode("utf-8", "backslashreplace").decode("utf-8")


_ROOTED: Final = re.compile(r"(?<![\w./:-])(?:[A-Za-z]:)?[/\\](?:[^:<>\"'\n]*[/\\])?(?=[\w.@+-]+\.py\b)")
"""An absolute folder, which may have blanks in it, before the name of a source file."""

_FOLDERS: Final = re.compile(r"(?<![\w./-])(?:[A-Za-z]:)?(?:[\w.@+~-]*[/\\])+(?=[\w.@+-]+\.py\b)")


class PathShortener:
    """Shortens the paths of a report. With `stable` only file names are left: the same on every machine."""

    def __init__(self, *, stable: bool, folder: str | None = None) -> None:
        self._stable = stable
        self._folder = (os.getcwd() if folder is None else folder).rstrip(os.sep) + os.sep  # noqa: PTH109
        self.short = lru_cache(maxsize=4096)(self._short)

    def _short(self, text: str) -> str:
        """The text with each path in it shortened."""
        if self._stable:
            return _FOLDERS.sub("", _ROOTED.sub("", text))
        return text.replace(self._folder, "") if self._folder != os.sep else text


_NAMES_MAX: Final = 3
_UNDER: Final = re.compile(r"under plan '[^']*'")


def collapse_errors(errors: Iterable[str], replays: Mapping[str, str]) -> list[str]:
    """The first of the errors that differ only in the plan, with how many more there are, and its replay."""
    same: dict[str, list[str]] = {}
    for error in errors:
        same.setdefault(_UNDER.sub("", error, count=1), []).append(error)
    return [f"{first}{_more(len(rest))}{_replay(replays.get(first))}" for first, *rest in same.values()]


def _replay(line: str | None) -> str:
    return "" if line is None else f"\n  replay  {line}"


def group_by_message(told: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Pairs of a name and what is said of it: each text once, with the names that it is said of."""
    names: dict[str, list[str]] = {}
    for name, text in told:
        names.setdefault(text, []).append(name)
    return [(_names(list(dict.fromkeys(found))), text) for text, found in names.items()]


def _names(names: list[str]) -> str:
    """All of a few names, the first of many."""
    if len(names) <= _NAMES_MAX:
        return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))
    return f"{', '.join(names[: _NAMES_MAX - 1])} and {len(names) - _NAMES_MAX + 1} more"


def _more(count: int) -> str:
    if not count:
        return ""
    return f" (and under {count} more {'plan' if count == 1 else 'plans'})"
