"""Inspect the errors of client libraries by class name and attribute, without importing them."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from traceback import walk_tb
from types import FrameType
from typing import Any, Final, TypeAlias

__all__ = [
    "Earlier",
    "attribute",
    "aws_code",
    "earlier_requests",
    "header",
    "is_a",
    "is_invalid",
    "is_unsent",
    "smtp_codes",
    "status_of",
]


_SAME_API: Final = {"httpx2": "httpx", "httpcore": "httpx", "httpcore2": "httpx", "aiobotocore": "botocore"}

_UNSENT: Final = (
    "httpx.ConnectError",
    "httpx.ConnectTimeout",
    "httpx.PoolTimeout",
    "requests.ConnectTimeout",
    "urllib3.ConnectTimeoutError",  # also NewConnectionError and NameResolutionError
    "urllib3.EmptyPoolError",
    "aiohttp.ClientConnectorError",
    "aiohttp.ConnectionTimeoutError",
    "botocore.EndpointConnectionError",
    "botocore.ConnectTimeoutError",
    "ssl.SSLCertVerificationError",
)
_INVALID: Final = (
    "httpx.InvalidURL",
    "httpx.UnsupportedProtocol",
    "requests.InvalidURL",
    "requests.InvalidSchema",
    "requests.MissingSchema",
    "aiohttp.InvalidURL",
    "botocore.ParamValidationError",
    "botocore.NoCredentialsError",
    "smtplib.SMTPNotSupportedError",
)
_WRAPPERS: Final = (
    "requests.ConnectionError",
    "requests.RetryError",
    "urllib3.MaxRetryError",
    "urllib3.ProxyError",
    "urllib3.SSLError",
    "urllib.URLError",
    "botocore.SSLError",
    "botocore.ProxyConnectionError",
    "stripe.APIConnectionError",
)
_SMTP_REFUSALS: Final = (
    "smtplib.SMTPConnectError",
    "smtplib.SMTPHeloError",
    "smtplib.SMTPAuthenticationError",
    "smtplib.SMTPSenderRefused",
    "smtplib.SMTPDataError",
)
_SMTP_BEFORE_DATA: Final = frozenset({"connect", "ehlo", "helo", "starttls", "login", "mail", "rcpt"})
_WRAPPERS_MAX: Final = 8


def package(module: str) -> str:
    """Return the top-level package of a module; forks with the same API get the name of the original."""
    name = module.partition(".")[0]
    return _SAME_API.get(name, name)


def is_a(value: object, *names: str) -> bool:
    """Like `isinstance`, with classes named as "package.Class"."""
    return any(f"{package(kind.__module__)}.{kind.__name__}" in names for kind in type(value).__mro__)


def attribute(holder: object, *path: str) -> Any:
    """Follow attributes; return None if one is missing or raises."""
    try:
        for name in path:
            holder = getattr(holder, name)
    except Exception:  # noqa: BLE001 - a property of a caller's object
        return None
    return holder


def frames(error: BaseException, library: str | None = None) -> list[FrameType]:
    """Return the frames that an error passed through, outermost first; optionally those of one package."""
    found = [frame for frame, _ in walk_tb(error.__traceback__)]
    return [one for one in found if library in {None, package(one.f_globals.get("__name__") or "")}]


def unwrapped(error: BaseException) -> Iterator[BaseException]:
    """Yield the error, and each error that a client library has wrapped in it."""
    yield error
    for _ in range(_WRAPPERS_MAX):
        if not is_a(error, *_WRAPPERS):
            return
        held = [attribute(error, "reason"), *error.args, *(attribute(error, "kwargs") or {}).values()]
        inner = next((one for one in held if isinstance(one, BaseException)), None)
        inner = inner or error.__cause__ or error.__context__
        if inner is None:
            return
        yield (error := inner)


def is_unsent(error: BaseException) -> bool:
    """Return whether the last request failed before the service could have seen it."""
    for one in unwrapped(error):
        if isinstance(one, ConnectionRefusedError | socket.gaierror) or is_a(one, *_UNSENT):
            return True
        if isinstance(one, OSError) and (
            any(frame.f_code.co_name == "connect" for frame in frames(one, "http"))
            or any(frame.f_code.co_name in _SMTP_BEFORE_DATA for frame in frames(one, "smtplib"))
        ):
            return True
    return False


def is_invalid(error: BaseException) -> bool:
    """Return whether the client itself refused to send the request, and would do so again."""
    return is_a(error, *_INVALID)


def response_of(error: BaseException) -> Any:
    """Return the response behind an error, if it has one."""
    for one in unwrapped(error):
        if is_a(one, "urllib3.MaxRetryError") and is_a(attribute(one, "reason"), "urllib3.ResponseError"):
            # The error keeps only a text; the response that exhausted the retries is in `increment`.
            return next((frame.f_locals.get("response") for frame in frames(one, "urllib3")[::-1]), None)
    return attribute(error, "response")


def status_of(error: BaseException) -> int | None:
    """Return the HTTP status of an error or of its response."""
    if is_a(error, "aiohttp.ClientResponseError") and is_a(error.__cause__, "aiohttp.HttpProcessingError"):
        return None  # aiohttp reports a response that it cannot parse as status 400
    response = response_of(error)
    names = ("status_code", "status", "http_status")
    found = [attribute(holder, name) for holder in (error, response) for name in names]
    found.append(_aws(error, "ResponseMetadata").get("HTTPStatusCode"))
    return next((int(status) for status in found if isinstance(status, int)), None)


def header(error: BaseException, name: str) -> str | None:
    """Return a header of the response behind an error."""
    for headers in (
        attribute(response_of(error), "headers"),
        attribute(error, "headers"),
        _aws(error, "ResponseMetadata").get("HTTPHeaders"),
    ):
        get = attribute(headers, "get")
        if callable(get) and (found := get(name.lower()) or get(name)) is not None:
            return str(found)
    return None


def aws_code(error: BaseException) -> str | None:
    """Return the error code of a botocore `ClientError`."""
    return _aws(error, "Error").get("Code")


def smtp_codes(error: BaseException) -> list[int]:
    """Return the reply codes with which an SMTP server refused a whole message; empty for other errors."""
    if is_a(error, "smtplib.SMTPRecipientsRefused"):
        refused = attribute(error, "recipients")
        return [code for code, _ in refused.values()] if isinstance(refused, Mapping) else []
    return [attribute(error, "smtp_code")] if is_a(error, *_SMTP_REFUSALS) else []


def _aws(error: BaseException, section: str) -> Mapping[str, Any]:
    response = attribute(error, "response") if is_a(error, "botocore.ClientError") else None
    return response.get(section) or {} if isinstance(response, Mapping) else {}


class Earlier(Enum):
    """Why a request that may have been applied can precede the last one."""

    REDIRECT = "redirect"
    RETRY = "retry"


IsRefusal: TypeAlias = Callable[[int], bool]
"""Whether an HTTP status proves that its request was not applied."""

_CLIENTS: Final = frozenset({"httpx", "requests", "urllib3", "aiohttp", "botocore", "stripe"})
_FOLLOW_A_REDIRECT: Final = frozenset({"resolve_redirects", "http_error_302", "_build_redirect_request"})
_TRANSPORT_METHODS: Final = frozenset({"handle_request", "handle_async_request", "send"})
_TRANSPORTS: Final = ("httpx.BaseTransport", "httpx.AsyncBaseTransport", "requests.BaseAdapter")
_LOST_RESPONSE: Final = (
    "httpx.TransportError",
    "requests.ConnectionError",
    "requests.Timeout",
    "aiohttp.ClientConnectionError",
    "botocore.HTTPClientError",
    "stripe.APIConnectionError",
)
_RESENT_BY_AIOHTTP: Final = frozenset({"PUT", "DELETE"})
"""The writes that aiohttp sends a second time if the connection is dropped."""


def earlier_requests(error: BaseException, is_refusal: IsRefusal) -> set[Earlier]:
    """Return the kinds of earlier request that may have been applied before the one that failed.

    An error describes the last request only. Responses record redirects and some retries. A connection error
    records neither, so they are read from the local variables of the library's frames in its traceback. If
    those frames are there and the variables are not, nothing is proven and an earlier request is assumed.
    """
    found: set[Earlier] = set()
    wrapped = list(unwrapped(error))
    for one in _chain(error):
        found.update(_redirects(one), _of_httpx(one, is_refusal), _of_urllib3(one, is_refusal))
        # The tool caught this one and made another request.
        is_handled = one not in wrapped and is_a(one, *_LOST_RESPONSE) and not is_unsent(one)
        if is_handled or any(retried(one) for retried in (_by_aiohttp, _by_botocore, _by_stripe, _by_layer)):
            found.add(Earlier.RETRY)
    return found


def _chain(error: BaseException) -> list[BaseException]:
    """Return the error and those that led to it, except one that was being handled outside the tool."""
    chain = [error]
    inside: set[FrameType] = set()
    for one in chain:
        inside.update(frames(one))
        context = one.__context__
        is_inside = context is not None and not inside.isdisjoint(frames(context)[:1])
        for other in (*unwrapped(one), one.__cause__, context if is_inside else None):
            if other is not None and not any(other is known for known in chain):
                chain.append(other)
    return chain


def _locals(found: list[FrameType], name: str) -> list[Any]:
    return [frame.f_locals[name] for frame in found if name in frame.f_locals]


def _has(found: list[FrameType], function: str) -> bool:
    return any(frame.f_code.co_name == function for frame in found)


def _redirects(error: BaseException) -> Iterator[Earlier]:
    histories = [attribute(error, "history"), attribute(response_of(error), "history")]
    histories += _locals(frames(error, "httpx") + frames(error, "aiohttp"), "history")
    responses = [one for history in histories if isinstance(history, list | tuple) for one in history]
    statuses = [attribute(one, "status_code") or attribute(one, "status") for one in responses]
    if any(isinstance(status, int) and 300 <= status < 400 for status in statuses):
        yield Earlier.REDIRECT
    if any(frame.f_code.co_name in _FOLLOW_A_REDIRECT for frame in frames(error)):
        yield Earlier.REDIRECT


def _of_httpx(error: BaseException, is_refusal: IsRefusal) -> Iterator[Earlier]:
    """`HTTPTransport(retries=...)` repeats only failed connects. An `Auth` flow may repeat any request."""
    inside = frames(error, "httpx")
    histories = _locals(inside, "history")
    if _has(inside, "_send_single_request") and not histories:
        yield Earlier.RETRY
    if is_a(error, "httpx.HTTPStatusError"):
        histories.append(attribute(error, "response", "history"))
    for history in histories:
        statuses = [one.status_code for one in history] if isinstance(history, list) else []
        if any(status >= 400 and not is_refusal(status) for status in statuses):
            yield Earlier.RETRY


def _of_urllib3(error: BaseException, is_refusal: IsRefusal) -> Iterator[Earlier]:
    """`Retry.history` lists every earlier attempt, also for requests."""
    inside, response = frames(error, "urllib3"), response_of(error)
    policies = _locals(inside, "retries")
    if _has(inside, "urlopen") and not policies:
        yield Earlier.RETRY
    for policy in (*policies, attribute(response, "retries"), attribute(response, "raw", "retries")):
        for attempt in policy.history if is_a(policy, "urllib3.Retry") else ():
            if attempt.redirect_location:
                yield Earlier.REDIRECT
            elif not (is_unsent(attempt.error) if attempt.error else is_refusal(attempt.status or 0)):
                yield Earlier.RETRY


def _by_aiohttp(error: BaseException) -> bool:
    for frame in frames(error, "aiohttp"):
        if frame.f_code.co_name == "_request" and not is_a(error, "aiohttp.InvalidURL"):
            known = frame.f_locals
            is_on = attribute(known.get("self"), "_retry_connection") is not False
            may_resend = is_on and known.get("method") in _RESENT_BY_AIOHTTP
            return "history" not in known or (may_resend and not known.get("retry_persistent_connection"))
    # `response.raise_for_status()`: the response does not record whether the request was sent twice.
    method = attribute(error, "request_info", "method")
    return is_a(error, "aiohttp.ClientResponseError") and method in _RESENT_BY_AIOHTTP


def _by_botocore(error: BaseException) -> bool:
    """Botocore counts its attempts, and does not keep how the earlier ones ended."""
    if is_a(error, "botocore.ClientError"):
        return bool(attribute(error, "response").get("ResponseMetadata", {}).get("RetryAttempts"))
    inside = frames(error, "botocore")
    return _has(inside, "make_request") and set(_locals(inside, "attempts")) != {1}


def _by_stripe(error: BaseException) -> bool:
    """Stripe repeats a POST with the same idempotency key, so a later answer is that of the first request.

    This does not hold for a rate limit, which is applied before the key is looked up, or for a DELETE, which
    has no key. An error response does not record the number of attempts.
    """
    inside = frames(error, "stripe")
    if is_a(error, "stripe.APIConnectionError"):
        return bool(_locals(inside, "max_network_retries")) and set(_locals(inside, "num_retries")) != {0}
    if not inside or status_of(error) is None:
        return False
    if not is_a(error, "stripe.RateLimitError") and "delete" not in _locals(inside, "method"):
        return False
    limits = [one.get("max_network_retries") for one in _locals(inside, "options") if isinstance(one, dict)]
    limits += [attribute(one, "_options", "max_network_retries") for one in _locals(inside, "self")]
    return any(next(([limit] for limit in limits if limit is not None), ()))


def _by_layer(error: BaseException) -> bool:
    """Return whether the error came through a custom transport or middleware, which may have retried."""
    for frame in frames(error)[:-1]:
        module = frame.f_globals.get("__name__") or ""
        if module == "aiohttp.client_middlewares":
            return True
        is_custom = frame.f_code.co_name in _TRANSPORT_METHODS and package(module) not in _CLIENTS
        if is_custom and is_a(frame.f_locals.get("self"), *_TRANSPORTS):
            return True
    return False
