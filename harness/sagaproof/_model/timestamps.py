"""Compare the arguments of two calls apart from the time at which they were made.

A delayed or retried call carries later timestamps and is still the same request. Timestamps count as equal
only if the clock has moved far enough to explain their difference, so two different appointments stay
different.
"""

import datetime as dt
import math
import re
from collections.abc import Container, Iterable, Mapping
from functools import lru_cache
from typing import Final, NamedTuple
from uuid import UUID

from sagaproof._model.operation import TableInfo

START: Final = 1_767_603_600.0
"""The moment at which each run begins: Monday, 5 January 2026, 09:00 UTC."""

_DAY_S: Final = 86400
_EPOCH_RANGE_S: Final = 400 * _DAY_S
"""A number is read as a Unix time only this close to `START`; other long numbers are usually ids."""

_COUNTER_MAX: Final = 10**9
_ROUNDING_S: Final = 1e-5
_IN_TEXT: Final = re.compile(
    r"(?<![\d.])(?:"
    r"\d{4}-\d\d-\d\d(?P<minutes>[T ]\d\d:\d\d(?P<seconds>:\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?"
    r"|(?P<epoch>\d{10}(?:\d{3}){0,3}(?:\.\d+)?)"
    r")(?!\d)"
)


class Drift(NamedTuple):
    """By how many seconds clock readings can differ, and whether the saga may have read its own clock.

    If it has not, the only readings it can send are those it got from a service during the run.
    """

    seconds: float = 0.0
    own_clock: bool = True


class _Stamp(NamedTuple):
    seconds: float
    resolution: float


def volatile_fields(tables: Iterable[TableInfo], system: str) -> frozenset[str]:
    """The fields that any table of a system declares volatile."""
    return frozenset().union(*(info.volatile for info in tables if info.system == system))


def without_volatile(value: object, volatile: Container[str]) -> object:
    """Blank out volatile fields at any depth, except counters such as a version or a quantity."""
    if isinstance(value, dict):
        return {
            name: "*" if name in volatile and _is_generated(item) else without_volatile(item, volatile)
            for name, item in value.items()
        }
    if isinstance(value, list | tuple):
        return [without_volatile(item, volatile) for item in value]
    return value


def _is_generated(value: object) -> bool:
    if isinstance(value, int | float):
        return abs(value) >= _COUNTER_MAX
    if isinstance(value, str):
        return not value.isdecimal() or len(value) >= len(str(_COUNTER_MAX))
    return isinstance(value, dt.date | UUID)


def without_timestamps(value: object) -> object:
    """Blank out everything that has the form of a timestamp."""
    return _shape(value, [])


def same_request(one: object, other: object, drift: Drift, volatile: Container[str] = ()) -> bool:
    """Whether two sets of arguments differ only in volatile fields, and in timestamps by at most `drift`."""
    if one == other:
        return True
    ours: list[_Stamp] = []
    theirs: list[_Stamp] = []
    if _shape(without_volatile(one, volatile), ours) != _shape(without_volatile(other, volatile), theirs):
        return False
    return len(ours) == len(theirs) and all(_is_close(a, b, drift) for a, b in zip(ours, theirs, strict=True))


def _is_close(one: _Stamp, other: _Stamp, drift: Drift) -> bool:
    if one.seconds == other.seconds:
        return True
    step = max(one.resolution, other.resolution)
    if not drift.seconds:
        return False
    if not drift.own_clock and any(abs(s.seconds - START) > drift.seconds + step for s in (one, other)):
        return False
    if step == _DAY_S:
        allowed = (START % _DAY_S + drift.seconds) // _DAY_S * _DAY_S
    else:
        allowed = math.ceil(drift.seconds / step) * step
    return abs(one.seconds - other.seconds) <= allowed + _ROUNDING_S


def _shape(value: object, stamps: list[_Stamp]) -> object:
    """The value with each timestamp replaced by a placeholder and appended to `stamps`."""
    if isinstance(value, (str, dt.date)):
        text, found = _split_text(value if isinstance(value, str) else value.isoformat())
        stamps += found
        return text
    if isinstance(value, (int, float)) and (stamp := _from_number(value)):
        stamps.append(stamp)
        return "<time>"
    if isinstance(value, (list, tuple)):
        return tuple([_shape(item, stamps) for item in value])
    if isinstance(value, (dict, Mapping)):
        return {name: _shape(value[name], stamps) for name in sorted(value, key=str)}
    return value


@lru_cache(maxsize=1024)
def _split_text(text: str) -> tuple[str, tuple[_Stamp, ...]]:
    found: list[_Stamp] = []

    def replace(match: re.Match[str]) -> str:
        stamp = _from_number(float(match[0])) if match["epoch"] else _from_iso(match)
        if stamp is None:
            return match[0]
        found.append(stamp)
        return "<time>"

    return _IN_TEXT.sub(replace, text), tuple(found)


def _from_number(number: float) -> _Stamp | None:
    for per_second in (1, 10**3, 10**6, 10**9):
        if (START - _EPOCH_RANGE_S) * per_second <= number <= (START + _EPOCH_RANGE_S) * per_second:
            return _Stamp(number / per_second, 1)
    return None


def _from_iso(match: re.Match[str]) -> _Stamp | None:
    try:
        moment = dt.datetime.fromisoformat(match[0])
    except ValueError:
        return None
    resolution = 1 if match["seconds"] else 60 if match["minutes"] else _DAY_S
    return _Stamp(moment.replace(tzinfo=moment.tzinfo or dt.UTC).timestamp(), resolution)
