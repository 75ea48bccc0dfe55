"""How each client library reports a failure: the exceptions of SDKs, and the table of all libraries.

Each builder imports a library that is loaded. A protocol without statuses gets its closest equivalent: a
temporary error for 429 and 503, an authentication error for 401 and 403, and else a rejected command.
"""

import sys
from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import Any, Final, NamedTuple

from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.http_clients import (
    aiohttp_error,
    aiohttp_response,
    httplib2_error,
    httplib2_response,
    httpx_error,
    httpx_response,
    requests_error,
    requests_response,
    urllib3_error,
    urllib3_response,
    urllib_error,
    urllib_response,
)
from sagaproof._versions import require_supported
from sagaproof._wire.messages import Failure, Response, Target

_STRIPE_ERRORS: Final = {401: "AuthenticationError", 403: "PermissionError", 429: "RateLimitError"}
_AWS_ERRORS: Final = {
    Failure.REFUSED: "EndpointConnectionError",
    Failure.TIMEOUT: "ReadTimeoutError",
    Failure.RESET: "ConnectionClosedError",
}
_AWS_CODES: Final = {
    401: "InvalidClientTokenId",
    403: "AccessDenied",
    404: "ResourceNotFoundException",
    409: "ConflictException",
    429: "ThrottlingException",
    503: "ServiceUnavailable",
}
_REDIS_ERRORS: Final = {
    401: ("AuthenticationError", "NOAUTH"),
    403: ("NoPermissionError", "NOPERM"),
    429: ("MaxClientsReachedError", "ERR"),
    503: ("BusyLoadingError", "LOADING"),
}
_KUBERNETES_METHODS: Final = {
    "delete": "DELETE",
    "get": "GET",
    "list": "GET",
    "read": "GET",
    "replace": "PUT",
}
"""The HTTP methods that urllib3 repeats, by the first word of the client's method."""
_GITHUB_ERRORS: Final = {401: "BadCredentialsException", 404: "UnknownObjectException"}
_PYGITHUB: Final = tuple(
    f"github.{name}" for name in ("Github", "GithubException", "GithubObject", "MainClass", "Requester")
)
"""Its client, and the modules of its base classes. A user's own module may be called `github` too."""
_SLACK_CODES: Final = {401: "invalid_auth", 403: "missing_scope", 404: "not_found", 429: "ratelimited"}
_ASYNC_SLACK: Final = (
    "slack_sdk.web.async_base_client",
    "slack_sdk.web.async_client",
    "slack_sdk.webhook.async_client",
)


def _is_temporary(failed: FailedCall) -> bool:
    return failed.status == 429 or failed.status >= 500


def _leaves_outcome_open(failed: FailedCall) -> bool:
    """Whether the call may have been applied. Without HTTP, only a lost connection can say that."""
    return failed.status >= 500 and failed.status != 503


def stripe_error(failed: FailedCall) -> Any:
    """Return what the Stripe SDK raises."""
    require_supported("stripe")
    errors = import_module("stripe")
    if failed.failure is not None:
        return errors.APIConnectionError(f"Unexpected error communicating with Stripe: {failed.message}")
    details = {
        "http_body": failed.response.body,
        "http_status": failed.status,
        "json_body": failed.response.decoded(),
        "headers": failed.headers,
    }
    if failed.status in {400, 402, 404}:
        kind = errors.CardError if failed.status == 402 else errors.InvalidRequestError
        return kind(failed.message, None, failed.code, **details)
    return getattr(errors, _STRIPE_ERRORS.get(failed.status, "APIError"))(failed.message, **details)


def twilio_error(failed: FailedCall) -> Any:
    """Return what the Twilio SDK raises. It lets the errors of its HTTP client through."""
    if failed.failure is not None:
        is_async = failed.method_name.endswith("_async") and "aiohttp" in sys.modules
        return aiohttp_error(failed) if is_async else requests_error(failed)
    kind = import_module("twilio.base.exceptions").TwilioRestException
    return kind(failed.status, failed.url, failed.message, 20000 + failed.status, "POST")


def aws_error_body(failed: FailedCall) -> dict[str, Any]:
    """Return an error response as botocore parses it."""
    code = _AWS_CODES.get(failed.status, "InternalFailure" if failed.status >= 500 else "ValidationException")
    return {
        "Error": {"Code": code, "Message": failed.message},
        "ResponseMetadata": {"HTTPStatusCode": failed.status, "HTTPHeaders": failed.headers},
    }


def botocore_error(failed: FailedCall, url: str = "") -> Any:
    """Return what botocore and boto3 raise. `url` is that of the endpoint, if it is known."""
    errors = import_module("botocore.exceptions")
    if failed.failure is not None:
        return getattr(errors, _AWS_ERRORS[failed.failure])(endpoint_url=url or failed.url)
    operation = "".join(word[:1].upper() + word[1:] for word in failed.method_name.split("_"))
    error = errors.ClientError(aws_error_body(failed), operation)
    if failed.method_name == "upload_file" and "boto3" in sys.modules:  # the one method that wraps it
        return import_module("boto3.exceptions").S3UploadFailedError(f"Failed to upload: {error}")
    return error


def redis_error(failed: FailedCall) -> Any:
    """Return what redis-py raises, with or without asyncio."""
    require_supported("redis")
    errors = import_module("redis.exceptions")
    if failed.failure is Failure.TIMEOUT:
        return errors.TimeoutError("Timeout reading from socket")
    if failed.failure is not None:
        return errors.ConnectionError(failed.message)
    if _leaves_outcome_open(failed):
        return errors.ConnectionError(failed.message)
    name, prefix = _REDIS_ERRORS.get(failed.status, ("ResponseError", "ERR"))
    error = getattr(errors, name)(failed.message)
    error.status_code = prefix
    return error


def pymongo_error(failed: FailedCall) -> Any:
    """Return what PyMongo raises."""
    errors = import_module("pymongo.errors")
    if failed.failure is not None:
        kinds = {
            Failure.REFUSED: errors.ServerSelectionTimeoutError,
            Failure.TIMEOUT: errors.NetworkTimeout,
            Failure.RESET: errors.AutoReconnect,
        }
        return kinds[failed.failure](failed.message)
    if failed.status == 503:
        return errors.NotPrimaryError(failed.message, {"ok": 0, "errmsg": failed.message, "code": 10107})
    if _leaves_outcome_open(failed):
        return errors.AutoReconnect(failed.message)
    code = {401: 18, 403: 13, 429: 462}.get(failed.status, 2)
    return errors.OperationFailure(failed.message, code, {"ok": 0, "errmsg": failed.message, "code": code})


def kubernetes_error(failed: FailedCall) -> Any:
    """Return what the Kubernetes client raises. It lets the errors of urllib3 through."""
    if failed.failure is not None:
        return urllib3_error(failed, _KUBERNETES_METHODS.get(failed.method_name.partition("_")[0], ""))
    require_supported("kubernetes")
    kind = import_module("kubernetes.client.rest").ApiException
    body = failed.response.body.decode("utf-8", "replace")
    try:  # it raises the subclass for the status
        kind.from_response(http_resp=urllib3_response(failed.response, failed.target), body=body, data=None)
    except kind as raised:
        error = raised.with_traceback(None)
    return error


def github_error(failed: FailedCall) -> Any:
    """Return what PyGithub raises. It lets the errors of requests through."""
    errors = import_module("requests.exceptions")
    # By default it repeats every request but a PATCH, and requests then wraps the last error.
    is_repeated = failed.target.method != "PATCH" and not failed.method_name.startswith(("edit", "update"))
    if is_repeated and failed.failure is Failure.TIMEOUT:
        return errors.ConnectionError(urllib3_error(failed, "PUT"))
    if failed.failure is not None:
        return requests_error(failed)
    if is_repeated and failed.status >= 500:
        return errors.RetryError(urllib3_error(failed))
    kind = getattr(import_module("github"), _GITHUB_ERRORS.get(failed.status, "GithubException"))
    return kind(failed.status, {"message": failed.message}, failed.headers)


def slack_error(transport_error: Callable[[FailedCall], Any], failed: FailedCall) -> Any:
    """Return what a client of Slack raises. It lets the errors of its HTTP client through."""
    if failed.failure is not None:
        return transport_error(failed)
    code = _SLACK_CODES.get(failed.status, "internal_error" if failed.status >= 500 else "invalid_arguments")
    headers = failed.headers
    if "retry-after" in headers:  # the SDK provides both spellings
        headers["Retry-After"] = headers["retry-after"]
    response = import_module("slack_sdk.web").SlackResponse(
        client=None,
        http_verb="POST",
        api_url=failed.url,
        req_args={},
        data={"ok": False, "error": code},
        headers=headers,
        status_code=failed.status,
    )
    return import_module("slack_sdk.errors").SlackApiError("The request to the Slack API failed.", response)


def smtplib_error(failed: FailedCall) -> Any:
    """Return what smtplib raises when it connects and sends a message."""
    smtplib = import_module("smtplib")
    if failed.failure is Failure.REFUSED:
        return failed.socket_error()
    if failed.failure is not None or _leaves_outcome_open(failed):
        return smtplib.SMTPServerDisconnected(f"Connection unexpectedly closed: {failed.message}")
    if failed.status in {401, 403}:
        return smtplib.SMTPSenderRefused(530, failed.message.encode(), "")
    return smtplib.SMTPDataError(451 if _is_temporary(failed) else 554, failed.message.encode())


def aiosmtplib_error(failed: FailedCall) -> Any:
    """Return what aiosmtplib raises when it connects and sends a message."""
    errors = import_module("aiosmtplib")
    if failed.failure is not None:
        kinds = {
            Failure.REFUSED: errors.SMTPConnectError,
            Failure.TIMEOUT: errors.SMTPReadTimeoutError,
            Failure.RESET: errors.SMTPServerDisconnected,
        }
        return kinds[failed.failure](failed.message)
    if _leaves_outcome_open(failed):
        return errors.SMTPServerDisconnected(failed.message)
    if failed.status in {401, 403}:
        return errors.SMTPSenderRefused(530, failed.message, "")
    return errors.SMTPDataError(451 if _is_temporary(failed) else 554, failed.message)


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
    return _http(name, partial(httpx_error, name), partial(httpx_response, name))


LIBRARIES: Final = (
    Library("stripe", ("stripe",), stripe_error),
    Library("twilio", ("twilio",), twilio_error),
    Library("botocore", ("botocore", "boto3"), botocore_error),
    Library("kubernetes", ("kubernetes",), kubernetes_error),
    Library("github", _PYGITHUB, github_error),
    Library("slack_sdk", _ASYNC_SLACK, partial(slack_error, aiohttp_error)),
    Library("slack_sdk", ("slack_sdk",), partial(slack_error, urllib_error)),
    _http("requests", requests_error, requests_response),
    _httpx("httpx"),
    _httpx("httpx2"),
    _http("aiohttp", aiohttp_error, aiohttp_response),
    Library("urllib", ("urllib.request",), urllib_error, urllib_response),
    _http("urllib3", urllib3_error, urllib3_response),
    _http("httplib2", httplib2_error, httplib2_response),
    Library("pymongo", ("pymongo",), pymongo_error),
    Library("redis", ("redis",), redis_error),
    Library("smtplib", ("smtplib", "django.core.mail"), smtplib_error),
    Library("aiosmtplib", ("aiosmtplib",), aiosmtplib_error),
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
