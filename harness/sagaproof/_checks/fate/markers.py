"""Recognize a marker: a key that a saga sets before a call, so that a repeated request skips that call.

If the outcome of the call is unknown, neither choice is safe. Keeping the marker risks a loss (at most once),
and releasing it risks a duplicate (at least once).
"""

from typing import Final

from sagaproof._checks.fate.record import Marker
from sagaproof._model.effect import Effect

_IF_ABSENT: Final = frozenset({"setnx", "hsetnx", "msetnx"})
_CACHE_ADD: Final = frozenset({"add", "aadd"})
"""In memcached clients and in Django's cache, these store a `value` under a `key` only if it is absent."""

_LIFETIMES: Final = ("ex", "px", "exat", "pxat", "expire", "time", "timeout", "ttl")


def marker_of(effect: Effect) -> Marker | None:
    """Return the kind of marker, if the effect sets a key on condition that it is absent."""
    method, args = effect.operation.rpartition(".")[2], effect.args
    is_cache_add = method in _CACHE_ADD and "key" in args and ("value" in args or "val" in args)
    if not (args.get("nx") is True or method in _IF_ABSENT or is_cache_add):
        return None
    return Marker.EXPIRING if any(args.get(name) for name in _LIFETIMES) else Marker.LASTING
