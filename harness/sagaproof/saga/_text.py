"""Make untrusted text (a goal, an error, an id) safe to embed in messages."""

import re
from typing import Final

_BREAK: Final = re.compile(r"[^\S ]\s*")
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u200e\u200f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


def on_one_line(text: str) -> str:
    """Replace line breaks, and escape control and bidirectional characters, so text cannot forge lines."""
    return _CONTROL.sub(_visible, _BREAK.sub(" ", text))


def encodable(text: str) -> str:
    """Escape lone surrogates, so that the text can be encoded as UTF-8."""
    return text if text.isascii() else text.encode("utf-8", "backslashreplace").decode()


def _visible(match: re.Match[str]) -> str:
    code = ord(match[0])
    return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}"
