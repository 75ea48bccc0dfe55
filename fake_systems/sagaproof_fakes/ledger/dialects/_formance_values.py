"""Read the timestamps, metadata, address patterns and cursors of Formance's requests."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from sagaproof import Refusal

_RFC_3339: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)", re.ASCII)


class Cursor(NamedTuple):
    """A further page of a query, which starts at the transaction `first`."""

    query: dict[str, Any]
    size: int
    first: int

    def encoded(self) -> str:
        """Return the text that a client passes back."""
        return json.dumps(self).encode().hex()

    @classmethod
    def decoded(cls, text: str) -> Cursor:
        """Read the result of `encoded`, and refuse anything else."""
        try:
            query, size, first = json.loads(bytes.fromhex(text))
            return cls(dict(query), int(size), int(first))
        except ValueError, TypeError:
            raise Refusal(400, "invalid", "invalid cursor") from None


def as_timestamp(text: str) -> str:
    """Return an RFC 3339 time in UTC. Anything else is refused, also a time without an offset."""
    if _RFC_3339.fullmatch(text):
        with suppress(ValueError, OverflowError):
            return datetime.fromisoformat(text).astimezone(UTC).isoformat().replace("+00:00", "Z")
    raise Refusal(400, "invalid", f"the timestamp {text!r} is not an RFC 3339 time")


def as_metadata(given: Mapping[str, Any] | None) -> dict[str, str]:
    """Return metadata as the server decodes it: values are strings, and null is the empty one."""
    metadata = {}
    for name, value in (given or {}).items():
        if not isinstance(value, str | None):
            raise Refusal(400, "invalid", f"the metadata {name} is not a string")
        metadata[name] = value or ""
    return metadata


def is_at(address: str, pattern: object) -> bool:
    """Return whether an address matches a pattern.

    An empty segment stands for any one, and a final `...` for any number of them, or none.
    """
    segments, wanted = address.split(":"), str(pattern).split(":")
    if wanted[-1] == "...":
        wanted.pop()
    elif len(wanted) != len(segments):
        return False
    return all(segments[at : at + 1] == [segment] for at, segment in enumerate(wanted) if segment)
