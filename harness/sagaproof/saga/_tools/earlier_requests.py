"""Find the redirects and retries that preceded the request which an error describes."""

from collections.abc import Callable, Iterator
from enum import Enum
from types import FrameType
from typing import Final

from sagaproof.saga._tools.client_errors import (
    attribute,
    frames,
    is_a,
    is_unsent,
    local_values,
    package,
    response_of,
    smtp_codes,
    smtp_commands,
    status_of,
    unwrapped,
)
from sagaproof.saga._tools.sdk_retries import may_have_retried


class Earlier(Enum):
    """Why a request that may have been applied can precede the last one."""

    REDIRECT = "redirect"
    RETRY = "retry"


type IsRefusal = Callable[[int], bool]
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
    for cause in _chain(error):
        found.update(_redirects(cause), _of_httpx(cause, is_refusal), _of_urllib3(cause, is_refusal))
        # The tool caught this one and made another request.
        is_handled = cause not in wrapped and _may_have_arrived(cause, is_refusal)
        if is_handled or any(retried(cause) for retried in (_by_aiohttp, _by_botocore, _by_layer)):
            found.add(Earlier.RETRY)
        if may_have_retried(cause):
            found.add(Earlier.RETRY)
    return found


def _may_have_arrived(error: BaseException, is_refusal: IsRefusal) -> bool:
    if is_a(error, *_LOST_RESPONSE):
        return not is_unsent(error)
    if "data" in smtp_commands(error):
        return not smtp_codes(error)
    status = status_of(error)
    return status is not None and not is_refusal(status)


def _chain(error: BaseException) -> list[BaseException]:
    """Return the error and those that led to it, except one that was being handled outside the tool."""
    chain = [error]
    inside: set[FrameType] = set()
    for cause in chain:
        inside.update(frames(cause))
        context = cause.__context__
        is_inside = context is not None and not inside.isdisjoint(frames(context)[:1])
        for other in (*unwrapped(cause), cause.__cause__, context if is_inside else None):
            if other is not None and not any(other is known for known in chain):
                chain.append(other)
    return chain


def _has(found: list[FrameType], function: str) -> bool:
    return any(frame.f_code.co_name == function for frame in found)


def _redirects(error: BaseException) -> Iterator[Earlier]:
    histories = [attribute(error, "history"), attribute(response_of(error), "history")]
    histories += local_values(frames(error, "httpx") + frames(error, "aiohttp"), "history")
    responses = [earlier for history in histories if isinstance(history, list | tuple) for earlier in history]
    statuses = [attribute(earlier, "status_code") or attribute(earlier, "status") for earlier in responses]
    if any(isinstance(status, int) and 300 <= status < 400 for status in statuses):
        yield Earlier.REDIRECT
    if any(frame.f_code.co_name in _FOLLOW_A_REDIRECT for frame in frames(error)):
        yield Earlier.REDIRECT


def _of_httpx(error: BaseException, is_refusal: IsRefusal) -> Iterator[Earlier]:
    """`HTTPTransport(retries=...)` repeats only failed connects. An `Auth` flow may repeat any request."""
    inside = frames(error, "httpx")
    histories = local_values(inside, "history")
    if _has(inside, "send") and not histories:
        yield Earlier.RETRY
    if is_a(error, "httpx.HTTPStatusError"):
        histories.append(attribute(error, "response", "history"))
    for history in histories:
        statuses = [earlier.status_code for earlier in history] if isinstance(history, list) else []
        if any(status >= 400 and not is_refusal(status) for status in statuses):
            yield Earlier.RETRY


def _of_urllib3(error: BaseException, is_refusal: IsRefusal) -> Iterator[Earlier]:
    """`Retry.history` lists every earlier attempt, also for requests."""
    inside, response = frames(error, "urllib3"), response_of(error)
    policies = local_values(inside, "retries")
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
    if is_a(error, "aiohttp.ClientConnectionError") and _has(frames(error, "aiohttp"), "__aenter__"):
        return True  # it came from a session whose frames are not recognized
    # `response.raise_for_status()`: the response does not record whether the request was sent twice.
    method = attribute(error, "request_info", "method")
    return is_a(error, "aiohttp.ClientResponseError") and method in _RESENT_BY_AIOHTTP


def _by_botocore(error: BaseException) -> bool:
    """Botocore counts its attempts, and does not keep how the earlier ones ended."""
    if is_a(error, "botocore.ClientError"):
        return bool(attribute(error, "response").get("ResponseMetadata", {}).get("RetryAttempts"))
    # Its HTTP session makes one attempt; the retries are in the layers above.
    inside = [
        frame for frame in frames(error, "botocore") if "httpsession" not in frame.f_globals["__name__"]
    ]
    is_network = is_a(error, "botocore.ConnectionError", "botocore.HTTPClientError")
    is_sending = _has(inside, "make_request") or (bool(inside) and is_network)
    return is_sending and set(local_values(inside, "attempts")) != {1}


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
