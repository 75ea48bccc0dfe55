"""Interpret the body of a response, and describe it for findings."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from sagaproof._model.event import Responded
from sagaproof._model.fault import Observed

POOR: Final = frozenset({Observed.BARE, Observed.RENAMED, Observed.NULLS})
"""The responses that report success but lack data."""

_GONE: Final = frozenset({404, 410})
RESULTS: Final[dict[str, str]] = {
    Observed.ANSWER: "a success response",
    Observed.STATUS: "an error status",
    Observed.REFUSED: "a refused connection",
    Observed.TIMEOUT: "a timeout",
    Observed.RESET: "a connection reset",
    Observed.TORN: "a truncated response",
    Observed.GARBAGE: "an unreadable response",
    Observed.EMPTY: "an empty response",
    Observed.SOFT: "200 with an error in the body",
    Observed.ACCEPTED: "202 Accepted",
    Observed.REDIRECT_DOWN: "a redirect to an unreachable page",
    Observed.REDIRECT_FORBIDDEN: "a redirect to a forbidden page",
    Observed.BARE: "a response without an id",
    Observed.RENAMED: "a response with renamed fields",
    Observed.NULLS: "a response with null fields",
    Observed.STALE: "a stale response",
    Observed.OTHER_REF: "a response with the wrong id",
    Observed.OTHER_AMOUNT: "a response with the wrong amount",
    Observed.CANCELLED: "a cancellation",
    Observed.RAISED: "an exception",
    Observed.DEATH: "no response before the crash",
}


def is_poor(told: Responded) -> bool:
    """Return whether a response reported success but lacked data."""
    return told.learnt in POOR


def is_nothing_to_undo(told: Responded) -> bool:
    """Return whether an undo learned that it is not needed: gone, `already_...` or fenced."""
    if told.ok:
        return isinstance(told.body, Mapping) and told.body.get("state") == "fenced"
    return told.status in _GONE or error_code(told).startswith("already_")


def error_code(told: Responded) -> str:
    """Return the code in an error response, or an empty string if it has none or was truncated."""
    if told.learnt == Observed.TORN:
        return ""
    error = told.body.get("error") if isinstance(told.body, Mapping) else None
    return str(error.get("code", "")) if isinstance(error, Mapping) else ""


def told_text(told: Responded | None) -> str:
    """Describe a result, as the object of "got": `503`, `a timeout` or `no response`."""
    if told is None:
        return "no response"
    if told.learnt == Observed.STATUS and told.status:
        return str(told.status)
    return RESULTS.get(told.learnt, told.learnt)
