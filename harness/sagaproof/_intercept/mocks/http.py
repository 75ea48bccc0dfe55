"""Treat a call to a mock of `requests.post` or a similar function as the HTTP request that it stands for."""

import dis
import inspect
import json
import sys
from collections.abc import Mapping
from importlib.util import find_spec
from itertools import islice
from types import FrameType, ModuleType
from typing import Any, Final, NamedTuple
from urllib.parse import quote, urlencode, urlsplit
from urllib.request import Request as UrllibRequest

from sagaproof._intercept.failures.source import imports_of
from sagaproof._intercept.failures.streams import with_contents
from sagaproof._intercept.mocks.effects import is_monitoring
from sagaproof._intercept.mocks.origins import Origin, unwrapped
from sagaproof._intercept.mocks.transports import is_transport, module_name, package_of
from sagaproof._model.field_paths import would_be_invented
from sagaproof._wire.declarations import ObservedService
from sagaproof._wire.messages import MOCK, Headers, Response, Returned, Target
from sagaproof._wire.normalize import is_mock, plain

_METHODS: Final = frozenset({"get", "head", "options", "post", "put", "patch", "delete"})
_LIBRARIES: Final = ("requests", "httpx", "httpx2")
_OF_RESPONSE: Final = frozenset({"raise_for_status", "status_code"})
_NO_HOST: Final = "unknown.invalid"
"""The host of a request whose URL is relative to the base URL of a client that the mock replaces."""

declared_mocks: Final[list[ObservedService]] = []
"""The observed mocks of the active world. A method that one declares by its name stays a method."""


class HttpCall(NamedTuple):
    """The parts of a request, and the real function or library that would have sent it.

    A wrapper is a function of the application or of an SDK. It may return the decoded body. The library
    `is_guess` if the caller imports none.
    """

    target: Target
    query: str
    headers: Headers
    timeout_s: float | None
    real: object
    options: Mapping[str, Any]
    is_wrapper: bool = False
    is_guess: bool = False

    @property
    def body(self) -> bytes:
        """The body, with what its streams hold now."""
        given = (self.options.get(name) for name in ("data", "content"))
        body = self.options.get("json")
        if body is None:
            body = with_contents(next((value for value in given if value is not None), ""))
        body = plain(body)
        if (files := self.options.get("files")) is not None:
            files = plain(with_contents(files, rewinds=package_of(self.real).startswith("httpx")))
            body = {**(body if isinstance(body, dict) else {"data": body}), "files": files}
        return (body if isinstance(body, str) else json.dumps(body)).encode(errors="replace")


def as_http(
    origin: Origin, args: tuple[Any, ...], kwargs: Mapping[str, Any], caller: FrameType | None, mock: object
) -> HttpCall | None:
    """Return the request that a call stands for, or None if it is not one of an HTTP client."""
    return _of_library(origin, args, kwargs, caller, mock) or _of_wrapper(origin, args, kwargs)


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
    origin: Origin, args: tuple[Any, ...], kwargs: Mapping[str, Any], caller: FrameType | None, mock: object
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
    if given and method.lower() != "get":  # requests takes the data as its second argument
        kwargs = {"data": given[0], **kwargs}
    if is_library or (package_of(real) == "aiohttp" and not _is_declared_method(origin)):
        return _call(method, url, kwargs, real)
    return caller and _of_any_mock(origin, method, str(plain(url)), kwargs, caller, mock)


def _is_declared_method(origin: Origin) -> bool:
    specs = (spec for spec in declared_mocks if spec.target == f"{MOCK}{origin.service}")
    paths = {route.path for spec in specs for route in spec.routes}
    is_read_beside = origin.steps[-1] == "get" and f"{origin.path.removesuffix('get')}post" in paths
    return origin.path in paths or is_read_beside


def _of_any_mock(  # noqa: PLR0917
    origin: Origin, method: str, url: str, kwargs: Mapping[str, Any], caller: FrameType, mock: object
) -> HttpCall | None:
    """A Mock that replaces nothing known is an HTTP client if it gets a URL and returns a response."""
    is_known = unwrapped(origin.real) is not None or is_transport(module_name(origin.nearest))
    returned = vars(mock).get("_mock_return_value") if is_mock(mock) else None
    # The test has given the result a JSON body, so the first argument is relative to a base URL.
    has_body = method.lower() != "get" and is_mock(returned) and not would_be_invented(returned, "json")
    if has_body and "/" in url and "://" not in url:
        url = "/" + url.lstrip("/")
    if is_known or not url.startswith(("/", "http://", "https://")) or _is_declared_method(origin):
        return None
    is_async = bool(caller.f_code.co_flags & inspect.CO_COROUTINE)
    names = ["httpx", "httpx2", "aiohttp", "requests"] if is_async else list(_LIBRARIES)
    packages = {name.partition(".")[0] for name in imports_of(str(caller.f_globals.get("__name__")))}
    imported = [name for name in names if name in packages and name in sys.modules]
    has_response = not _OF_RESPONSE.isdisjoint(caller.f_code.co_names) or (
        is_mock(returned) and "status_code" in vars(returned)
    )
    if url.startswith("/"):
        if not has_response and not has_body:
            return None  # it may be the path of a file, or one that a wrapper takes
        url = f"https://{origin.service.replace('_', '-')}.invalid{url}"
    elif not imported and not has_response and (method.lower() == "get" or type(returned) in {dict, list}):
        return None  # it may be a cache, or a wrapper that decodes the response
    if is_async and (_is_entered(caller) or (is_mock(returned) and "status" in vars(returned))):
        names = ["aiohttp"]
    available = (name for name in (*imported, *names) if name in sys.modules or find_spec(name))
    library = next((name for name in available if name in names), None)
    if library is None:
        return None
    # A name is enough to look its errors up, and importing a library here could change the test.
    real = sys.modules.get(library) or ModuleType(library)
    return _call(method, url, kwargs, real)._replace(is_guess=library not in imported)


def _is_entered(caller: FrameType) -> bool:
    """Whether the result of a call is the subject of `async with`, which only aiohttp allows."""
    following = (step for step in dis.get_instructions(caller.f_code) if step.offset > caller.f_lasti)
    return any(step.argrepr == "__aexit__" for step in islice(following, 2))


def _is_a(value: object, cls: type) -> bool:
    return not is_mock(value) and isinstance(value, cls)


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
    return HttpCall(target, query, named, None if has_no_timeout else timeout_s, real, options)


def response_of(result: object) -> Response:
    """Describe what a mock returned as a response. Nothing is called on a Mock, which would record it."""
    names = [name for name in ("status_code", "status") if not would_be_invented(result, name)]
    status = next((code for name in names if type(code := _read(result, name)) is int), 200)
    decode = None if would_be_invented(result, "json") else _read(result, "json")
    if decode is not None and is_mock(decode):
        decoded = vars(decode).get("_mock_return_value") if decode.side_effect is None else None
        body = json.dumps(plain(decoded)) if isinstance(decoded, dict | list) and not is_mock(decoded) else ""
        return Response(status, body=body.encode(), returned=Returned(result))
    content = None if would_be_invented(result, "content") else _read(result, "content")
    return Response(status, body=content if type(content) is bytes else b"", returned=Returned(result))


def _read(result: object, name: str) -> Any:
    try:
        return getattr(result, name, None)
    except Exception:  # noqa: BLE001  # a property of the user's fake, or a stream that has not been read
        return None
