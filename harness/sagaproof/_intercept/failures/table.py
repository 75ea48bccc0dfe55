"""The table of client libraries: how each one reports a failure."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final, NamedTuple

from sagaproof._intercept.failures import http_clients, sdks
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._wire.messages import Response, Target


class Library(NamedTuple):
    """A client library, whose code is in `modules` and their submodules.

    `error` builds the exception for a failure. `response` builds the library's response object, if any.
    With `returns_errors`, that object is returned for an error status too, and only a wrapper raises.
    """

    name: str
    modules: tuple[str, ...]
    error: Callable[[FailedCall], Exception]
    response: Callable[[Response, Target], Any] | None = None
    returns_errors: bool = False


def _http(name: str, error: Callable[..., Exception], response: Callable[..., Any]) -> Library:
    return Library(name, (name,), error, response, returns_errors=True)


def _httpx(name: str) -> Library:
    return _http(name, partial(http_clients.httpx_error, name), partial(http_clients.httpx_response, name))


LIBRARIES: Final = (
    Library("stripe", ("stripe",), sdks.stripe_error),
    Library("twilio", ("twilio",), sdks.twilio_error),
    Library("botocore", ("botocore", "boto3"), sdks.botocore_error),
    Library("kubernetes", ("kubernetes",), sdks.kubernetes_error),
    Library("slack_sdk", ("slack_sdk",), sdks.slack_error),
    _http("requests", http_clients.requests_error, http_clients.requests_response),
    _httpx("httpx"),
    _httpx("httpx2"),
    _http("aiohttp", http_clients.aiohttp_error, http_clients.aiohttp_response),
    Library("urllib", ("urllib.request",), http_clients.urllib_error, http_clients.urllib_response),
    _http("urllib3", http_clients.urllib3_error, http_clients.urllib3_response),
    Library("pymongo", ("pymongo",), sdks.pymongo_error),
    Library("redis", ("redis",), sdks.redis_error),
    Library("smtplib", ("smtplib", "django.core.mail"), sdks.smtplib_error),
    Library("aiosmtplib", ("aiosmtplib",), sdks.aiosmtplib_error),
)
"""A module that imports several is taken to wrap the first, so an SDK precedes the client that it uses."""

_BY_MODULE: Final = {module: library for library in LIBRARIES for module in library.modules}


def library_of(module: str) -> Library | None:
    """Return the library that a module, or a dotted name in one, belongs to."""
    while module and module not in _BY_MODULE:
        module = module.rpartition(".")[0]
    return _BY_MODULE.get(module)


def is_client(package: str) -> bool:
    """Whether a package, such as `redis` or `django.core.mail`, is a library of the table."""
    return library_of(package) is not None
