"""Keep the retries of requests working under mocks.

Requests are intercepted in urllib3. responses and requests-mock replace the adapter above it, which would
skip both the interceptor and `Retry`. This module runs the session's real adapter instead, and makes the mock
the backend that the request is forwarded to.
"""

import io
import sys
from collections.abc import Callable
from contextlib import ExitStack
from contextvars import ContextVar
from functools import partial
from types import ModuleType
from typing import Any, Final
from urllib.parse import urlsplit

import requests
import urllib3
from requests.adapters import HTTPAdapter

from sagaproof._intercept.clients.urllib3 import BACKEND, OUTCOMES
from sagaproof._intercept.forwarding import send_over_socket
from sagaproof._intercept.interceptors import PATCHES, handler_for, is_active
from sagaproof._intercept.tagging import tags_of
from sagaproof._sandbox.patching import require, unpatched
from sagaproof._wire.messages import Failure, Outcome, Request, Response, Target

_OF_MOCK: Final = "sagaproof_of_mock"
_RAW_FIELDS: Final = ("headers", "status", "version", "reason", "decode_content", "retries", "auto_close")
_session: ContextVar[requests.Session | None] = ContextVar("sagaproof_session", default=None)


def install(library: ModuleType, _stack: ExitStack) -> None:
    """Watch every session."""
    if library is not requests:
        # A Mocker calls the `send` that it saved at import, and may replace that of one session only.
        PATCHES.wrap(library, "_original_send", _send)
    PATCHES.wrap(requests.sessions.Session, "prepare_request", _prepare)
    PATCHES.wrap(requests.sessions.Session, "send", _send)


def _prepare(original: Callable[..., Any], session: requests.Session, request: Any) -> Any:
    if is_active():
        PATCHES.wrap(requests.sessions.Session, "send", _send)  # requests-mock may have replaced it
    return original(session, request)


def _send(original: Callable[..., Any], session: requests.Session, request: Any, **options: Any) -> Any:
    if is_active():
        adapters = {type(one) for one in session.adapters.values() if not isinstance(one, HTTPAdapter)}
        if "requests_mock" in sys.modules:
            adapters.add(sys.modules["requests_mock"].Adapter)
        for adapter in (HTTPAdapter, *adapters):
            PATCHES.wrap(adapter, "send", _send_by_adapter)
    with _session.set(session):
        return original(session, request, **options)


def _send_by_adapter(
    original: Callable[..., Any], adapter: Any, request: Any, *args: Any, **options: Any
) -> Any:
    outgoing = _as_http(adapter, request)
    url = urlsplit(outgoing.url)
    is_mock = unpatched(original) is not _real_send() and BACKEND.get() is send_over_socket
    target = Target.http(request.method, url.scheme, url.hostname or "", url.port, url.path)
    if not is_mock or url.scheme not in {"http", "https"} or handler_for(target) is None:
        return original(adapter, request, *args, **options)
    is_real = isinstance(adapter, HTTPAdapter)
    # responses applies the retries of the adapter that it is given, so it gets one without any.
    mock = partial(original, HTTPAdapter() if is_real else adapter)
    outcomes: list[Outcome] = []
    try:
        with BACKEND.set(partial(_forward, mock, request, args, options)), OUTCOMES.set(outcomes):
            if is_real:
                response = _real_send()(adapter, request, *args, **options)
            else:
                response = _mounted_adapter(outgoing.url).send(outgoing, *args, **options)
                response.url, response.request = request.url, request
    except requests.RequestException as error:
        # urllib3 takes any `OSError` for a broken connection, also one that the mock is meant to raise.
        wrapped = error.args[0] if error.args else None
        for cause in getattr(getattr(wrapped, "reason", wrapped), "args", ()):
            if getattr(cause, _OF_MOCK, False):
                raise cause from None
        raise
    if outcomes and isinstance(last := outcomes[-1], Response) and isinstance(last.native, _Mocked):
        response.close()
        response = last.native.unread()
        response.headers.update(tags_of(last))
    return response


def _as_http(adapter: Any, request: Any) -> Any:
    """Return the request with an HTTP URL. requests-mock's manual suggests the made-up scheme `mock://`.

    Other adapters keep their scheme, since it may select a real transport, such as a Unix socket.
    """
    url = urlsplit(request.url)
    is_requests_mock = isinstance(adapter, getattr(sys.modules.get("requests_mock"), "Adapter", ()))
    if url.scheme in {"http", "https"} or not url.hostname or not is_requests_mock:
        return request
    copy = request.copy()
    copy.url = url._replace(scheme="https").geturl()
    return copy


def _real_send() -> Any:
    """Return `HTTPAdapter.send` as it is without responses."""
    responses = sys.modules.get("responses")
    is_library = hasattr(responses, "RequestsMock")
    return unpatched(require(responses, "_real_send") if is_library else HTTPAdapter.send)


def _mounted_adapter(url: str) -> HTTPAdapter:
    """Return the adapter that the session would use without a mock."""
    session = _session.get()
    for prefix, adapter in () if session is None else session.adapters.items():
        if isinstance(adapter, HTTPAdapter) and url.lower().startswith(prefix.lower()):
            return adapter
    return HTTPAdapter()


def _forward(
    mock: Callable[..., Any], prepared: Any, args: Any, options: dict[str, Any], request: Request
) -> Response | Failure:
    copy = prepared.copy()
    if not isinstance(copy.body, str | None):
        copy.body = request.body  # a stream has been read by now
    try:
        response = mock(copy, *args, **options)
    except OSError as error:
        setattr(error, _OF_MOCK, True)
        raise
    mocked = _Mocked(response)
    headers = getattr(response.raw, "headers", response.headers)
    return Response.of_backend(response.status_code, headers.items(), mocked.content, mocked)


class _Mocked:
    """The response of a mock. Its body is read for the history, and the caller can still stream it."""

    def __init__(self, response: Any) -> None:
        self._response, self._raw = response, response.raw
        self._sent: bytes | None = None
        if self._raw is None or vars(response).get("_content") is not False:
            self.content = response.content or b""
            return
        reader = requests.Response()
        if isinstance(self._raw, urllib3.HTTPResponse) and "content-encoding" in self._raw.headers:
            self._sent = self._raw.read(decode_content=False)
        reader.raw = self.unread().raw
        self.content = reader.content
        self._sent = self._sent or self.content

    def unread(self) -> Any:
        """Return the response with its body at the start. A retry may get it once more."""
        response, raw = self._response, self._raw
        if self._sent is None:
            return response
        vars(response).update(_content=False, _content_consumed=False, raw=io.BytesIO(self._sent))
        if isinstance(raw, urllib3.HTTPResponse):
            kept = {name: getattr(raw, name) for name in _RAW_FIELDS}
            response.raw = urllib3.HTTPResponse(
                response.raw,
                preload_content=False,
                enforce_content_length=False,
                original_response=vars(raw).get("_original_response"),  # the session's cookies come from it
                **kept,
            )
        return response
