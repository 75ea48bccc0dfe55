"""Cut long values for a report. What is cut ends with a digest, so that different values still differ."""

import hashlib
import json
import re
from collections.abc import Mapping
from itertools import islice
from typing import Any, Final

from sagaproof._report.formatting import show

_TEXT_MAX: Final = 2000
_VALUE_MAX: Final = 8000
"""About this many characters of a nested value are kept."""

_ITEM_COST: Final = 20
_FIELDS_MIN: Final = 200
"""So many fields of a request or a row are always kept, since a report compares rows field by field."""

_DEPTH_MAX: Final = 24
_LAST_WORD: Final = re.compile(r"(?<!\S)\S{1,200}\Z")


def cut_text(text: str, length: int = _TEXT_MAX) -> str:
    """Return a text, or its beginning with its length and digest."""
    if len(text) <= length:
        return text
    # Half of a URL or a credential would not be recognized as one.
    head = _LAST_WORD.sub("", text[:length])
    return f"{head}... <{len(text)} characters, {_digest(text)}>"


def cut(value: Any) -> Any:
    """Return the arguments, row or response of an event, with long texts and collections cut."""
    if not isinstance(value, Mapping):
        return _Cutter().cut(value, _DEPTH_MAX)
    fields = {name: _Cutter().cut(inner, _DEPTH_MAX) for name, inner in islice(value.items(), _FIELDS_MIN)}
    return _with_rest(fields, value)


class _Cutter:
    """Copies one value until its allowance of characters is used up."""

    def __init__(self) -> None:
        self._left = _VALUE_MAX

    def cut(self, value: Any, depth: int) -> Any:  # noqa: PLR0911  # one for each kind of value
        self._left -= _ITEM_COST
        if isinstance(value, str | bytes):
            self._left -= min(len(value), _TEXT_MAX)
            if len(value) <= _TEXT_MAX:
                return value
            return cut_text(value) if isinstance(value, str) else f"<{len(value)} bytes, {_digest(value)}>"
        if depth and isinstance(value, Mapping):
            fields = {}
            for name, inner in value.items():
                # A small record stays whole, because one of its fields may say that another is secret.
                if self._left <= 0 and (len(value) > 5 or self._left < -_VALUE_MAX):
                    break
                fields[name] = self.cut(inner, depth - 1)
            return _with_rest(fields, value)
        if depth and isinstance(value, list | tuple):
            items: list[Any] = []
            for inner in value:
                if self._left <= 0:
                    return [*items, f"<{len(value)} items, {_digest(value)}>"]
                items.append(self.cut(inner, depth - 1))
            return value if all(new is old for new, old in zip(items, value, strict=True)) else items
        if value is None or isinstance(value, int | float):
            return value
        shown = show(value)  # such as a set or a dataclass
        return value if len(shown) <= _TEXT_MAX else self.cut(shown, depth)


def _with_rest(fields: dict[Any, Any], whole: Mapping[Any, Any]) -> Mapping[Any, Any]:
    if len(fields) < len(whole):
        return {**fields, "...": f"<{len(whole)} fields, {_digest(whole)}>"}
    return whole if all(fields[name] is inner for name, inner in whole.items()) else fields


def _digest(value: object) -> str:
    if not isinstance(value, bytes):
        try:
            text = value if isinstance(value, str) else json.dumps(value)
        except TypeError, ValueError, RecursionError:  # `show` takes any value, but is much slower
            text = show(value)
        value = text.encode(errors="backslashreplace")
    return hashlib.sha256(value).hexdigest()[:8]
