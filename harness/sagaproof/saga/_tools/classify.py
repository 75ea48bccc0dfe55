"""Classify the error of a call as definite, transient or ambiguous."""

import re
from datetime import UTC
from email.utils import parsedate_to_datetime
from enum import StrEnum
from typing import Final

from sagaproof.saga._tools.client_errors import (
    attribute,
    aws_code,
    header,
    is_a,
    is_invalid,
    is_unsent,
    smtp_codes,
    status_of,
)
from sagaproof.saga._tools.earlier_requests import Earlier, earlier_requests
from sagaproof.saga.errors import NotApplied, NothingToUndo, PartialEffect


class Verdict(StrEnum):
    """The classification of an error, which a tool's `errors` hook can return."""

    DEFINITE = "definite"
    """Permanently rejected: the call was not applied and is not retried."""
    TRANSIENT = "transient"
    """Certainly not applied, and worth retrying."""
    AMBIGUOUS = "ambiguous"
    """The call may have been applied, or may still be."""
    NOTHING = "nothing to undo"
    """For an undo: the effect does not exist."""


class Classified(Exception):
    """Represents an error that was classified where it was raised, in another process."""

    verdict: Verdict = Verdict.AMBIGUOUS
    retry_after: float | None = None
    is_incomplete: bool = False


_AMBIGUOUS_STATUS: Final = frozenset({408, 409, 444, 460, 499})
"""A timeout in mid-request, and a conflict, which may be with an earlier attempt of the same call.

With the others, a proxy or gateway says that the request was cancelled, perhaps after its work was done.
"""

_TRANSIENT_STATUS: Final = frozenset({423, 425, 429, 477})
"""Locked, Too Early, Too Many Requests and HubSpot's Migration in Progress: rejected before any work."""

_UNRECOGNIZED: Final = (AttributeError, LookupError, TypeError, ValueError)
"""Raised when the internals of a client have another shape than expected. Nothing is proven then."""

_GONE_STATUS: Final = frozenset({404, 410})

_AWS_THROTTLED: Final = re.compile(
    r"Throttl|^(TooManyRequests|ProvisionedThroughputExceeded)Exception$|^(Request|Bandwidth)LimitExceeded$"
)
_AWS_AMBIGUOUS: Final = re.compile(r"^RequestTimeout|^PriorRequestNotComplete$|InProgress(Exception)?$")
"""AWS sends status 400 where others send 429, 408 or 409."""


def classify(error: Exception) -> Verdict:
    """Classify the error of a call. It is ambiguous unless none of its requests can have been applied."""
    if isinstance(error, Classified):
        return error.verdict
    if isinstance(error, NotApplied | PartialEffect):
        return Verdict.DEFINITE
    try:
        verdict = _classify_last_request(error)
    except _UNRECOGNIZED:
        return Verdict.AMBIGUOUS
    if verdict is not Verdict.AMBIGUOUS and _earlier(error):
        return Verdict.AMBIGUOUS
    return verdict


def classify_undo(error: Exception) -> Verdict:
    """Classify the error of an undo. "Not found" means nothing to undo, unless it followed a redirect."""
    if isinstance(error, NothingToUndo):
        return Verdict.NOTHING
    if status_of(error) in _GONE_STATUS and Earlier.REDIRECT not in _earlier(error):
        return Verdict.NOTHING
    return classify(error)


def _earlier(error: Exception) -> set[Earlier]:
    try:
        return earlier_requests(error, _is_refusal)
    except _UNRECOGNIZED:
        return set(Earlier)


def _classify_last_request(error: Exception) -> Verdict:
    if is_invalid(error):
        return Verdict.DEFINITE
    if codes := smtp_codes(error):
        return _classify_smtp(codes)
    if is_unsent(error):
        return Verdict.TRANSIENT
    verdict, code = _classify_status(status_of(error)), aws_code(error) or ""
    is_key_in_use = is_a(error, "stripe.IdempotencyError")  # a conflict, sent with status 400
    if verdict is Verdict.DEFINITE and (_AWS_AMBIGUOUS.search(code) or is_key_in_use):
        return Verdict.AMBIGUOUS
    if verdict is Verdict.DEFINITE and (_AWS_THROTTLED.search(code) or is_a(error, "stripe.RateLimitError")):
        return Verdict.TRANSIENT
    return verdict


def _classify_status(status: int | None) -> Verdict:
    if status in _TRANSIENT_STATUS:
        return Verdict.TRANSIENT
    if status is not None and 400 <= status < 500 and status not in _AMBIGUOUS_STATUS:
        return Verdict.DEFINITE
    return Verdict.AMBIGUOUS


def _is_refusal(status: int) -> bool:
    return _classify_status(status) is not Verdict.AMBIGUOUS


def _classify_smtp(codes: list[int]) -> Verdict:
    """4yz and 5yz both mean that the message was not accepted; 4yz invites a retry (RFC 5321, 4.2.1)."""
    if not all(code in range(400, 600) for code in codes):
        return Verdict.AMBIGUOUS
    return Verdict.TRANSIENT if min(codes) < 500 else Verdict.DEFINITE


def retry_after(error: Exception, now: float) -> float | None:
    """Return the seconds of a Retry-After (RFC 9110, 10.2.3); None if it is missing or malformed."""
    requested = attribute(error, "retry_after")
    if requested is None:
        requested = header(error, "Retry-After")
    if requested is None:
        return None
    try:
        return max(0.0, float(requested))
    except TypeError, ValueError:
        return _seconds_until(str(requested), now)


def _seconds_until(date: str, now: float) -> float | None:
    try:
        moment = parsedate_to_datetime(date)
    except ValueError, OverflowError:
        return None
    # HTTP dates are always in UTC.
    moment = moment if moment.tzinfo else moment.replace(tzinfo=UTC)
    return max(0.0, moment.timestamp() - now)
