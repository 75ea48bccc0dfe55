"""Keys: what a call, an undo or a case is called outside, each of them by a name that no other has."""

from __future__ import annotations

import hashlib
import json
import re
from typing import Any, Final
from urllib.parse import quote

__all__ = ["UNDO_SUFFIX", "desk_key_field", "escape_part", "id_problem", "join_key", "key_of", "key_of_read"]

UNDO_SUFFIX = "/undo"
"""What the key of an undo has more than that of its call; no id of a call ends so."""

_UNESCAPED: Final = "".join(chr(sign) for sign in range(0x20, 0x7F) if chr(sign) not in "%/")
_LENGTH_MAX: Final = 255
"""Stripe's limit."""
_DIGEST_MARKER: Final = "%7E"
"""An escape that no id produces, since "~" is written as it is."""


def escape_part(name: str) -> str:
    """A name as one part of a key: a slash in it does not look like one between two parts."""
    return quote(name, safe=_UNESCAPED)


def join_key(saga: str, within: str) -> str:
    """Join two names in printable ASCII: "a" and "b/c" give another text than "a/b" and "c"."""
    return f"{escape_part(saga)}/{quote(within, safe=_UNESCAPED + '/')}"


def key_of(saga: str, within: str) -> str:
    """The key of something within a saga: a valid header value of at most 255 characters."""
    return _fit_header(join_key(saga, within))


def key_of_read(saga: str, call_id: str, tool: str, args: dict[str, Any]) -> str:
    """The key of a read. Reads are not journalled, so nothing else stops two of them from sharing an id."""
    digest = _digest(json.dumps([tool, args], sort_keys=True))[:16]
    return _fit_header(f"{join_key(saga, call_id)}{_DIGEST_MARKER}{digest}")


def desk_key_field(saga: str, within: str) -> dict[str, str]:
    """What a record must store of its desk key. Without the field, the key is `joined(saga, within)`."""
    key = key_of(saga, within)
    return {} if key == join_key(saga, within) else {"key": key}


def _fit_header(key: str) -> str:
    """Escape a space at either end, which HTTP would strip, and shorten a long key with a digest."""
    if key != key.strip():
        key = re.sub(r"^ | $", "%20", key)
    if len(key) <= _LENGTH_MAX:
        return key
    tail = _DIGEST_MARKER + _digest(key)
    return re.sub(r"%.?$", "", key[: _LENGTH_MAX - len(tail)]) + tail


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def id_problem(name: object) -> str | None:
    """Why something cannot be an id, of which keys are made; None if it can."""
    if not isinstance(name, str):
        return "it is no text"
    half = next((place for place, sign in enumerate(name, start=1) if "\ud800" <= sign <= "\udfff"), None)
    if half is None:
        return None
    return f"character {half} is half a character (a lone surrogate). Use an id that UTF-8 can hold"
