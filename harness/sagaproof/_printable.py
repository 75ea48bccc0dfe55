"""Escape the characters that a terminal would act on, or that would reorder the text around them."""

import json
import re
from typing import Final

_BEYOND_JSON: Final = r"\x7f-\x9f\u200e\u200f\u2028\u2029\u202a-\u202e\u2066-\u2069\ud800-\udfff"
_CONTROL: Final = re.compile(rf"[\x00-\x09\x0b-\x1f{_BEYOND_JSON}]")
_CONTROL_IN_JSON: Final = re.compile(f"[{_BEYOND_JSON}]")
_NOT_ASCII: Final = re.compile(r"[^\x00-\x7e]")


def printable(text: str, encoding: str = "utf-8") -> str:
    """Return the text with control characters, and those that `encoding` lacks, made visible.

    Lines stay lines.
    """
    return _CONTROL.sub(_visible, str.__str__(text)).encode(encoding, "backslashreplace").decode(encoding)


def printable_json(text: str, encoding: str = "utf-8") -> str:
    """Return JSON of the same value, in which those characters are escaped that `json.dumps` lets through."""
    escaped = _CONTROL_IN_JSON if encoding.lower().startswith("utf") else _NOT_ASCII
    return escaped.sub(lambda match: json.dumps(match[0])[1:-1], text)


def _visible(match: re.Match[str]) -> str:
    code = ord(match[0])
    return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}"
