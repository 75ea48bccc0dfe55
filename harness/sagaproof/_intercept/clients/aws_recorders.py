"""Intercept the AWS calls that a recorder, such as botocore's Stubber or placebo, responds to.

A recorder responds in the `before-call` event, so botocore makes no attempt at all. Here the recorder is
called once, as usual, and its response is the backend of as many attempts as botocore's retries allow.
"""

from collections.abc import Callable
from contextlib import ExitStack
from itertools import count
from types import ModuleType
from typing import Any

from botocore.endpoint import Endpoint
from botocore.exceptions import StubResponseError
from botocore.hooks import HierarchicalEmitter
from botocore.stub import Stubber

from sagaproof._intercept.clients import botocore as attempts
from sagaproof._intercept.interceptors import PATCHES, RUN_STATE, Handler, handler_for
from sagaproof._sandbox.patching import hooked, require
from sagaproof._wire.messages import Request, Response
from sagaproof._wire.normalize import plain
from sagaproof._wire.observed import NotMocked


def install(_library: ModuleType, stack: ExitStack) -> None:
    """Intercept every recorder, including those that are active already."""
    require(Endpoint, "_needs_retry", "attempts", "request_dict", "response", "caught_exception")
    PATCHES.wrap(HierarchicalEmitter, "emit_until_response", _emit)
    # An active Stubber has registered its bound methods already.
    stack.enter_context(hooked(require(Stubber, "_assert_expected_params"), _find_stub))
    stack.enter_context(hooked(require(Stubber, "_get_response_handler"), _take_stub))


def _handler(call: attempts.ApiCall, model: Any) -> Handler | None:
    """Return the handler of a recorded call. It is looked up once, because a scan counts each lookup."""
    if not call.is_offered:
        call.is_offered = True
        call.handler = handler_for(attempts.target_of(model), call.endpoint)
    return call.handler


def _find_stub(original: Callable[..., Any], stubber: Any, model: Any, params: Any, **event: Any) -> None:
    """Find the first stub that fits a call. After a fault, the code skips some and may be out of order."""
    call = attempts.CALL.get()
    if call is None or _is_presigning(event["context"]) or _handler(call, model) is None:
        original(stubber, model, params, **event)
        return
    stubs = (stub for stub in require(stubber, "_queue") if stub["operation_name"] == model.name)
    call.stub = next((stub for stub in stubs if stub["expected_params"] in (None, params)), None)


def _is_presigning(context: Any) -> bool:
    return bool(context and context.get("is_presign_request"))


def _take_stub(original: Callable[..., Any], stubber: Any, model: Any, *args: Any, **event: Any) -> Any:
    call = attempts.CALL.get()
    if call is None or call.handler is None:
        return original(stubber, model, *args, **event)
    queue = require(stubber, "_queue")
    for index, stub in enumerate(queue):
        if stub is call.stub:
            del queue[index]
            return stub["response"]
    raise NotMocked(model.name)


def _emit(original: Callable[..., Any], emitter: Any, event_name: str, **event: Any) -> Any:
    call = attempts.CALL.get()
    if call is None or not event_name.startswith("before-call."):
        return original(emitter, event_name, **event)
    # The responses that a fault has kept from the caller. They belong to its retry, and not to the next call.
    withheld: dict[str, Any] = RUN_STATE.setdefault(__name__, {})
    model = event["model"]
    key = repr((event_name, plain(call.given))) if withheld else None
    if key in withheld and _handler(call, model) is not None:
        recorded = withheld.pop(key)
    else:
        try:
            recorder, recorded = original(emitter, event_name, **event)
        except Exception as error:
            if not _means_unrecorded(error) or _handler(call, model) is None:
                raise
            recorded = None
        else:
            if recorded is None or _handler(call, model) is None:
                return recorder, recorded
    is_received = False
    try:
        response = _with_retries(call, model, event["params"], recorded)
        is_received = recorded is None or response[0] is recorded[0]
        return None, response
    finally:
        if recorded is not None and not is_received:
            withheld[repr((event_name, plain(call.given)))] = recorded


def _means_unrecorded(error: Exception) -> bool:
    """Whether a recorder has no response, or none left. placebo raises a plain `OSError`."""
    is_missing = isinstance(
        error, NotMocked | StubResponseError | FileNotFoundError | LookupError | StopIteration
    )
    return is_missing or (type(error) is OSError and "not found" in str(error))


def _with_retries(call: attempts.ApiCall, model: Any, request: dict[str, Any], recorded: Any) -> Any:
    """Return the HTTP response and the output of the last attempt, or raise its exception."""

    def send(intercepted: Request) -> Response:
        if recorded is None:
            raise NotMocked(str(intercepted.target))
        return attempts.response_of(*recorded)

    assert call.handler is not None
    endpoint = require(call.client, "_endpoint")
    for attempt in count(1):
        response, error = attempts.attempt(call.handler, call, model, send, request["url"])
        # A recorded error is final, as it is without sagaproof.
        is_injected = hasattr(error, "sagaproof_call") or (error is None and attempts.is_injected(response))
        if not is_injected or not require(endpoint, "_needs_retry")(attempt, model, request, response, error):
            break
    if error is not None:
        raise error
    return response
