"""Interpret the body of a response, and describe it for findings."""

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


def is_poor(response: Responded) -> bool:
    """Return whether a response reported success but lacked data."""
    return response.learnt in POOR


def is_nothing_to_undo(response: Responded) -> bool:
    """Return whether an undo learned that it is not needed: gone, `already_...` or fenced."""
    if response.ok:
        return isinstance(response.body, Mapping) and response.body.get("state") == "fenced"
    return response.status in _GONE or error_code(response).startswith("already_")


def error_code(response: Responded) -> str:
    """Return the code in an error response, or an empty string if it has none or was truncated."""
    if response.learnt == Observed.TORN:
        return ""
    error = response.body.get("error") if isinstance(response.body, Mapping) else None
    return str(error.get("code", "")) if isinstance(error, Mapping) else ""


def response_text(response: Responded | None) -> str:
    """Describe a result, as the object of "got": `503`, `a timeout` or `no response`."""
    if response is None:
        return "no response"
    if response.learnt == Observed.STATUS and response.status:
        return str(response.status)
    return RESULTS.get(response.learnt, response.learnt)
