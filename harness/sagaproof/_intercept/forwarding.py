"""Forward a request to the user's mock or loopback server, and nowhere else."""

import http.client
import inspect
import io
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from contextvars import ContextVar
from functools import cache
from typing import Any, Final, NoReturn

lazy import httpx

from sagaproof._intercept.cassettes import played
from sagaproof._intercept.socket_addresses import is_loopback
from sagaproof._intercept.tagging import tags_of
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._sandbox.stdlib_patches import acts_for_user
from sagaproof._wire.http1 import message_bytes, received
from sagaproof._wire.messages import Failure, Request, Response, Target, Truncated
from sagaproof._wire.observed import NotMocked

type Send = Callable[[Request], Response | Failure]

_UNMOCKED_TYPES: Final = frozenset(
    {"AllMockedAssertionError", "NoMockAddress", "StopIteration", "StopAsyncIteration"}
    | {"StrictMocketException", "UnmockedError"}
)
_UNMOCKED_TEXTS: Final = ("Connection refused by Responses", "No response can be found")
_NOT_FORWARDED: Final = frozenset(
    {"accept-encoding", "content-length", "transfer-encoding", "connection", "expect"}
)


class _Forward:
    """A request that is being forwarded. `refused` is set if it tried to leave this machine."""

    def __init__(self, host: str) -> None:
        self.host = host
        self.refused = False


_current: ContextVar[_Forward | None] = ContextVar("sagaproof_forward", default=None)
_in_flight: Final[list[_Forward]] = []


def forward(send: Send, request: Request) -> Response | Failure:
    """Call `send` with interception suspended. Raises `NotMocked` if no mock or loopback server is there."""
    with unintercepted(request.target.host) as state:
        try:
            outcome = send(request)
        except Exception as error:
            if state.refused or _means_unmocked(error) or _means_unmocked(error.__cause__):
                raise NotMocked(str(request.target)) from error
            raise
    if state.refused:
        raise NotMocked(str(request.target))
    return outcome


@contextmanager
def unintercepted(host: str = "") -> Iterator[_Forward]:
    """Let the code inside reach the user's mocks directly, and no other machine, as a backend does."""
    state = _Forward(host)
    _in_flight.append(state)
    try:
        with _current.set(state):
            yield state
    finally:
        _in_flight.remove(state)


def _means_unmocked(error: BaseException | None) -> bool:
    """Whether a library of HTTP mocks has no response, or none left."""
    return type(error).__name__ in _UNMOCKED_TYPES or str(error).startswith(_UNMOCKED_TEXTS)


def is_forwarding() -> bool:
    """Whether the caller is part of a forwarded request, or of the backend that handles it."""
    return _current.get() is not None


def is_exempt() -> bool:
    """Whether the caller's calls are not intercepted, because it is forwarding or is a finalizer."""
    return is_forwarding() or is_finalizing()


def refuse_remote(host: str) -> None:
    """Raise `NotMocked` if a connection to this host would carry a forwarded request off this machine."""
    if not _in_flight or is_loopback(host):
        return
    # asyncio resolves names in a thread that does not inherit the context.
    state = _current.get() or next((one for one in _in_flight if one.host == host), None)
    if state is not None:
        _refuse(state, host)


def require_local(target: Target) -> None:
    """Like `refuse_remote`, for a client that may use a proxy or a connection that is already open."""
    state = _current.get()
    if state is not None and not is_loopback(target.host):
        _refuse(state, target.host)


def _refuse(state: _Forward, host: str) -> NoReturn:
    state.refused = True
    raise NotMocked(host)


@acts_for_user
def send_over_socket(request: Request) -> Response | Failure:
    """Send a request to a loopback server or a fake socket, unless a cassette has its response."""
    if (recorded := played(request)) is not None:
        return recorded
    target = request.target
    # HTTPretty and Mocket replace the sockets. If they make a real connection, the leak guard refuses it.
    is_faked = getattr(socket.create_connection, "__module__", None) != "socket"
    if not is_faked:
        require_local(target)
    context = _any_certificate.__wrapped__ if is_faked else _any_certificate
    connection = (
        http.client.HTTPSConnection(target.host, target.port, context=context())
        if target.scheme == "https"
        else http.client.HTTPConnection(target.host, target.port)
    )
    headers = {name: value for name, value in request.headers if name.lower() not in _NOT_FORWARDED}
    try:
        with closing(connection):
            connection.request(
                target.method, request.url[len(target.origin) :], request.body or None, headers
            )
            response = connection.getresponse()
            return received(
                target.method,
                response.status,
                response.reason,
                response.getheaders(),
                response.read(),
                version=response.version,
            )
    except ConnectionRefusedError:
        return Failure.REFUSED
    except OSError, http.client.HTTPException:
        return Failure.RESET


@cache
def _any_certificate() -> ssl.SSLContext:
    """Return a context for loopback servers, whose certificates are self-signed."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def send_to_app(app: Any, request: Request) -> Response:
    """Have an ASGI or WSGI application handle a request in this process."""
    headers = [(name, value) for name, value in request.headers if name.lower() not in _NOT_FORWARDED]
    native = httpx.Request(request.target.method, request.url, headers=headers, content=request.body)
    if inspect.iscoroutinefunction(app) or inspect.iscoroutinefunction(type(app).__call__):
        response = wait(httpx.ASGITransport(app).handle_async_request(native))
        wait(response.aread())
    else:
        response = httpx.WSGITransport(app).handle_request(native)
        response.read()
    return Response.of_backend(response.status_code, response.headers.multi_items(), response.content)


def body_bytes(body: Any) -> bytes:
    """Read a request body as urllib and urllib3 accept it: None, text, bytes, a file or an iterable."""
    if hasattr(body, "read"):
        body = body.read()
    if body is None or isinstance(body, str):
        return (body or "").encode()
    return (
        bytes(body) if isinstance(body, bytes | bytearray | memoryview) else b"".join(map(body_bytes, body))
    )


def header_pairs(headers: Any) -> list[tuple[str, str]]:
    """Read request headers as `http.client` accepts them, with text, bytes or numbers."""
    return [(_text(name), _text(value)) for name, value in (headers or {}).items()]


def _text(value: object) -> str:
    return value.decode("latin-1") if isinstance(value, bytes) else str(value)


def serialized(outcome: Response | Truncated) -> bytes:
    """Return the bytes that a server would have sent."""
    if isinstance(outcome, Response) and isinstance(outcome.native, bytes):
        tags = "".join(f"\r\n{name}: {value}" for name, value in tags_of(outcome).items())
        return outcome.native.replace(b"\r\n", f"{tags}\r\n".encode(), 1)
    response = outcome.response if isinstance(outcome, Truncated) else outcome
    headers = [*response.headers, ("content-length", str(len(response.body))), ("connection", "close")]
    body = outcome.received if isinstance(outcome, Truncated) else response.body
    return message_bytes(f"HTTP/1.1 {response.status} {response.reason}", headers, body)


def parsed_by_http_client(outcome: Response | Truncated, method: str) -> http.client.HTTPResponse:
    """Return the standard library's response object, on which urllib and urllib3 build theirs."""
    source: Any = _Received(serialized(outcome))
    response = http.client.HTTPResponse(source, method=method)
    response.begin()
    return response


class _Received:
    """The part of a socket that `http.client` reads a response from."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    def makefile(self, _mode: str) -> io.BytesIO:
        return io.BytesIO(self._data)
