"""Intercept urllib3 at a single attempt, below `Retry`. requests and many SDKs are built on it."""

import errno
import os
from collections.abc import Callable
from contextlib import ExitStack
from contextvars import ContextVar
from types import ModuleType
from typing import Any
from urllib.parse import urlsplit

import urllib3
from urllib3.exceptions import NewConnectionError, ProtocolError, ReadTimeoutError

from sagaproof._intercept.forwarding import (
    Send,
    body_bytes,
    header_pairs,
    parsed_by_http_client,
    require_local,
    send_over_socket,
)
from sagaproof._intercept.interceptors import PATCHES, handler_for, is_active
from sagaproof._intercept.tagging import tagged
from sagaproof._sandbox.patching import require
from sagaproof._wire.messages import Failure, Outcome, Request, Target

BACKEND: ContextVar[Send] = ContextVar("sagaproof_backend", default=send_over_socket)
"""Where the current request is forwarded to; set when a mock sits above urllib3."""

OUTCOMES: ContextVar[list[Outcome]] = ContextVar("sagaproof_outcomes")
"""Collects the outcome of each attempt for whoever has set `BACKEND`."""


def install(_library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every connection pool."""
    require(
        urllib3.HTTPConnectionPool, "_make_request", "conn", "retries", "response_conn", "preload_content"
    )
    require(urllib3.HTTPConnectionPool, "_get_timeout")
    PATCHES.wrap(urllib3.HTTPConnectionPool, "_make_request", _make_request)
    PATCHES.wrap(urllib3.HTTPSConnectionPool, "_prepare_proxy", _prepare_proxy)


def _prepare_proxy(original: Callable[..., Any], pool: Any, conn: Any) -> None:
    """Put off opening a tunnel until it is known that the request is not intercepted."""
    if is_active():
        conn.sagaproof_open_tunnel = original
    else:
        original(pool, conn)


def _make_request(
    original: Callable[..., Any], pool: Any, conn: Any, method: str, url: str, **options: Any
) -> Any:
    open_tunnel = vars(conn).pop("sagaproof_open_tunnel", None)
    # A plain HTTP proxy gets the absolute URL.
    parts = urlsplit(f"{pool.scheme}://pool{url}" if url.startswith("/") else url)
    host, port = (pool.host, pool.port) if url.startswith("/") else (parts.hostname or "", parts.port)
    target = Target.http(method, parts.scheme, host, port, parts.path)
    handler = handler_for(target)
    if handler is None:
        require_local(target)
        if open_tunnel is not None:
            open_tunnel(pool, conn)
        return original(pool, conn, method, url, **options)
    timeout = pool._get_timeout(options.get("timeout", urllib3.Timeout.DEFAULT_TIMEOUT))  # noqa: SLF001
    timeout.start_connect()
    headers = header_pairs(options.get("headers"))
    body = body_bytes(options.get("body"))
    request = Request(target, BACKEND.get(), parts.query, headers, body, timeout.read_timeout)
    is_default = pool.retries is urllib3.Retry.DEFAULT and _stems_from_default(options.get("retries"))
    outcome, call = handler.handle(request._replace(has_default_retries=is_default))
    OUTCOMES.get([]).append(outcome)
    if isinstance(outcome, Failure):
        conn._has_connected_to_proxy = True  # noqa: SLF001  # or the error is blamed on a configured proxy
        raise tagged(_error(outcome, pool, conn, url), call)
    raw = parsed_by_http_client(outcome, method)
    response = urllib3.HTTPResponse(
        body=raw,
        headers=urllib3.HTTPHeaderDict(raw.msg.items()),
        status=raw.status,
        version=raw.version,
        reason=raw.reason,
        preload_content=options.get("preload_content", True),
        decode_content=options.get("decode_content", True),
        original_response=raw,
        pool=pool,
        connection=options.get("response_conn"),
        retries=options.get("retries"),
        request_method=method,
        request_url=url,
    )
    response.version_string = "HTTP/1.1"  # that of the connection
    return response


def _stems_from_default(retries: Any) -> bool:
    """Whether these retries are what is left of urllib3's default. Each attempt gets a new `Retry`."""
    default = urllib3.Retry.DEFAULT
    if not isinstance(retries, urllib3.Retry) or not isinstance(retries.total, int):
        return False
    return (
        retries.total + len(retries.history) == default.total
        and retries.allowed_methods == default.allowed_methods
        and not retries.status_forcelist
    )


def _error(failure: Failure, pool: Any, conn: Any, url: str) -> Exception:
    if failure is Failure.REFUSED:
        return NewConnectionError(
            conn, "Failed to establish a new connection: [Errno 111] Connection refused"
        )
    if failure is Failure.TIMEOUT:
        return ReadTimeoutError(pool, url, "Read timed out.")
    return ProtocolError("Connection aborted.", OSError(errno.ECONNRESET, os.strerror(errno.ECONNRESET)))
