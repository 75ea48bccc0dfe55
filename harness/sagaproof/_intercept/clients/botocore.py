"""Intercept botocore at a single attempt: below its retries, and above moto.

The `before-send` event is no alternative. All its handlers run, so moto would apply a call that was meant to
fail.
"""

import copy
import io
from collections import ChainMap
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from contextvars import ContextVar
from dataclasses import dataclass, field
from types import ModuleType
from typing import Any
from urllib.parse import urlsplit

import urllib3
from botocore.awsrequest import AWSResponse
from botocore.client import BaseClient
from botocore.configprovider import BOTOCORE_DEFAUT_SESSION_VARIABLES
from botocore.endpoint import DEFAULT_TIMEOUT, Endpoint
from botocore.exceptions import ClientError

from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import aws_error_body, botocore_error
from sagaproof._intercept.forwarding import Send
from sagaproof._intercept.interceptors import PATCHES, Handler, handler_for
from sagaproof._intercept.tagging import tagged
from sagaproof._sandbox.patching import require
from sagaproof._wire.aws import aws_operation
from sagaproof._wire.aws_batches import ACCEPTED_HEADER
from sagaproof._wire.messages import AWS, Failure, Request, Response, Target, Truncated, header


@dataclass(slots=True)
class ApiCall:
    """The facts of a call that hold for all its attempts.

    `given` are the parameters as the code passed them, and `params` also has those that botocore adds.
    `low_level` are those after the event handlers, which convert the items of a DynamoDB resource. The
    other fields are for a call that a recorder responds to: its handler, and the entry in a Stubber's queue.
    """

    client: Any
    given: Mapping[str, Any]
    params: Mapping[str, Any]
    low_level: Mapping[str, Any] = field(default_factory=dict)
    is_offered: bool = False
    handler: Handler | None = None
    stub: Any = None

    @property
    def endpoint(self) -> str:
        """The host that the client sends to."""
        return urlsplit(self.client.meta.endpoint_url).hostname or ""


CALL: ContextVar[ApiCall | None] = ContextVar("sagaproof_aws_call", default=None)


def install(_library: ModuleType, _stack: ExitStack) -> None:
    """Intercept every client."""
    require(BaseClient, "_make_api_call", "operation_name", "api_params")
    require(Endpoint, "_do_get_response", "request", "operation_model")
    PATCHES.wrap(BaseClient, "_make_api_call", _make_api_call)
    PATCHES.wrap(BaseClient, "_emit_api_params", _emit_api_params)
    PATCHES.wrap(Endpoint, "_do_get_response", _get_response)


def _make_api_call(original: Callable[..., Any], client: Any, operation_name: str, api_params: Any) -> Any:
    """Keep the parameters, which are serialized by the time of the attempt."""
    # botocore adds idempotency tokens to them in place, and also replaces bytes by streams.
    given = dict(api_params)
    with CALL.set(ApiCall(client, given, ChainMap(given, api_params))):
        return original(client, operation_name, api_params)


def _emit_api_params(original: Callable[..., Any], client: Any, *args: Any, **options: Any) -> Any:
    params = original(client, *args, **options)
    if (call := CALL.get()) is not None:
        call.low_level = params
    return params


def _is_default(retries: Mapping[str, Any]) -> bool:
    """Whether neither the code, the environment nor a configuration file has set a client's retries."""
    default_mode = BOTOCORE_DEFAUT_SESSION_VARIABLES["retry_mode"][2]
    return "total_max_attempts" not in retries and retries.get("mode") == default_mode


def _get_response(
    original: Callable[..., Any], endpoint: Any, request: Any, operation_model: Any, context: Any
) -> tuple[Any, Exception | None]:
    """Handle one attempt."""
    target = target_of(operation_model)
    handler = handler_for(target, urlsplit(request.url).hostname or "")
    if handler is None:
        return original(endpoint, request, operation_model, context)  # type: ignore[no-any-return]
    body = request.body.read() if hasattr(request.body, "read") else None

    call = CALL.get()

    def send(forwarded: Request) -> Response:
        if call is not None and forwarded.params is not call.params:
            return _sent_anew(call.client, operation_model.name, dict(forwarded.params or {}))
        attempt = copy.copy(request)
        attempt.headers = request.headers.copy()
        attempt.body = request.body if body is None else io.BytesIO(body)
        received, error = original(endpoint, attempt, operation_model, context)
        if error is not None:
            raise error
        return response_of(*received)

    return attempt(handler, call, operation_model, send, request.url)


def _sent_anew(client: Any, operation_name: str, params: dict[str, Any]) -> Response:
    """Send a part of a batch, which has to be serialized and signed again."""
    try:
        parsed = require(client, "_make_api_call")(operation_name, params)
    except ClientError as error:
        parsed = error.response
    metadata = parsed["ResponseMetadata"]
    http = AWSResponse("", metadata["HTTPStatusCode"], metadata.get("HTTPHeaders", {}), _no_body())
    return response_of(http, parsed)


def target_of(operation_model: Any) -> Target:
    """Return the target of an operation."""
    return Target.call(AWS, f"{operation_model.service_model.service_name}.{operation_model.name}")


def response_of(http: Any, parsed: dict[str, Any]) -> Response:
    """Return the response of a backend. That of a recorder may have no headers."""
    headers = getattr(http, "headers", None) or {}
    return Response(http.status_code, list(headers.items()), value=_Parsed(parsed, http))


def attempt(
    handler: Handler, call: ApiCall | None, operation_model: Any, send: Send, url: str
) -> tuple[Any, Exception | None]:
    """Have one attempt handled. Return the HTTP response with the parsed output, or else an exception."""
    request = Request(target_of(operation_model), send, timeout_s=DEFAULT_TIMEOUT, params={})
    if call is not None:
        config = call.client.meta.config
        request = request._replace(
            timeout_s=config.read_timeout, params=call.params, has_default_retries=_is_default(config.retries)
        )
    try:
        outcome, number = handler.handle(request)
    except Exception as error:  # noqa: BLE001  # botocore decides whether to retry it
        return None, error
    if isinstance(outcome, Failure | Truncated):
        return None, tagged(botocore_error(FailedCall(outcome, request.target), url), number)
    if isinstance(outcome.value, _Parsed):
        http, parsed = outcome.value.http, dict(outcome.value)
    else:
        http, parsed = _synthetic(outcome, request.target, url)
    accepted = header(outcome.headers, ACCEPTED_HEADER)
    if accepted is not None and outcome.status < 400 and call is not None:
        aws_batch = aws_operation(request.target.path).batch
        assert aws_batch is not None
        parsed = aws_batch.refusing(parsed, call.low_level, int(accepted))
    return (http, parsed), None


def is_injected(received: tuple[Any, dict[str, Any]]) -> bool:
    """Whether the result of an attempt is an injected error."""
    return isinstance(received[0], _Synthetic) and "Error" in received[1]


class _Parsed(dict[str, Any]):
    """The output of an operation, with the HTTP response that it was parsed from."""

    def __init__(self, parsed: dict[str, Any], http: Any) -> None:
        super().__init__(parsed)
        self.http = http


class _Synthetic(AWSResponse):  # type: ignore[misc]
    """An HTTP response that no backend has sent."""


def _synthetic(response: Response, target: Target, url: str) -> tuple[Any, dict[str, Any]]:
    """Return an injected error or a canned success as botocore would have parsed it."""
    parsed = aws_error_body(FailedCall(response, target))
    if response.status < 400:
        del parsed["Error"]
    return _Synthetic(url, response.status, dict(response.headers), _no_body()), parsed


def _no_body() -> urllib3.HTTPResponse:
    return urllib3.HTTPResponse(io.BytesIO(), preload_content=False)
