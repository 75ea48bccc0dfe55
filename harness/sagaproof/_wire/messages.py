"""Requests and their outcomes, independent of any client library."""

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from email.parser import BytesParser
from enum import Enum
from http import HTTPStatus
from typing import Any, Final, NamedTuple
from urllib.parse import parse_qsl

from sagaproof._wire.url_credentials import is_secret_code, redact_urls
from sagaproof._words import Effect as Effect  # noqa: PLC0414  # part of a `Target`
from sagaproof.saga.redaction import REDACTED, redact_text

type Headers = Sequence[tuple[str, str]]

AWS: Final = "aws"
"""The host of every botocore call, whichever endpoint it uses."""

SMTP: Final = "smtp"
"""The scheme of a stage of an SMTP session, whose name is the path."""

MAIL: Final = "smtp"
"""The host of every observed message, whichever server or backend it is sent to."""

MOCK: Final = "mock:"
"""The start of the host of a call to a mock. The name of the service follows."""

_DEFAULT_PORTS: Final = {"http": 80, "https": 443}
_SAFE_METHODS: Final = frozenset({"GET", "HEAD", "OPTIONS", "TRACE", "QUERY"})
_AWS_READS: Final = ("Get", "List", "Describe", "Head", "Query", "Scan", "BatchGet", "TransactGet", "Search")
_FRAMING: Final = frozenset({"content-length", "transfer-encoding", "connection"})
_FORM: Final = "application/x-www-form-urlencoded"
_MULTIPART: Final = "multipart/form-data"
_DEFAULT_TYPES: Final = frozenset({"", "text/plain", "text/html", "application/octet-stream", _FORM})
"""The types that libraries give a body if the caller names none, as in `responses.post(body='{"id": 7}')`."""


class Target(NamedTuple):
    """The destination of a request.

    A call that is not plain HTTP has no `method`, and its `path` is the name of the operation, such as
    `s3.PutObject`.
    """

    method: str
    scheme: str
    host: str
    port: int
    path: str

    @classmethod
    def http(cls, method: str, scheme: str, host: str, port: int | None, path: str) -> Target:
        """Build the target of an HTTP request. `path` is percent-encoded and has no query."""
        port = port or _DEFAULT_PORTS.get(scheme, 80)
        return cls(method.upper(), scheme, host.strip("[]").lower(), port, path or "/")

    @classmethod
    def call(cls, host: str, operation: str) -> Target:
        """Build the target of an AWS operation or a method call."""
        return cls("", "", host, 0, operation)

    @classmethod
    def mock(cls, service: str, path: str, effect: Effect) -> Target:
        """Build the target of a call to a mock, such as `Refund.create` of `stripe`."""
        return cls("", effect, f"{MOCK}{service}", 0, path)

    @property
    def is_mock(self) -> bool:
        """Whether this is a call to a mock that does not stand for an HTTP client."""
        return self.host.startswith(MOCK)

    @property
    def origin(self) -> str:
        """Scheme, host and port, as in a URL."""
        if not self.method:
            return self.host
        host = f"[{self.host}]" if ":" in self.host else self.host
        port = "" if self.port == _DEFAULT_PORTS.get(self.scheme) else f":{self.port}"
        return f"{self.scheme}://{host}{port}"

    @property
    def is_read(self) -> bool:
        """Whether the HTTP method, or the name of the operation, gives no sign that something is changed."""
        if self.is_mock:
            return self.scheme != Effect.WRITE
        if self.method:
            return self.method in _SAFE_METHODS
        if self.is_mail:
            return self == MAIL_CONNECT
        return self.host == AWS and self.path.partition(".")[2].startswith(_AWS_READS)

    @property
    def is_mail(self) -> bool:
        """Whether it is a call to `observed("smtp")`, and not a request to a host of that name."""
        return self.host == MAIL and not self.scheme

    def __str__(self) -> str:
        if self.is_mock:
            return f"{self.host.removeprefix(MOCK)}.{self.path}"
        return f"{self.method} {self.origin}{redact_urls(self.path)}" if self.method else self.path


MAIL_SEND: Final = Target.call(MAIL, "send")
"""The target of one message."""

MAIL_CONNECT: Final = Target.call(MAIL, "connect")
"""Never a call: a mail client offers it to learn whether its messages will be handled."""


class Returned(NamedTuple):
    """The return value of a mock or an observed method. Its caller gets this very object."""

    value: Any


@dataclass(frozen=True, slots=True)
class Response:
    """A complete response. `value` is the result of an AWS operation or a method call."""

    status: int
    headers: Headers = ()
    body: bytes = b""
    value: Any = None
    returned: Returned | None = None
    native: Any = field(default=None, compare=False, repr=False)
    """The response as its backend gave it, for the client: an object of its library, or the bytes sent."""

    @classmethod
    def of_backend(
        cls, status: int, headers: Iterable[tuple[str, str]], body: bytes, native: object = None
    ) -> Response:
        """Build a response from a decoded body, dropping the headers that described its transfer."""
        dropped = _FRAMING | {"content-encoding"}
        kept = [(name, value) for name, value in headers if name.lower() not in dropped]
        return cls(status, kept, body, native=native)

    @property
    def reason(self) -> str:
        """The reason phrase of the status."""
        try:
            return HTTPStatus(self.status).phrase
        except ValueError:
            return ""

    def decoded(self) -> Any:
        """Return `value`, else the data in the body, else its text; None if it is empty."""
        if self.value is not None or not self.body:
            return self.value
        data = _decode_body(self.headers, self.body)
        return data.decode("utf-8", "replace") if isinstance(data, bytes) else data


@dataclass(frozen=True, slots=True)
class Truncated:
    """A response whose connection closes halfway through the body."""

    response: Response

    @property
    def received(self) -> bytes:
        """The part of the body that arrives."""
        return self.response.body[: len(self.response.body) // 2]


class Failure(Enum):
    """The ways in which a request gets no response."""

    REFUSED = "refused"
    RESET = "reset"
    TIMEOUT = "timeout"


type Outcome = Response | Truncated | Failure


class Request(NamedTuple):
    """An intercepted request.

    `send` delivers it to the mock or server that it would have reached without interception, and can be
    called again later. `params` holds the arguments of an AWS operation or a method call.
    `has_default_retries` says that the client retries it, although nobody configured it to.
    """

    target: Target
    send: Callable[[Request], Response | Failure]
    query: str = ""
    headers: Headers = ()
    body: bytes = b""
    timeout_s: float | None = None
    params: Mapping[str, Any] | None = None
    has_default_retries: bool = False
    secret_params: tuple[str, ...] = ()
    """The dotted paths of the `params` that the caller treats as credentials."""
    handles: tuple[object, ...] = ()
    """The objects that a method is called on or is given, such as `server` in `server.delete()`."""
    native: object = None
    """The request as httpx has built it, for the routes of a mounted fake."""

    @property
    def url(self) -> str:
        """The absolute URL."""
        return f"{self.target.origin}{self.target.path}{'?' if self.query else ''}{self.query}"

    def credentials(self) -> tuple[str, ...]:
        """Return the paths of the arguments that are credentials by their place, such as `key` in a URL."""
        query = _form(self.query)
        names = [name for name in query if REDACTED in redact_text(f"?{name}=value")]
        if is_secret_code(str(query.get("code", ""))):
            names.append("code")
        return (*names, *self.secret_params)

    def fields(self) -> dict[str, Any]:
        """Return the arguments in the query and the body. A body without fields is the field `body`."""
        if self.params is not None:
            return dict(self.params)
        found = _form(self.query)
        if not self.body:
            return found
        body = _decode_body(self.headers, self.body)
        return found | (body if isinstance(body, dict) else {"body": body})


def header(headers: Headers, name: str) -> str | None:
    """Return the value of a header, or None."""
    name = name.lower()
    return next((value for given, value in headers if given.lower() == name), None)


def _media_type(headers: Headers) -> str:
    return (header(headers, "content-type") or "").partition(";")[0].strip().lower()


def _decode_body(headers: Headers, body: bytes) -> Any:
    """Return the fields of a form or the value of JSON, by the content type. Any other body stays bytes."""
    media_type = _media_type(headers)
    # urllib calls every body a form unless told otherwise. No form begins with a brace or a bracket.
    if media_type == _FORM and not body.lstrip().startswith((b"{", b"[")):
        return _form(body.decode("utf-8", "replace"))
    if media_type == _MULTIPART:
        return _multipart_form(header(headers, "content-type") or "", body) or body
    if "json" in media_type or media_type in _DEFAULT_TYPES:
        with suppress(ValueError, RecursionError):
            return json.loads(body)
    return body


def _multipart_form(content_type: str, body: bytes) -> dict[str, Any]:
    """Return the fields of a form. Its random boundary would make all such requests look alike."""
    form = BytesParser().parsebytes(f"content-type: {content_type}\r\n\r\n".encode() + body)
    values: dict[str, list[Any]] = {}
    for part in form.walk():
        if name := part.get_param("name", header="content-disposition"):
            content, filename = part.get_payload(decode=True), part.get_filename()
            value = content if filename is None else {"filename": filename, "content": content}
            values.setdefault(str(name), []).append(value)
    return {name: found[0] if len(found) == 1 else found for name, found in values.items()}


def _form(text: str) -> dict[str, Any]:
    values: dict[str, list[str]] = {}
    for name, value in parse_qsl(text, keep_blank_values=True):
        values.setdefault(name, []).append(value)
    return {name: found[0] if len(found) == 1 else found for name, found in values.items()}
