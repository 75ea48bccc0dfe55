"""Derive unique idempotency keys for calls, undos and cases."""

import hashlib
import json
import re
from collections.abc import Container
from typing import Any, Final
from urllib.parse import quote

UNDO_SUFFIX = "/undo"
"""Appended to a call id to form the key of its undo. Call ids may not end with it."""

DESK_PREFIX: Final = "desk:"
"""Sets a desk's keys apart among the spent keys, since a call may have the id "case"."""

_UNESCAPED: Final = "".join(chr(sign) for sign in range(0x20, 0x7F) if chr(sign) not in "%/")
_LENGTH_MAX: Final = 255
"""Stripe's limit."""
_DIGEST_MARKER: Final = "%7E"
"""An escape that no id produces, since "~" is written as it is."""


def escape_part(name: str) -> str:
    """Escape one component of a key, so that a slash in it cannot be mistaken for a separator."""
    return quote(name, safe=_UNESCAPED)


def join_key(saga: str, within: str) -> str:
    """Join two names in printable ASCII, so that ("a", "b/c") differs from ("a/b", "c")."""
    return f"{escape_part(saga)}/{quote(within, safe=_UNESCAPED + '/')}"


def key_of(saga: str, within: str) -> str:
    """Return the key of a name within a saga: a valid header value of at most 255 characters."""
    return _fit_header(join_key(saga, within))


def keys_of_write(saga: str, call_id: str, spent: Container[str]) -> tuple[str, str]:
    """Return the key of a write and that of its undo, avoiding the keys that deleted runs have spent."""
    name = _first_unspent(join_key(saga, call_id), spent)
    return _fit_header(name), _fit_header(name + UNDO_SUFFIX)


def _first_unspent(joined: str, spent: Container[str], prefix: str = "") -> str:
    """Number a name until its key is free. A run that spends nothing leaves the next one the same keys."""
    name, run = joined, 1
    while prefix + _fit_header(name) in spent:
        run += 1
        name = f"{joined}{_DIGEST_MARKER}run{run}"
    return name


def key_of_read(saga: str, call_id: str, tool: str, args: dict[str, Any]) -> str:
    """Return the key of a read. It includes the arguments, since unjournalled reads may share an id."""
    digest = _digest(json.dumps([tool, args], sort_keys=True))[:16]
    return _fit_header(f"{join_key(saga, call_id)}{_DIGEST_MARKER}{digest}")


def desk_key_field(saga: str, within: str, spent: Container[str]) -> dict[str, str]:
    """Return the record field for a desk key; empty if the key is `join_key(saga, within)`."""
    key = _fit_header(_first_unspent(join_key(saga, within), spent, DESK_PREFIX))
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
    """Return why a value cannot be used as an id; None if it can."""
    if not isinstance(name, str):
        return "it is not a string"
    half = next((place for place, sign in enumerate(name, start=1) if "\ud800" <= sign <= "\udfff"), None)
    if half is None:
        return None
    return f"character {half} is a lone surrogate. Use an id that can be encoded as UTF-8"
