"""Intercept httplib2 at its connection, below its redirects and authentication. Google's clients use it."""

import errno
import http.client
import os
import socket
from collections.abc import Callable
from contextlib import ExitStack
from types import ModuleType
from typing import Any

from sagaproof._intercept.forwarding import (
    body_bytes,
    header_pairs,
    parsed_by_http_client,
    require_local,
    send_over_socket,
)
from sagaproof._intercept.interceptors import PATCHES, handler_for
from sagaproof._intercept.tagging import tagged
from sagaproof._sandbox.patching import require
from sagaproof._wire.messages import Failure, Request, Target


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every `Http` object."""
    require(library.Http, "_conn_request", "conn", "request_uri", "method", "body", "headers")
    PATCHES.wrap(library.Http, "_conn_request", _request)


def _request(original: Callable[..., Any], client: Any, conn: Any, *args: Any) -> Any:
    uri, method, body, headers = args
    path, _, query = uri.partition("?")
    scheme = "https" if getattr(conn, "default_port", None) == http.client.HTTPS_PORT else "http"
    # A test may pass a `connection_type` of its own, which need not have an address.
    target = Target.http(method, scheme, getattr(conn, "host", ""), getattr(conn, "port", None), path)
    handler = handler_for(target) if target.host else None
    if handler is None:
        require_local(target)
        return original(client, conn, *args)
    timeout_s = client.timeout or socket.getdefaulttimeout()
    outcome, call = handler.handle(
        Request(target, send_over_socket, query, header_pairs(headers), body_bytes(body), timeout_s)
    )
    if outcome is Failure.TIMEOUT:
        raise tagged(TimeoutError("timed out"), call)
    if isinstance(outcome, Failure):
        code = errno.ECONNREFUSED if outcome is Failure.REFUSED else errno.ECONNRESET
        raise tagged(OSError(code, os.strerror(code)), call)
    return original(client, _Answered(parsed_by_http_client(outcome, method)), *args)


class _Answered:
    """An open connection whose response has arrived, for httplib2 to read and decompress."""

    sock = True

    def __init__(self, response: http.client.HTTPResponse) -> None:
        self.getresponse, self.close = lambda: response, response.close

    def request(self, *_args: object) -> None:
        pass
