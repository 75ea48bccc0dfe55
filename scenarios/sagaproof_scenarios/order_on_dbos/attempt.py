"""Make one HTTP attempt. The type of the exception says whether to retry."""

import time
from typing import Any, Final

import httpx

KEY_LIFETIME_S: Final = 24 * 3600.0
"""How long the services remember a key. After that, a retry or undo by key is unsafe."""

_MAX_WAIT_S: Final = 60.0
"""The longest Retry-After to wait for."""


# DBOS stores the exception of a step, so these must be reconstructible from their `args`.
class OutcomeUnknown(Exception):
    """The call may or may not have been applied. A retry may help."""


class Refused(Exception):
    """This attempt was rejected or not sent. A retry will not help."""

    def __init__(self, text: str, code: str = "") -> None:
        super().__init__(text, code)
        self.code = code


def is_retryable(error: BaseException) -> bool:
    """Return whether DBOS should retry the step."""
    return not isinstance(error, Refused)


def attempt(
    method: str,
    url: str,
    body: dict[str, Any] | None = None,
    key: str = "",
    since: float | None = None,
) -> dict[str, Any]:
    """Send a request once. `since` is the earliest `time.time()` at which its key may have been used."""
    if since is not None and time.time() - since >= KEY_LIFETIME_S:
        raise Refused("its key may have expired")
    headers = {"Idempotency-Key": key} if key else {}
    try:
        with httpx.Client(timeout=5.0) as http:
            response = http.request(method, url, json=body, headers=headers)
        payload = response.json()
    except (httpx.HTTPError, ValueError) as error:
        raise OutcomeUnknown(f"{type(error).__name__}: {error}") from error
    if response.is_success and isinstance(payload, dict) and "error" not in payload:
        if response.status_code == httpx.codes.ACCEPTED:
            raise OutcomeUnknown("202: accepted, and perhaps done later")
        return payload
    raise _failure(response, payload)


def _failure(response: httpx.Response, payload: Any) -> Exception:
    error = payload.get("error") if isinstance(payload, dict) else payload
    code = str(error.get("code")) if isinstance(error, dict) else ""
    text = f"{response.status_code} {error}"
    if response.status_code == httpx.codes.TOO_MANY_REQUESTS:
        wait_s = float(response.headers.get("Retry-After", 0))
        if wait_s > _MAX_WAIT_S:
            return Refused(text)
        time.sleep(wait_s)
        return OutcomeUnknown(text)
    refused = response.is_client_error and code != "key_in_use"
    return Refused(text, code) if refused else OutcomeUnknown(text)
