"""Intercept `urllib.request` where it opens a connection."""

import errno
import os
import socket
from collections.abc import Callable
from contextlib import ExitStack
from types import ModuleType
from typing import Any
from urllib.error import URLError
from urllib.parse import urlsplit

from sagaproof._intercept.forwarding import (
    body_bytes,
    parsed_by_http_client,
    require_local,
    send_over_socket,
)
from sagaproof._intercept.interceptors import PATCHES, handler_for
from sagaproof._intercept.tagging import tagged
from sagaproof._wire.messages import Failure, Request, Target


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every opener."""
    PATCHES.wrap(library.AbstractHTTPHandler, "do_open", _open)


def _open(original: Callable[..., Any], opener: Any, http_class: Any, req: Any, **options: Any) -> Any:
    url = urlsplit(req.full_url)
    target = Target.http(req.get_method(), url.scheme, url.hostname or "", url.port, url.path)
    handler = handler_for(target)
    if handler is None:
        require_local(target)
        return original(opener, http_class, req, **options)
    timeout_s = req.timeout if isinstance(req.timeout, int | float) else socket.getdefaulttimeout()
    request = Request(
        target, send_over_socket, url.query, req.header_items(), body_bytes(req.data), timeout_s
    )
    outcome, call = handler.handle(request)
    if outcome is Failure.REFUSED:
        raise tagged(URLError(OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))), call)
    if outcome is Failure.TIMEOUT:
        raise tagged(TimeoutError("timed out"), call)
    if outcome is Failure.RESET:
        raise tagged(OSError(errno.ECONNRESET, os.strerror(errno.ECONNRESET)), call)
    response: Any = parsed_by_http_client(outcome, target.method)
    response.url, response.msg = req.full_url, response.reason
    return response
