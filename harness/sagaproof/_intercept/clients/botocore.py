"""Intercept botocore at a single attempt: below its retries, and above moto.

The `before-send` event is no alternative. All its handlers run, so moto would apply a call that was meant to
fail.
"""

from __future__ import annotations

import copy
import io
import json
from collections import ChainMap
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from contextvars import ContextVar
from types import ModuleType
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

import urllib3
from botocore.awsrequest import AWSResponse
from botocore.client import BaseClient
from botocore.configprovider import BOTOCORE_DEFAUT_SESSION_VARIABLES
from botocore.endpoint import DEFAULT_TIMEOUT, Endpoint
from botocore.exceptions import ConnectionClosedError, EndpointConnectionError, ReadTimeoutError

from sagaproof._intercept.interceptors import PATCHES, handler_for, tagged
from sagaproof._sandbox.patching import require
from sagaproof._wire.messages import AWS, Failure, Request, Response, Target, Truncated

__all__ = ["install"]

_ERRORS: Final = {
    Failure.REFUSED: EndpointConnectionError,
    Failure.TIMEOUT: ReadTimeoutError,
    Failure.RESET: ConnectionClosedError,
}
_CODES: Final = {
    401: "InvalidClientTokenId",
    403: "AccessDenied",
    404: "ResourceNotFoundException",
    409: "ConflictException",
    429: "ThrottlingException",
    503: "ServiceUnavailable",
}


class _ApiCall(NamedTuple):
    """The facts of a call that hold for all its attempts."""

    params: Mapping[str, Any]
    timeout_s: float = DEFAULT_TIMEOUT
    has_default_retries: bool = False


_call: ContextVar[_ApiCall | None] = ContextVar("sagaproof_aws_call", default=None)


def install(_library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every client."""
    require(BaseClient, "_make_api_call", "operation_name", "api_params")
    require(Endpoint, "_do_get_response", "request", "operation_model", "context")
    PATCHES.wrap(BaseClient, "_make_api_call", _make_api_call)
    PATCHES.wrap(Endpoint, "_do_get_response", _get_response)


def _make_api_call(original: Callable[..., Any], client: Any, operation_name: str, api_params: Any) -> Any:
    """Keep the parameters, which are serialized by the time of the attempt."""
    # botocore adds idempotency tokens to them in place, and also replaces bytes by streams.
    params, config = ChainMap(dict(api_params), api_params), client.meta.config
    token = _call.set(_ApiCall(params, config.read_timeout, _is_default(config.retries)))
    try:
        return original(client, operation_name, api_params)
    finally:
        _call.reset(token)


def _is_default(retries: Mapping[str, Any]) -> bool:
    """Whether neither the code, the environment nor a configuration file has set a client's retries."""
    default_mode = BOTOCORE_DEFAUT_SESSION_VARIABLES["retry_mode"][2]
    return "total_max_attempts" not in retries and retries.get("mode") == default_mode


def _get_response(
    original: Callable[..., Any], endpoint: Any, request: Any, operation_model: Any, context: Any
) -> tuple[Any, Exception | None]:
    target = Target.call(AWS, f"{operation_model.service_model.service_name}.{operation_model.name}")
    handler = handler_for(target, urlsplit(request.url).hostname or "")
    if handler is None:
        return original(endpoint, request, operation_model, context)  # type: ignore[no-any-return]
    body = request.body.read() if hasattr(request.body, "read") else None

    def send(_: Request) -> Response:
        attempt = copy.copy(request)
        attempt.headers = request.headers.copy()
        attempt.body = request.body if body is None else io.BytesIO(body)
        received, error = original(endpoint, attempt, operation_model, context)
        if error is not None:
            raise error
        http, parsed = received
        return Response(http.status_code, list(http.headers.items()), value=_Parsed(parsed, http))

    params, timeout_s, is_default = _call.get() or _ApiCall({})
    intercepted = Request(target, send, timeout_s=timeout_s, params=params, has_default_retries=is_default)
    try:
        outcome, call = handler.handle(intercepted)
    except Exception as error:  # noqa: BLE001  # botocore decides whether to retry it
        return None, error
    if isinstance(outcome, Failure | Truncated):
        kind = _ERRORS[outcome if isinstance(outcome, Failure) else Failure.RESET]
        return None, tagged(kind(endpoint_url=request.url), call)
    if isinstance(outcome.value, _Parsed):
        return (outcome.value.http, dict(outcome.value)), None
    return _synthetic(outcome, request.url), None


class _Parsed(dict[str, Any]):
    """The output of an operation, with the HTTP response that it was parsed from."""

    def __init__(self, parsed: dict[str, Any], http: Any) -> None:
        super().__init__(parsed)
        self.http = http


def _synthetic(response: Response, url: str) -> tuple[Any, dict[str, Any]]:
    """Return an injected error or a canned success as botocore would have parsed it."""
    status, headers = response.status, dict(response.headers)
    parsed: dict[str, Any] = {"ResponseMetadata": {"HTTPStatusCode": status, "HTTPHeaders": headers}}
    if status >= 400:
        code = _CODES.get(status, "InternalFailure" if status >= 500 else "ValidationException")
        parsed["Error"] = {"Code": code, "Message": json.loads(response.body)["error"].get("message", "")}
    return AWSResponse(
        url, status, headers, urllib3.HTTPResponse(io.BytesIO(), preload_content=False)
    ), parsed
