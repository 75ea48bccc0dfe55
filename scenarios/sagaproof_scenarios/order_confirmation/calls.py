"""Send an HTTP call with retries, and classify its outcome as done, refused or unknown."""

import time
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from typing import Any, Final, NamedTuple

import httpx

__all__ = ["Call", "Result", "send"]

MAX_WAIT_S: Final = 60.0
"""The longest Retry-After to wait for. A longer one ends the retries."""


KEY_LIFETIME_S: Final = 24 * 3600.0
"""How long the services remember a key. After that, a retry or undo by key is unsafe."""


@dataclass(frozen=True)
class Call:
    """A request. The service deduplicates attempts with the same `key`."""

    method: str
    url: str
    body: dict[str, Any] | None = None
    key: str | None = None


@dataclass(frozen=True)
class Result:
    """The result of all attempts. `outcome` is done, unknown, or refused if no attempt can have applied."""

    outcome: str
    status: int | None
    body: dict[str, Any]
    error: str = ""


class Attempt(NamedTuple):
    """The result of one attempt. `problem` is None on success, and `wait_s` comes from Retry-After."""

    status: int | None
    body: dict[str, Any]
    problem: str | None
    wait_s: float = 0.0


def send(http: httpx.Client, call: Call, attempts: int = 4, *, since: float | None = None) -> Result:
    """Retry while the outcome is unknown, honouring Retry-After.

    A rejection is definite only if no earlier attempt may have been applied. `since` is the
    `time.monotonic()` at which the idempotency key was first used.
    """
    error = ""  # the first error after which the call may have been applied
    wait_s = 0.0
    since = time.monotonic() if since is None else since
    for attempt in range(attempts):
        if wait_s > MAX_WAIT_S:
            break
        if attempt:
            time.sleep(max(wait_s, 0.5 * 2.0**attempt))
        if time.monotonic() - since >= KEY_LIFETIME_S:
            error = error or "its key may have expired"
            break
        status, body, problem, wait_s = _once(http, call)
        if problem is None:
            return Result("done", status, body)
        if status is not None and status < 500 and status != httpx.codes.TOO_MANY_REQUESTS:
            return Result("refused" if not error else "unknown", status, body, problem)
        if status != httpx.codes.TOO_MANY_REQUESTS:
            error = error or problem
    if error:
        return Result("unknown", None, {}, error)
    return Result("refused", 429, {}, "rate limited")


def _once(http: httpx.Client, call: Call) -> Attempt:
    headers = {} if call.key is None else {"Idempotency-Key": call.key}
    try:
        response = http.request(call.method, call.url, json=call.body, headers=headers)
        body = response.json()
    except (httpx.HTTPError, ValueError) as error:
        return Attempt(None, {}, f"{type(error).__name__}: {error}")
    if not isinstance(body, dict):
        return Attempt(None, {}, f"the response is not a JSON object: {body!r}")
    if response.status_code == httpx.codes.ACCEPTED:
        return Attempt(None, {}, "202: accepted, and perhaps done later")
    if response.is_success and "error" not in body:
        return Attempt(response.status_code, body, None)
    # "key_in_use" is not a rejection: an earlier attempt is still running. A status of None means "retry".
    in_flight = "key_in_use" in str(body.get("error"))
    status = response.status_code if response.is_error and not in_flight else None
    problem = f"{response.status_code} {body.get('error')}"
    return Attempt(status, body, problem, _wait_s(response.headers.get("Retry-After", "0")))


def _wait_s(retry_after: str) -> float:
    """Retry-After has seconds or a date (RFC 9110, 10.2.3)."""
    if retry_after.isdigit():
        return float(retry_after)
    return max(0.0, parsedate_to_datetime(retry_after).timestamp() - time.time())
