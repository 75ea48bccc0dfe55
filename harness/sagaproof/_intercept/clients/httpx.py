"""Intercept httpx and httpx2 at the innermost transport of a client.

That is below transports that retry, and above respx, pytest-httpx and the network.
"""

import asyncio
import copy
import importlib
import os
import ssl
import sys
import time
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import AsyncExitStack, ExitStack, aclosing, closing, suppress
from functools import cache, partial
from http.cookiejar import CookieJar
from types import ModuleType
from typing import Any, Final
from unittest import mock

import httpx

from sagaproof._intercept.forwarding import Send, is_forwarding
from sagaproof._intercept.interceptors import PATCHES, Result, handler_for, is_active, sharing_clock
from sagaproof._intercept.tagging import tagged, tags_of
from sagaproof._sandbox.greenlet_bridge import wait
from sagaproof._sandbox.patching import require
from sagaproof._wire.messages import Failure, Request, Response, Target, Truncated

_ERRORS: Final = {
    Failure.REFUSED: ("ConnectError", "[Errno 111] Connection refused"),
    Failure.TIMEOUT: ("ReadTimeout", "The read operation timed out"),
    Failure.RESET: ("ReadError", "[Errno 104] Connection reset by peer"),
}
_ASYNC_ERRORS: Final = {
    Failure.REFUSED: ("ConnectError", "All connection attempts failed"),
    Failure.TIMEOUT: ("ReadTimeout", ""),
    Failure.RESET: ("ReadError", ""),
}
"""The texts of an async client come from anyio. A handler that only passes on `str(error)` says nothing."""

_BACKOFF_S: Final = 0.5
_TEST_HOSTS: Final = frozenset({"testserver", "test", "localhost", "127.0.0.1"})
"""The usual names of the application under test. An application with another name may stand for a service."""

_ssl_contexts: Final[dict[tuple[object, ...], ssl.SSLContext]] = {}


def install(library: ModuleType, stack: ExitStack) -> None:
    """Intercept the clients of httpx or httpx2."""
    transports = importlib.import_module(f"{library.__name__}._transports.default")
    require(library.Client, "_transport_for_url")
    create = partial(_shared_ssl_context, require(transports, "create_ssl_context"))
    stack.enter_context(mock.patch.object(transports, "create_ssl_context", create))
    if library is httpx:
        PATCHES.wrap(httpx.Cookies, "extract_cookies", _extract_cookies)
    PATCHES.wrap(library.Client, "send", _send)
    PATCHES.wrap(library.AsyncClient, "send", _send_async)


def _shared_ssl_context(create: Callable[..., ssl.SSLContext], *args: Any, **kwargs: Any) -> ssl.SSLContext:
    """Create a default SSL context only once. Even without certificates, it costs as much as a request."""
    if args or kwargs.get("cert") is not None or not isinstance(kwargs.get("verify", True), bool):
        return create(*args, **kwargs)
    key = (create, os.environ.get("SSL_CERT_FILE"), os.environ.get("SSL_CERT_DIR"), *sorted(kwargs.items()))
    if key not in _ssl_contexts:
        _ssl_contexts[key] = create(**kwargs)
    return _ssl_contexts[key]


def _extract_cookies(extract: Callable[..., None], cookies: httpx.Cookies, response: httpx.Response) -> None:
    """Skip a response that sets no cookie. The jar would read the clock, which turns pruning rules off."""
    sets_cookies = "set-cookie" in response.headers or "set-cookie2" in response.headers
    if sets_cookies or type(cookies.jar) is not CookieJar or not is_active():
        extract(cookies, response)


def _send(send: Callable[..., Any], client: Any, request: Any, **options: Any) -> Any:
    _wrap_transports(client, request, "handle_request", _handle)
    return send(client, request, **options)


async def _send_async(send: Callable[..., Any], client: Any, request: Any, **options: Any) -> Any:
    _wrap_transports(client, request, "handle_async_request", _handle_async)
    return await send(client, request, **options)


def _wrap_transports(client: Any, request: Any, method: str, around: Callable[..., Any]) -> None:
    """Wrap the transports that a request may end at; for each request, because mocks patch them too."""
    if not is_active():
        return
    library = _library(request)
    PATCHES.wrap(library.HTTPTransport if around is _handle else library.AsyncHTTPTransport, method, around)
    network = (library.HTTPTransport, library.AsyncHTTPTransport)
    transports = (library.BaseTransport, library.AsyncBaseTransport)
    pending, seen = [client._transport_for_url(request.url)], set()  # noqa: SLF001
    while pending:
        transport = pending.pop()
        if type(transport) in network:
            continue  # the usual case: it is wrapped, and has no other transport inside
        seen.add(id(transport))
        inner = [
            value
            for value in getattr(transport, "__dict__", {}).values()
            if isinstance(value, transports) and id(value) not in seen
        ]
        pending += inner
        if not inner and not isinstance(transport, network) and hasattr(type(transport), method):
            PATCHES.wrap(type(transport), method, around)


def _handle(original: Callable[..., Any], transport: Any, native: Any) -> Any:
    target = _target(native)
    handler = handler_for(target, is_own_app=_is_own_app(transport, target))
    if handler is None:
        if is_forwarding():
            return _deliver(original, transport, native)
        return original(sharing_clock(transport), native)
    native.read()
    request = _request(target, native, lambda _: _received(_deliver(original, transport, _copy(native))))
    for delay in _connect_delays(transport):
        with suppress(_library(native).ConnectError):
            return _native_response(handler.handle(request), native, _ERRORS)
        time.sleep(delay)
    return _native_response(handler.handle(request), native, _ERRORS)


async def _handle_async(original: Callable[..., Any], transport: Any, native: Any) -> Any:
    target = _target(native)
    handler = handler_for(target, is_own_app=_is_own_app(transport, target))
    if handler is None:
        deliver = partial(_deliver_async, original) if is_forwarding() else original
        return await deliver(transport, native)
    await native.aread()
    request = _request(
        target, native, lambda _: _received(wait(_deliver_async(original, transport, _copy(native))))
    )
    for delay in _connect_delays(transport):
        with suppress(_library(native).ConnectError):
            return _native_response(await handler.handle_async(request), native, _ASYNC_ERRORS)
        await asyncio.sleep(delay)
    return _native_response(await handler.handle_async(request), native, _ASYNC_ERRORS)


def _is_own_app(transport: Any, target: Target) -> bool:
    """Whether a transport is that of a test client, which calls the application under test directly."""
    if type(transport).__module__ == "starlette.testclient":
        return True
    names = {kind.__name__ for kind in type(transport).__mro__}
    return target.host in _TEST_HOSTS and not names.isdisjoint({"ASGITransport", "WSGITransport"})


def _connect_delays(transport: Any) -> list[float]:
    """Return the waits of `HTTPTransport(retries=...)`, which retries refused connections further down."""
    pool = getattr(transport, "_pool", None)
    retries = require(pool, "_retries") if type(pool).__module__.startswith("httpcore") else 0
    return [attempt and _BACKOFF_S * 2 ** (attempt - 1) for attempt in range(retries)]


# Requests -----------------------------------------------------------------------------------------------


def _library(native: Any) -> Any:
    return httpx if isinstance(native, httpx.Request) else sys.modules["httpx2"]


def _target(native: Any) -> Target:
    url = native.url
    path = url.raw_path.decode("ascii").partition("?")[0]
    return Target.http(native.method, url.scheme, url.host, url.port, path)


def _request(target: Target, native: Any, send: Send) -> Request:
    timeout_s = native.extensions.get("timeout", {}).get("read")
    query = native.url.query.decode("ascii")
    return Request(
        target, send, query, native.headers.multi_items(), native.content, timeout_s, native=native
    )


def _copy(native: Any) -> Any:
    """Copy a request for the backend, without its timeouts: a busy machine must not add faults."""
    headers = [pair for pair in native.headers.raw if pair[0].lower() != b"transfer-encoding"]
    extensions = {**native.extensions, "timeout": dict.fromkeys(("connect", "read", "write", "pool"))}
    return type(native)(
        native.method, native.url, headers=headers, content=native.content, extensions=extensions
    )


def _deliver(original: Callable[..., Any], transport: Any, native: Any) -> Any:
    """Forward a request. A new network transport has no proxy and no open connection to a real host."""
    library = _library(native)
    with ExitStack() as stack:
        if isinstance(transport, library.HTTPTransport):
            transport = stack.enter_context(library.HTTPTransport(verify=False))
        response = original(transport, native)
        if not response.is_closed:
            with closing(response.stream):
                response.stream = _stream_class(library)(list(response.stream), None)
        return response


async def _deliver_async(original: Callable[..., Any], transport: Any, native: Any) -> Any:
    library = _library(native)
    async with AsyncExitStack() as stack:
        if isinstance(transport, library.AsyncHTTPTransport):
            transport = await stack.enter_async_context(library.AsyncHTTPTransport(verify=False))
        response = await original(transport, native)
        if not response.is_closed:
            async with aclosing(response.stream):
                response.stream = _stream_class(library)([chunk async for chunk in response.stream], None)
        return response


def _received(native: Any) -> Response:
    """Describe a response, and leave it unread: its client decodes and times it."""
    reader = native
    if not native.is_closed:
        reader = copy.copy(native)  # which drops the stream
        reader.stream, reader.is_closed, reader.is_stream_consumed = native.stream, False, False
    return Response.of_backend(native.status_code, native.headers.multi_items(), reader.read(), native)


# Responses ----------------------------------------------------------------------------------------------


def _native_response(result: Result, native: Any, errors: Mapping[Failure, tuple[str, str]]) -> Any:
    """Return the library's response, or raise its exception."""
    library = _library(native)
    outcome, call = result
    if isinstance(outcome, Failure):
        name, message = errors[outcome]
        raise tagged(getattr(library, name)(message, request=native), call)
    if isinstance(outcome, Response) and _is_readable(outcome.native, library):
        outcome.native.headers.update(tags_of(outcome))
        return outcome.native
    if isinstance(outcome, Truncated):
        response, received = outcome.response, outcome.received
        message = (
            "peer closed connection without sending complete message body "
            f"(received {len(received)} bytes, expected {len(response.body)})"
        )
        stream = _stream_class(library)([received], tagged(library.RemoteProtocolError(message), call))
    else:
        response, stream = outcome, _stream_class(library)([outcome.body], None)
    return library.Response(
        response.status,
        headers=[*response.headers, ("content-length", str(len(response.body)))],
        stream=stream,
        request=native,
        extensions={"sagaproof_call": call, "http_version": b"HTTP/1.1"},
    )


def _is_readable(response: Any, library: Any) -> bool:
    """Whether a backend's response can go to the client. A retry may get one whose stream is used up."""
    return isinstance(response, library.Response) and (
        not response.is_closed or hasattr(response, "_content")
    )


class _Body:
    """The bytes that arrive, and the error that follows them if the body is cut short."""

    def __init__(self, chunks: list[bytes], error: Exception | None) -> None:
        self._chunks = chunks
        self._error = error

    def __iter__(self) -> Iterator[bytes]:
        yield from self._chunks
        if self._error is not None:
            raise self._error

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for chunk in self:
            yield chunk


@cache
def _stream_class(library: Any) -> Any:
    return type("Body", (_Body, library.SyncByteStream, library.AsyncByteStream), {})
