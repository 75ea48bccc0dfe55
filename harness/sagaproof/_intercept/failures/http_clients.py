"""The responses and exceptions of HTTP client libraries. Each function imports a library that is loaded."""

import io
import json
import sys
from importlib import import_module
from typing import Any, Final, Self

from sagaproof._intercept.failures.failed_call import FailedCall, url_of
from sagaproof._intercept.forwarding import parsed_by_http_client
from sagaproof._wire.messages import Failure, Response, Target, Truncated

_IDEMPOTENT: Final = frozenset({"DELETE", "GET", "HEAD", "OPTIONS", "PUT", "TRACE"})


def _method(target: Target) -> str:
    return target.method or "POST"


def requests_response(response: Response, target: Target) -> Any:
    """Return a `requests.Response`."""
    requests = import_module("requests")
    request = requests.PreparedRequest()
    request.prepare(method=_method(target), url=url_of(target))
    return requests.adapters.HTTPAdapter().build_response(
        request, urllib3_response(response, target, preload=False)
    )


def requests_error(failed: FailedCall) -> Any:
    """Return what requests raises; for a status, what `raise_for_status` does."""
    errors = import_module("requests.exceptions")
    response = requests_response(failed.response, failed.target)
    if failed.failure is None:
        side = "Server" if failed.status >= 500 else "Client"
        text = f"{failed.status} {side} Error: {response.reason} for url: {response.url}"
        return errors.HTTPError(text, response=response)
    if isinstance(failed.outcome, Truncated):
        return errors.ChunkedEncodingError("Connection broken: IncompleteRead")
    kind = errors.ReadTimeout if failed.failure is Failure.TIMEOUT else errors.ConnectionError
    # requests turns urllib3's retries off, so that every method fails like a POST.
    return kind(urllib3_error(failed, method="POST"), request=response.request)


def urllib3_response(response: Response, target: Target, *, preload: bool = True) -> Any:
    """Return a `urllib3.HTTPResponse`."""
    return import_module("urllib3").HTTPResponse(
        io.BytesIO(response.body),
        headers=dict(response.headers),
        status=response.status,
        reason=response.reason,
        preload_content=preload,
        request_url=url_of(target),
    )


def urllib3_error(failed: FailedCall, method: str = "") -> Any:
    """Return what urllib3 raises with its default retries. `method` replaces that of the call's target."""
    errors = import_module("urllib3.exceptions")
    if failed.failure is Failure.TIMEOUT:
        reason = errors.ReadTimeoutError(None, failed.url, "Read timed out.")
    elif failed.failure is Failure.RESET:
        reason = errors.ProtocolError("Connection aborted.", failed.socket_error())
    elif failed.failure is Failure.REFUSED:
        reason = errors.NewConnectionError(None, f"Failed to establish a new connection: {failed.message}")
    else:
        reason = errors.ResponseError(f"too many {failed.status} error responses")
    # A request that may have arrived is repeated only if that is harmless. Otherwise its error is raised.
    may_have_arrived = failed.failure in {Failure.TIMEOUT, Failure.RESET}
    if may_have_arrived and (method or _method(failed.target)) not in _IDEMPOTENT:
        return reason
    return errors.MaxRetryError(None, failed.url, reason)


def httpx_response(library: str, response: Response, target: Target) -> Any:
    """Return a `Response` of httpx or httpx2."""
    httpx = import_module(library)
    request = httpx.Request(_method(target), url_of(target))
    return httpx.Response(
        response.status, headers=list(response.headers), content=response.body, request=request
    )


def httpx_error(library: str, failed: FailedCall) -> Any:
    """Return what httpx or httpx2 raises; for a status, what `raise_for_status` does."""
    httpx = import_module(library)
    response = httpx_response(library, failed.response, failed.target)
    if failed.failure is None:
        text = f"'{failed.status} {response.reason_phrase}' for url '{failed.url}'"
        return httpx.HTTPStatusError(text, request=response.request, response=response)
    kinds = {
        Failure.REFUSED: httpx.ConnectError,
        Failure.TIMEOUT: httpx.ReadTimeout,
        Failure.RESET: httpx.ReadError,
    }
    kind = httpx.RemoteProtocolError if isinstance(failed.outcome, Truncated) else kinds[failed.failure]
    return kind(failed.message, request=response.request)


def urllib_response(response: Response, target: Target) -> Any:
    """Return what `urlopen` does for a successful request."""
    result: Any = parsed_by_http_client(response, _method(target))
    result.url, result.msg = url_of(target), result.reason
    return result


def urllib_error(failed: FailedCall) -> Any:
    """Return what `urlopen` raises. It wraps only the errors that occur before the request is sent."""
    errors = import_module("urllib.error")
    if failed.failure is None:
        body = urllib_response(failed.response, failed.target)
        return errors.HTTPError(failed.url, failed.status, body.reason, body.headers, body)
    if isinstance(failed.outcome, Truncated):
        return import_module("http.client").IncompleteRead(failed.outcome.received)
    error = failed.socket_error()
    return errors.URLError(error) if failed.failure is Failure.REFUSED else error


def httplib2_response(response: Response, _target: Target) -> Any:
    """Return what `Http.request` does: the status with the headers, and the body."""
    head = import_module("httplib2").Response({**dict(response.headers), "status": str(response.status)})
    head.reason = response.reason
    return head, response.body


def httplib2_error(failed: FailedCall) -> Any:
    """Return the socket's error, which httplib2 lets through. For a status, only a wrapper raises."""
    if failed.failure is None:
        kind = import_module("httplib2").HttpLib2ErrorWithResponse
        return kind(failed.message, *httplib2_response(failed.response, failed.target))
    return urllib_error(failed) if isinstance(failed.outcome, Truncated) else failed.socket_error()


class _AiohttpResponse:
    """The public interface of `aiohttp.ClientResponse`, which cannot be built without a connection."""

    def __init__(self, response: Response, target: Target) -> None:
        multidict = import_module("multidict")
        self._response = response
        self._target = target
        self.status = response.status
        self.reason = response.reason
        self.ok = response.status < 400
        self.method = _method(target)
        self.url = self.real_url = import_module("yarl").URL(url_of(target))
        self.headers = multidict.CIMultiDictProxy(multidict.CIMultiDict(response.headers))
        self.content_type = self.headers.get("content-type", "application/octet-stream").partition(";")[0]
        self.history = ()
        no_headers = multidict.CIMultiDictProxy(multidict.CIMultiDict())
        self.request_info = import_module("aiohttp").RequestInfo(self.url, self.method, no_headers, self.url)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc: object) -> None:
        pass

    async def read(self) -> bytes:
        return self._response.body

    async def text(self, encoding: str | None = None, errors: str = "strict") -> str:
        return self._response.body.decode(encoding or "utf-8", errors)

    async def json(self, *, content_type: str | None = "application/json", **_options: Any) -> Any:
        if content_type and content_type not in self.content_type:
            text = f"Attempt to decode JSON with unexpected mimetype: {self.content_type}"
            raise self.error(sys.modules["aiohttp"].ContentTypeError, text)
        return json.loads(self._response.body) if self._response.body else None

    def raise_for_status(self) -> None:
        if not self.ok:
            raise aiohttp_error(FailedCall(self._response, self._target))

    def error(self, kind: Any, message: str) -> Any:
        return kind(self.request_info, (), status=self.status, message=message, headers=self.headers)

    def release(self) -> None:
        pass

    def close(self) -> None:
        pass


def aiohttp_response(response: Response, target: Target) -> Any:
    """Return an object that is used like an `aiohttp.ClientResponse`."""
    return _AiohttpResponse(response, target)


def aiohttp_error(failed: FailedCall) -> Any:
    """Return what aiohttp raises; for a status, what `raise_for_status` does."""
    aiohttp = import_module("aiohttp")
    response = _AiohttpResponse(failed.response, failed.target)
    if failed.failure is None:
        return response.error(aiohttp.ClientResponseError, response.reason)
    if isinstance(failed.outcome, Truncated):
        return aiohttp.ClientPayloadError("Response payload is not completed")
    if failed.failure is Failure.TIMEOUT:
        return TimeoutError()  # the total timeout, which is the only one by default
    if failed.failure is Failure.RESET:
        return aiohttp.ClientOSError(*failed.socket_error().args)
    key_class = import_module("aiohttp.client_reqrep").ConnectionKey
    fields = dict.fromkeys(key_class.__annotations__)
    fields.update(host=response.url.host, port=response.url.port, ssl=True)
    return aiohttp.ClientConnectorError(key_class(**fields), failed.socket_error())
