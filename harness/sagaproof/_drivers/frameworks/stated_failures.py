"""Find a failure that a tool's result states anywhere in its structure, and tell it from data.

`{"notice": {"status": "failed"}}` reports a failure of this call. `{"payments": [{"status": "failed"}]}` does
not, if the tool returns that without any fault too.
"""

import re
import zlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, Self

from sagaproof._model.event import Called, Event, Responded
from sagaproof._model.operation import Operation
from sagaproof._words import mentions_trouble

_DEPTH_MAX: Final = 12
_VARYING: Final = re.compile(r"[\w-]*\d[\w-]*")
"""An id, a count or a time, any of which a fault may shift."""


class Setback(NamedTuple):
    """What has gone wrong while a tool ran.

    Attributes:
        is_unresolved: A write, or the last call, has failed and has not succeeded since.
        usual: If an injected fault has hit the tool, the `troubles_in` its result without one.
    """

    is_unresolved: bool
    usual: Counter[int] | None

    @classmethod
    def of(
        cls, events: Sequence[Event], operations: Mapping[str, Operation], usual: Counter[int] | None
    ) -> Self:
        """Read the part of a log in which a tool ran."""
        has_fault = any(isinstance(event, Called) and event.fault for event in events)
        responses = [event for event in events if isinstance(event, Responded)]
        failed = [last for last in {one.call: one for one in responses}.values() if not last.ok]
        if not has_fault:  # a look-up that finds nothing is part of the tool's work
            failed = [one for one in failed if one is responses[-1] or operations[one.point.operation].writes]
        return cls(bool(failed), usual if has_fault else None)

    def is_stated_in(self, value: Any, *, is_suspect: bool) -> bool:
        """Return whether a result tells of it. It `is_suspect` if its text or its status mentions trouble."""
        if self.usual is None:
            return is_suspect or (self.is_unresolved and _has_error_object(value, _DEPTH_MAX))
        is_news = bool(Counter(troubles_in(value)) - self.usual)
        return is_news and (is_suspect or self.is_unresolved)


def is_error_object(value: Mapping[str, Any]) -> bool:
    """Return whether an object has one of the usual forms of an error."""
    return (
        bool(value.get("error") or value.get("errors"))
        or value.get("status") == "error"
        or any(value.get(name) is False for name in ("ok", "success"))
    )


def troubles_in(value: Any) -> tuple[int, ...]:
    """Return a checksum for each part of a result that reads like a failure. Equal parts have equal ones."""
    parts = (_VARYING.sub("#", part) for part in _troubled_parts(value, "", _DEPTH_MAX))
    return tuple(zlib.crc32(part.encode(errors="replace")) for part in parts)


def _troubled_parts(value: Any, path: str, depth: int) -> Iterator[str]:
    if isinstance(value, Mapping) and depth:
        for name, inner in value.items():
            if inner and mentions_trouble(str(name)):  # as in `"failed": ["kim"]`
                yield from [f"{path}.{name}"] * (len(inner) if isinstance(inner, list) else 1)
            elif inner == "" and mentions_trouble(str(name)):  # the text of a timeout is often empty
                yield f"{path}.{name}="
            yield from _troubled_parts(inner, f"{path}.{name}", depth - 1)
    elif isinstance(value, list | tuple) and depth:
        for item in value:
            yield from _troubled_parts(item, path, depth - 1)
    elif value is False:  # as in `"mail_sent": false`
        yield path
    elif isinstance(value, str | int):  # a number may be a status
        yield from (f"{path}={line}" for line in str(value).splitlines() if mentions_trouble(line))


def _has_error_object(value: Any, depth: int) -> bool:
    """Look into objects only. With nothing to compare it to, the items of a list are taken for data."""
    if not isinstance(value, Mapping) or not depth:
        return False
    if is_error_object(value) or mentions_trouble(str(value.get("status"))):
        return True
    return any(_has_error_object(inner, depth - 1) for inner in value.values())
