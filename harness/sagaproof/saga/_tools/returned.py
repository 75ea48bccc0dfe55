"""Raise the failure that a tool, a hook or a desk has returned."""

import asyncio
import concurrent.futures
import threading
from collections.abc import Coroutine
from inspect import getattr_static
from types import AsyncGeneratorType, GeneratorType
from typing import Any, Final

from sagaproof.saga._tools.client_errors import attribute, is_a
from sagaproof.saga.tool import Found

_DATA: Final = frozenset({type(None), bool, int, float, str, bytes, dict})
_FUTURES: Final = (asyncio.Future, concurrent.futures.Future)
_LAZY: Final = (Coroutine, GeneratorType, AsyncGeneratorType, map, filter)
_JOBS: Final = ("celery.ResultBase", "distributed.Future", "multiprocessing.ApplyResult")
_NOT_MODIFIED: Final = 304


class ErrorResponse(Exception):
    """An HTTP response with an error status, for which its client has no exception."""

    def __init__(self, response: object, status: int) -> None:
        super().__init__(f"the response has status {status}")
        self.response = response
        self.status = status


class NotDone(Exception):
    """A write has returned something that does not show that its work is done."""


def error_status(value: object) -> int | None:
    """Return the status of an HTTP response that is no success; None for any other value.

    A redirect that was not followed counts, because the request may never have reached its handler.
    """
    # A model or a dataclass is data, even if it describes a response, as the log of a webhook does.
    is_data = is_a(value, "pydantic.BaseModel") or hasattr(value, "__dataclass_fields__")
    # Other objects are not asked for a status, which a resource of boto3 would fetch from its service.
    if is_data or getattr_static(value, "headers", None) is None:
        return None
    status = attribute(value, "status_code") or attribute(value, "status")
    return status if isinstance(status, int) and status >= 300 and status != _NOT_MODIFIED else None


def require_success(result: Any) -> Any:
    """Return a result, or that of a finished future. Raise if it is an error or an error response."""
    if type(result) in _DATA:
        return result
    if isinstance(result, _FUTURES) and result.done() and not result.cancelled():
        return require_success(result.result())
    if isinstance(result, Exception):
        raise result
    if isinstance(result, Found):
        require_success(result.answer)
    # The SDKs of Speakeasy, such as Formance's, return a model around the response.
    response = attribute(result, "raw_response") if is_a(result, "pydantic.BaseModel") else result
    if (status := error_status(response)) is not None:
        if is_a(response, "httpx.Response", "requests.Response", "aiohttp.ClientResponse"):
            _raise_as_its_client(response)
        raise ErrorResponse(response, status)
    return result


def _raise_as_its_client(response: Any) -> None:
    """Raise the exception that an `errors=` hook expects. httpx has none for a response without a request."""
    if not is_a(response, "httpx.Response") or attribute(response, "request") is not None:
        response.raise_for_status()


def require_done(result: Any) -> Any:
    """Return the result of a write, an undo or a desk. Raise `NotDone` unless all of its work has ended."""
    if result is False:
        raise NotDone("it returned False. Raise NotApplied for a rejection, or return another value")
    # As from `gather(..., return_exceptions=True)`. The other parts may have been applied.
    for part in result if isinstance(result, list | tuple) else (result,):
        if type(part) in _DATA:
            continue
        try:
            value = require_success(part)
        except Exception as error:
            raise NotDone(f"a part of its result is a failure: {type(error).__name__}") from error
        if _is_unfinished(value):
            if isinstance(value, Coroutine):
                value.close()
            raise NotDone(f"it returned an unfinished {type(value).__name__}. Wait for the work to end")
    return result


def _is_unfinished(value: object) -> bool:
    if isinstance(value, threading.Thread):
        return True  # even one that has ended does not say how
    return isinstance(value, (*_FUTURES, *_LAZY)) or is_a(value, *_JOBS)
