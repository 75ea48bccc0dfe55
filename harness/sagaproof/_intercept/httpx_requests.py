"""Requests that a campaign repeats: httpx builds each once, and every caller gets a copy of its own.

That is done where a request follows from plain values alone. One with cookies, files, forms, streams or
objects of any other class in it is built each time.
"""

from __future__ import annotations

import marshal
from collections.abc import Callable
from functools import wraps
from typing import Any, Final

import httpx

__all__ = ["built_once"]

_REQUESTS_MAX: Final = 1024
_BYTES_MAX: Final = 8192
_PLAIN: Final = frozenset({"json", "params", "headers", "timeout"})
_OPTIONAL: Final = frozenset(
    {"content", "data", "files", "json", "params", "headers", "cookies", "extensions"}
)
_PARTS: Final = frozenset({"method", "url", "headers", "extensions", "stream", "_content"})
"""What a request is made of. One that has anything else cannot be copied here."""


def built_once(build: Callable[..., httpx.Request]) -> Callable[..., httpx.Request]:
    """The method `build_request` of clients, with a memory."""
    built: dict[bytes, httpx.Request] = {}

    @wraps(build)
    def build_request(self: httpx.Client, method: str, url: httpx.URL | str, **parts: Any) -> httpx.Request:
        key = _key(self, method, url, parts)
        if key in built:
            return _copy(built[key])
        request = build(self, method, url, **parts)
        if 0 < len(key) <= _BYTES_MAX and len(built) < _REQUESTS_MAX and vars(request).keys() == _PARTS:
            built[key] = _copy(request)
        return request

    return build_request


def _key(client: Any, method: str, url: httpx.URL | str, parts: dict[str, Any]) -> bytes:
    """All that a request follows from; empty if that is not plain. `marshal` tells 1 from 1.0 and True."""
    given = {name: one for name, one in parts.items() if one is not None or name not in _OPTIONAL}
    if given.get("timeout") is httpx.USE_CLIENT_DEFAULT:
        del given["timeout"]
    if client.__class__ not in (httpx.Client, httpx.AsyncClient) or not _PLAIN.issuperset(given):
        return b""
    try:
        base, headers = tuple(client.base_url._uri_reference), vars(client.headers)  # noqa: SLF001  # see `except`
        known: Any = (method, url, given, base, headers, vars(client.params), vars(client.timeout))
        return b"" if client.cookies else marshal.dumps(known, 2)
    except (AttributeError, TypeError, ValueError):  # no plain values, or httpx has changed inside
        return b""


def _copy(request: httpx.Request) -> httpx.Request:
    """URL and body never change, and are shared."""
    copy = httpx.Request.__new__(httpx.Request)
    vars(copy).update(vars(request))
    copy.headers = httpx.Headers(request.headers)
    copy.extensions = {"timeout": dict(request.extensions["timeout"])}
    return copy
