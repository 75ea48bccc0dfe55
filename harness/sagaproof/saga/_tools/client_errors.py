"""Inspect the errors of client libraries by class name and attribute, without importing them."""

import socket
from collections.abc import Iterator, Mapping
from functools import lru_cache
from traceback import walk_tb
from types import FrameType
from typing import Any, Final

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
    "aiosmtplib.SMTPConnectError",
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
    "aiosmtplib.SMTPNotSupported",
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
    "openai.APIConnectionError",
    "anthropic.APIConnectionError",
)
_SMTP_REFUSALS: Final = (
    "smtplib.SMTPConnectError",
    "smtplib.SMTPHeloError",
    "smtplib.SMTPAuthenticationError",
    "smtplib.SMTPSenderRefused",
    "smtplib.SMTPDataError",
)
_AIOSMTP_REFUSALS: Final = (
    "aiosmtplib.SMTPConnectResponseError",
    "aiosmtplib.SMTPHeloError",
    "aiosmtplib.SMTPAuthenticationError",
    "aiosmtplib.SMTPSenderRefused",
    "aiosmtplib.SMTPRecipientRefused",
    "aiosmtplib.SMTPDataError",
)
_SMTP_BEFORE_DATA: Final = frozenset({"connect", "ehlo", "helo", "starttls", "login", "mail", "rcpt"})
_WRAPPERS_MAX: Final = 8


@lru_cache(maxsize=1024)  # one classification asks many times for each frame of a traceback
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
    if library is None:
        return found
    return [entry for entry in found if package(entry.f_globals.get("__name__") or "") == library]


def local_values(found: list[FrameType], name: str) -> list[Any]:
    """Return the values of a local variable in the frames that have it."""
    return [frame.f_locals[name] for frame in found if name in frame.f_locals]


def smtp_commands(error: BaseException) -> set[str]:
    """Return the functions of an SMTP client that an error passed through. They are named after commands."""
    return {frame.f_code.co_name for frame in frames(error, "smtplib") + frames(error, "aiosmtplib")}


def _is_wrapper(error: BaseException) -> bool:
    # Resend wraps a connection error twice: in a `RuntimeError`, and that in a made-up status 500.
    if is_a(error, "resend.ResendError"):
        return bool(attribute(error, "error_type") == "HttpClientError")
    if type(error) is RuntimeError and (inside := frames(error, "resend")):
        return inside[-1] is frames(error)[-1] and error.__cause__ is not None
    return is_a(error, *_WRAPPERS)


def unwrapped(error: BaseException) -> Iterator[BaseException]:
    """Yield the error, and each error that a client library has wrapped in it."""
    yield error
    for _ in range(_WRAPPERS_MAX):
        if not _is_wrapper(error):
            return
        held = [attribute(error, "reason"), *error.args, *(attribute(error, "kwargs") or {}).values()]
        inner = next((candidate for candidate in held if isinstance(candidate, BaseException)), None)
        inner = inner or error.__cause__ or error.__context__
        if inner is None:
            return
        yield (error := inner)


def is_unsent(error: BaseException) -> bool:
    """Return whether the last request failed before the service could have seen it."""
    for cause in unwrapped(error):
        if isinstance(cause, ConnectionRefusedError | socket.gaierror) or is_a(cause, *_UNSENT):
            return True
        if is_a(cause, "aiosmtplib.SMTPServerDisconnected") and _raised_in(cause) == "data":
            return True  # it found the connection closed before it sent DATA
        if isinstance(cause, OSError) and (
            any(frame.f_code.co_name == "connect" for frame in frames(cause, "http"))
            or smtp_commands(cause) & _SMTP_BEFORE_DATA
        ):
            return True
    return False


def _raised_in(error: BaseException) -> str | None:
    found = frames(error)
    return found[-1].f_code.co_name if found else None


def is_invalid(error: BaseException) -> bool:
    """Return whether the client itself refused to send the request, and would do so again."""
    if is_a(error, "stripe.AuthenticationError") and frames(error, "stripe"):
        return status_of(error) is None  # no API key is set
    return any(is_a(cause, *_INVALID) for cause in unwrapped(error))


def response_of(error: BaseException) -> Any:
    """Return the response behind an error, if it has one."""
    for cause in unwrapped(error):
        if is_a(cause, "urllib3.MaxRetryError") and is_a(attribute(cause, "reason"), "urllib3.ResponseError"):
            # The error keeps only a text; the response that exhausted the retries is in `increment`.
            return next((frame.f_locals.get("response") for frame in frames(cause, "urllib3")[::-1]), None)
    for name in ("response", "raw_response"):
        if (response := attribute(error, name)) is not None:
            return response
    return _generated_response(error)


def _generated_response(error: BaseException) -> Any:
    """Return the urllib3 response that a client from OpenAPI Generator, such as HubSpot's, has dropped."""
    library = package(type(error).__module__)
    if not is_a(error, f"{library}.ApiException"):
        return None
    for frame in reversed(frames(error, library)):
        for value in list(frame.f_locals.values()):
            if is_a(value, f"{library}.RESTResponse"):
                return attribute(value, "urllib3_response") or attribute(value, "response")
            if is_a(value, "urllib3.HTTPResponse"):
                return value
    return None


def status_of(error: BaseException) -> int | None:
    """Return the HTTP status of an error or of its response."""
    if is_a(error, "aiohttp.ClientResponseError") and is_a(error.__cause__, "aiohttp.HttpProcessingError"):
        return None  # aiohttp reports a response that it cannot parse as status 400
    if is_a(error, "resend.ResendError"):
        code = str(attribute(error, "code"))
        return int(code) if code.isdecimal() and not _is_wrapper(error) else None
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
    if is_a(error, "aiosmtplib.SMTPRecipientsRefused"):
        refused = attribute(error, "recipients")
        return [attribute(refusal, "code") for refusal in refused] if isinstance(refused, list) else []
    if is_a(error, *_AIOSMTP_REFUSALS):
        return [attribute(error, "code")]
    return [attribute(error, "smtp_code")] if is_a(error, *_SMTP_REFUSALS) else []


def _aws(error: BaseException, section: str) -> Mapping[str, Any]:
    response = attribute(error, "response") if is_a(error, "botocore.ClientError") else None
    return response.get(section) or {} if isinstance(response, Mapping) else {}
