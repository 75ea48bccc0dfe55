"""Dialects translate between HTTP and a system; this module decides what a fault looks like on the wire."""

import asyncio
import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Final, Protocol

from sagaproof._inject.reply import Reply
from sagaproof._model.claim import CALL_HEADER
from sagaproof._model.fault import Observed
from sagaproof._wire.arguments import InvalidRequest
from sagaproof._wire.messages import Failure, Headers, Outcome, Request, Response, Truncated
from sagaproof._world.delivery import Delivery
from sagaproof.errors import UsageError

_FAILURES: Final = {
    Observed.REFUSED: Failure.REFUSED,
    Observed.TIMEOUT: Failure.TIMEOUT,
    Observed.RESET: Failure.RESET,
    Observed.RAISED: Failure.RESET,
}
_HTML_PAGE: Final = (
    b"<!DOCTYPE html>\n<html><head><title>One moment, please</title></head>"
    b"<body><h1>One moment, please</h1></body></html>\n"
)
_ERROR_PAGE: Final = (
    b"<!DOCTYPE html>\n<html><head><title>503 Service Temporarily Unavailable</title></head>"
    b"<body><h1>503 Service Temporarily Unavailable</h1></body></html>\n"
)


class Dialect(Protocol):
    """The API that a system speaks."""

    def decode(self, request: Request, path: str) -> Delivery | InvalidRequest | Response:
        """Translate a request into a call, or respond without one. `path` is below the system's address."""

    def encode(self, reply: Reply) -> Response:
        """Translate a result or an error into a response."""


def outcome_of(reply: Reply, dialect: Dialect) -> Outcome:
    """Return what the client receives for a reply. Raises `CancelledError` if its task is cancelled."""
    observed = reply.learnt
    if observed is Observed.ANSWER:
        return dialect.encode(reply)
    if observed in _FAILURES:
        return _FAILURES[observed]
    if observed is Observed.CANCELLED:
        raise asyncio.CancelledError
    if observed is Observed.TORN:
        response = dialect.encode(reply)
        return Truncated(response) if response.body else Failure.RESET
    if observed is Observed.EMPTY:
        response = Response(reply.status or 200)
    elif observed is Observed.GARBAGE or reply.is_error_page:
        page = _ERROR_PAGE if reply.is_error_page else _HTML_PAGE
        response = Response(reply.status or 200, [("content-type", "text/html; charset=utf-8")], page)
    else:
        response = dialect.encode(reply)
    retry_after = [] if reply.retry_after is None else [("retry-after", reply.retry_after)]
    return replace(response, headers=[*response.headers, *retry_after, (CALL_HEADER, reply.tag.text)])


def json_response(status: int, body: object, headers: Headers = ()) -> Response:
    """Build a JSON response; 204 and 304 have no body. `headers` may replace the content type."""
    if status in {204, 304}:
        return Response(status, headers)
    if not any(name.lower() == "content-type" for name, _ in headers):
        headers = [("content-type", "application/json"), *headers]
    return Response(status, headers, _encode(body).encode())


def _plain(value: object) -> object:
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, frozenset | set):
        return sorted(value)
    raise UsageError(
        f"{value!r} in the result of an operation is not JSON serializable",
        advice="Return only dicts, lists, strings, integers, booleans and None.",
    )


_encode: Final = json.JSONEncoder(separators=(",", ":"), default=_plain).encode
