"""Record in an exception which call of the history raised it."""

from __future__ import annotations

from typing import TypeVar

E = TypeVar("E", bound=BaseException)


def tagged(error: E, call: int | None) -> E:
    """Link an exception to the call whose failure it is."""
    error.sagaproof_call = call  # type: ignore[attr-defined]
    return error
