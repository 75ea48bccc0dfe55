"""Mask the ids that a run created, since a fault changes which id an object gets."""

import re
from collections.abc import Hashable, Mapping
from functools import lru_cache
from typing import Final

_ID_MIN: Final = 3


def mask(value: object, created: frozenset[str]) -> Hashable:
    """Return a hashable form of a value, with the ids that this run created masked.

    Ids inside longer strings are masked too, unless they are shorter than three characters.
    """
    if isinstance(value, str):
        return "*" if value in created else _masked_text(value, created)
    if value is None or isinstance(value, (int, float)):
        return value
    if isinstance(value, (dict, Mapping)):
        return tuple(sorted([(str(key), mask(item, created)) for key, item in value.items()]))
    if isinstance(value, list | tuple):
        return tuple(mask(item, created) for item in value)
    return value if callable(getattr(value, "__hash__", None)) else repr(value)


def _masked_text(text: str, created: frozenset[str]) -> str:
    if not created:
        return text
    pattern = _any_of(created)
    return text if pattern is None else pattern.sub("*", text)


@lru_cache(maxsize=16)
def _any_of(created: frozenset[str]) -> re.Pattern[str] | None:
    # The longest go first, because one id may begin with another, as `a-1-2` does with `a-1`.
    ids = sorted((name for name in created if len(name) >= _ID_MIN), key=len, reverse=True)
    if not ids:
        return None
    alternatives = "|".join(map(re.escape, ids))
    return re.compile(rf"(?<!\w)(?:{alternatives})(?!\w)")
