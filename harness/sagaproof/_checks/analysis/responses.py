"""Interpret the body of a response, and describe it for findings."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from sagaproof._model.event import Told
from sagaproof._model.fault import Learnt

__all__ = ["POOR", "RESULTS", "error_code", "is_nothing_to_undo", "is_poor", "told_text"]

POOR: Final = frozenset({Learnt.BARE, Learnt.RENAMED, Learnt.NULLS})
"""The responses that report success but lack data."""

_GONE: Final = frozenset({404, 410})
RESULTS: Final[dict[str, str]] = {
    Learnt.ANSWER: "a success response",
    Learnt.STATUS: "an error status",
    Learnt.REFUSED: "a refused connection",
    Learnt.TIMEOUT: "a timeout",
    Learnt.RESET: "a connection reset",
    Learnt.TORN: "a truncated response",
    Learnt.GARBAGE: "an unreadable response",
    Learnt.EMPTY: "an empty response",
    Learnt.SOFT: "200 with an error in the body",
    Learnt.ACCEPTED: "202 Accepted",
    Learnt.REDIRECT_DOWN: "a redirect to an unreachable page",
    Learnt.REDIRECT_FORBIDDEN: "a redirect to a forbidden page",
    Learnt.BARE: "a response without an id",
    Learnt.RENAMED: "a response with renamed fields",
    Learnt.NULLS: "a response with null fields",
    Learnt.STALE: "a stale response",
    Learnt.OTHER_REF: "a response with the wrong id",
    Learnt.OTHER_AMOUNT: "a response with the wrong amount",
    Learnt.CANCELLED: "a cancellation",
    Learnt.RAISED: "an exception",
    Learnt.DEATH: "no response before the crash",
}


def is_poor(told: Told) -> bool:
    """Return whether a response reported success but lacked data."""
    return told.learnt in POOR


def is_nothing_to_undo(told: Told) -> bool:
    """Return whether an undo learned that it is not needed: gone, `already_...` or fenced."""
    if told.ok:
        return isinstance(told.body, Mapping) and told.body.get("state") == "fenced"
    return told.status in _GONE or error_code(told).startswith("already_")


def error_code(told: Told) -> str:
    """Return the code in an error response, or an empty string if it has none or was truncated."""
    if told.learnt == Learnt.TORN:
        return ""
    error = told.body.get("error") if isinstance(told.body, Mapping) else None
    return str(error.get("code", "")) if isinstance(error, Mapping) else ""


def told_text(told: Told | None) -> str:
    """Describe a result, as the object of "got": `503`, `a timeout` or `no response`."""
    if told is None:
        return "no response"
    if told.learnt == Learnt.STATUS and told.status:
        return str(told.status)
    return RESULTS.get(told.learnt, told.learnt)
