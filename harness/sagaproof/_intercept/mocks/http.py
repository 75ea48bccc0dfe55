"""Treat a call to a mock of `requests.post` or a similar function as the HTTP request that it stands for."""

from __future__ import annotations

import inspect
import json
import sys
from collections.abc import Mapping
from types import FrameType
from typing import Any, Final, NamedTuple
from urllib.parse import quote, urlencode, urlsplit
from urllib.request import Request as UrllibRequest

from sagaproof._intercept.mocks.effects import is_monitoring
from sagaproof._intercept.mocks.origins import Origin
from sagaproof._wire.messages import Headers, Response, Returned, Target
from sagaproof._wire.normalize import is_mock, plain

_METHODS: Final = frozenset({"get", "head", "options", "post", "put", "patch", "delete"})
_LIBRARIES: Final = ("requests", "httpx", "httpx2")
_NO_HOST: Final = "unknown.invalid"
"""The host of a request whose URL is relative to the base URL of a client that the mock replaces."""


class HttpCall(NamedTuple):
    """The parts of a request, and the real function or library that would have sent it.

    A wrapper is a function of the application or of an SDK. It may return the decoded body.
    """

    target: Target
    query: str
    headers: Headers
    body: bytes
    timeout_s: float | None
    real: object
    is_wrapper: bool = False


def as_http(
    origin: Origin, args: tuple[Any, ...], kwargs: Mapping[str, Any], caller: FrameType | None
) -> HttpCall | None:
    """Return the request that a call stands for, or None if it is not one of an HTTP client."""
    return _of_library(origin, args, kwargs, caller) or _of_wrapper(origin, args, kwargs)


def _of_wrapper(origin: Origin, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> HttpCall | None:
    """Recognize a function such as `_request("POST", "/orders")` by its arguments."""
    given = [value for value in args[:3] if type(value) is str]
    method = kwargs.get("method") or (given.pop(0) if given else None)
    url = kwargs.get("url") or kwargs.get("path") or (given[0] if given else None)
    if type(method) is not str or type(url) is not str or method.lower() not in _METHODS:
        return None
    if not url.startswith(("/", "http://", "https://")) or is_monitoring(origin):
        return None
    host = "" if "://" in url else f"https://{origin.service.replace('_', '-')}.invalid"
    return _call(method, host + url, kwargs, origin.nearest)._replace(is_wrapper=True)


def _of_library(
    origin: Origin, args: tuple[Any, ...], kwargs: Mapping[str, Any], caller: FrameType | None
) -> HttpCall | None:
    name = origin.steps[-1] if origin.steps else ""
    if name not in _METHODS and name not in {"request", "send", "urlopen"}:
        return None
    real = origin.nearest
    package = getattr(real, "__module__", None) or getattr(real, "__name__", "")
    is_library = str(package).partition(".")[0] in (*_LIBRARIES, "urllib")
    given = [value for value in args if not inspect.isclass(origin.owner) or not _is_a(value, origin.owner)]
    if name == "urlopen":
        return _urlopen(given, kwargs, real) if is_library else None
    if name == "send":
        request = given[0] if is_library and given else None
        method, url = _read(request, "method"), _read(request, "url")
        options = {
            "data": _read(request, "body") or _read(request, "content"),
            "timeout": kwargs.get("timeout"),
        }
        return _call(method, url, options, real) if isinstance(method, str) else None
    method = (given.pop(0) if given else kwargs.get("method")) if name == "request" else name
    url = given.pop(0) if given else kwargs.get("url")
    if not isinstance(method, str) or url is None:
        return None
    if not is_library:
        # An unnamed Mock is an HTTP client if it is given a URL by code that has imported one.
        real = None if real is not None else _imported_library(caller)
        if real is None or not str(plain(url)).startswith(("http://", "https://")):
            return None
    if given and method.lower() != "get":  # requests takes the data as its second argument
        kwargs = {"data": given[0], **kwargs}
    return _call(method, url, kwargs, real)


def _is_a(value: object, cls: type) -> bool:
    return not is_mock(value) and isinstance(value, cls)


def _imported_library(caller: FrameType | None) -> object:
    loaded = (sys.modules.get(name) for name in _LIBRARIES)
    imported = [] if caller is None else list(caller.f_globals.values())
    return next(
        (library for library in loaded if library and any(library is name for name in imported)), None
    )


def _urlopen(args: list[Any], kwargs: Mapping[str, Any], real: object) -> HttpCall:
    url, data = args[0] if args else kwargs.get("url"), args[1] if len(args) > 1 else kwargs.get("data")
    options = {"data": data, "timeout": kwargs.get("timeout")}
    if not _is_a(url, UrllibRequest):
        return _call("GET" if data is None else "POST", url, options, real)
    assert isinstance(url, UrllibRequest)
    options |= {"data": data or url.data, "headers": url.headers}
    return _call(
        "POST" if data and not hasattr(url, "method") else url.get_method(), url.full_url, options, real
    )


def _call(method: str, url: object, options: Mapping[str, Any], real: object) -> HttpCall:
    try:
        parts = urlsplit(str(plain(url)))
        host, port = parts.hostname, parts.port
    except ValueError:
        parts, host, port = urlsplit(""), None, None
    path = "/" + quote(parts.path.lstrip("/"), safe="/%:@!$&'()*+,;=~")
    target = Target.http(method, parts.scheme or "https", host or _NO_HOST, port, path)
    params, headers = plain(options.get("params")), plain(options.get("headers"))
    query = "&".join(filter(None, [parts.query, urlencode(params) if isinstance(params, dict) else ""]))
    named = [(name, str(value)) for name, value in headers.items()] if isinstance(headers, dict) else []
    timeout = options.get("timeout")
    # httpx has a default timeout, and that of a replaced client is not known. Only requests has none.
    has_no_timeout = timeout is None and getattr(real, "__module__", "") == "requests.api"
    timeout_s = float(timeout) if type(timeout) in {int, float} else 5.0  # type: ignore[arg-type]
    return HttpCall(target, query, named, _body(options), None if has_no_timeout else timeout_s, real)


def _body(options: Mapping[str, Any]) -> bytes:
    given = (plain(options.get(name)) for name in ("json", "data", "content"))
    body = next((value for value in given if value is not None), "")
    return (body if isinstance(body, str) else json.dumps(body)).encode(errors="replace")


def response_of(result: object) -> Response:
    """Describe what a mock returned as a response. Nothing is called on a Mock, which would record it."""
    status = next(
        (code for name in ("status_code", "status") if type(code := _read(result, name)) is int), 200
    )
    decode = _read(result, "json")
    if is_mock(decode):
        decoded = vars(decode).get("_mock_return_value") if decode.side_effect is None else None
        body = json.dumps(plain(decoded)) if isinstance(decoded, dict | list) and not is_mock(decoded) else ""
        return Response(status, body=body.encode(), returned=Returned(result))
    content = _read(result, "content")
    return Response(status, body=content if type(content) is bytes else b"", returned=Returned(result))


def _read(result: object, name: str) -> Any:
    try:
        return getattr(result, name, None)
    except Exception:  # noqa: BLE001  # a property of the user's fake, or a stream that has not been read
        return None
