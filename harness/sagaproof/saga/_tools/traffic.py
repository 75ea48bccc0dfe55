"""Follow the requests of one attempt, because an error proves something only about its own request.

A tool may create an invoice and then get a 422 for finalizing it. Nothing in that error shows the invoice. So
`sys.monitoring` reports each call of the one function through which a client sends. No client is patched or
imported, and no other code is slowed down.
"""

import importlib
import inspect
import sys
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache
from types import CodeType, FrameType, ModuleType
from typing import Final

from sagaproof.saga._tools.classify import Classified, Verdict, classify, classify_undo
from sagaproof.saga._tools.client_errors import attribute, response_of
from sagaproof.saga._tools.returned import ErrorResponse, error_status
from sagaproof.saga._tools.sdk_retries import is_stripes_response_for_the_key
from sagaproof.saga.errors import NotApplied, PartialEffect

_SENDERS: Final = {
    "aiohttp.client": ["ClientSession._request"],
    "aiosmtplib.smtp": ["SMTP.sendmail"],
    "httpx": ["Client.send", "AsyncClient.send"],
    "httpx2": ["Client.send", "AsyncClient.send"],
    "requests.sessions": ["Session.send"],
    "smtplib": ["SMTP.sendmail"],
    "urllib.request": ["OpenerDirector.open"],
    "urllib3.connectionpool": ["HTTPConnectionPool.urlopen"],
}
"""The SDKs send through these too."""

_READS: Final = frozenset({"GET", "HEAD", "OPTIONS", "QUERY"})
_EVENTS: Final = sys.monitoring.events
_TOOL_IDS: Final = (4, 3, 2)
"""Debuggers and coverage take 0 and 1, and Hypothesis uses 3 if it is free."""

_ATTRIBUTE: Final = "_sagaproof_traffic"


@dataclass(slots=True)
class Traffic:
    """A summary of the requests of one attempt.

    Errors are not stored, because a traceback would reference the saga and prevent its release.
    """

    has_written: bool = False
    may_have_written: bool = False
    ends_in_failed_read: bool = False
    unanswered: set[int] = field(default_factory=set)  # the ids of the frames that are still sending


_TRAFFIC: Final[ContextVar[Traffic | None]] = ContextVar("_TRAFFIC", default=None)


class Watch:
    """A context that follows the requests made inside it, and attaches them to an error that leaves it."""

    __slots__ = ("_token", "_traffic")

    def __enter__(self) -> None:
        self._traffic = Traffic(may_have_written=_tool_id() is None)
        self._token = _TRAFFIC.set(self._traffic)

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        traffic = self._traffic
        with suppress(ValueError):  # the garbage collector closes an abandoned call in another context
            _TRAFFIC.reset(self._token)
            if (outer := _TRAFFIC.get()) is not None:  # a tool that runs a saga of its own
                outer.may_have_written |= traffic.has_written or traffic.may_have_written
        if error is not None:
            traffic.may_have_written |= bool(traffic.unanswered)
            vars(error)[_ATTRIBUTE] = traffic


def classify_write(error: Exception, *, undo: bool = False) -> Verdict:
    """Classify the error of a write or an undo. A refusal counts only if it speaks for the whole attempt."""
    verdict = classify_undo(error) if undo else classify(error)
    if verdict is Verdict.NOTHING or isinstance(error, Classified | NotApplied | PartialEffect):
        return verdict
    return Verdict.AMBIGUOUS if hides_a_write(error, error) else verdict


def hides_a_write(raised: BaseException, failure: Exception) -> bool:
    """Return whether the attempt that ended with `raised` may have written besides the failed request."""
    traffic = vars(raised).get(_ATTRIBUTE) or Traffic()
    method = _method_of(failure) or _method_of(response_of(failure))
    # After a failed read, nothing shows whether the tool has written, perhaps to a database.
    if traffic.has_written or (method in _READS if method else traffic.ends_in_failed_read):
        return True
    return traffic.may_have_written and not is_stripes_response_for_the_key(failure)


def is_incomplete(error: Exception) -> bool:
    """Return whether one write of the attempt was accepted, and a later one was refused."""
    if isinstance(error, Classified):
        return error.is_incomplete
    traffic = vars(error).get(_ATTRIBUTE) or Traffic()
    return (
        traffic.has_written and not traffic.ends_in_failed_read and classify(error) is not Verdict.AMBIGUOUS
    )


def _method_of(holder: object) -> str | None:
    found = [attribute(holder, *path, "method") for path in (["request"], ["request_info"], [])]
    return next((method.upper() for method in found if isinstance(method, str)), None)


@cache
def _tool_id() -> int | None:
    """Start to monitor the clients, also those that are imported later. None if no id is free."""
    monitoring = sys.monitoring
    for tool in _TOOL_IDS:
        with suppress(ValueError):  # it is taken, perhaps by this function in another thread
            monitoring.use_tool_id(tool, __name__)
        if monitoring.get_tool(tool) != __name__:
            continue
        monitoring.register_callback(tool, _EVENTS.PY_START, _on_start)
        monitoring.register_callback(tool, _EVENTS.PY_RETURN, _on_end)
        monitoring.register_callback(tool, _EVENTS.PY_UNWIND, _on_end)
        monitoring.set_local_events(tool, _IMPORT, _EVENTS.PY_RETURN)
        for name in _SENDERS.keys() & sys.modules.keys():
            _monitor(tool, sys.modules[name])
        return tool
    return None


_IMPORT: Final[CodeType] = attribute(importlib, "_bootstrap", "_find_and_load", "__code__")
"""Returns each module that is imported for the first time."""


def _monitor(tool: int | None, module: ModuleType) -> None:
    for path in _SENDERS.get(module.__name__, ()):
        code = attribute(inspect.unwrap(attribute(module, *path.split("."))), "__code__")
        if tool is not None and isinstance(code, CodeType):
            sys.monitoring.set_local_events(
                tool, code, _EVENTS.PY_START | _EVENTS.PY_RETURN | _EVENTS.PY_UNWIND
            )


def _on_start(_code: CodeType, _offset: int) -> None:
    if (traffic := _TRAFFIC.get()) is not None:
        traffic.unanswered.add(id(sys._getframe(1)))  # noqa: SLF001 - documented


def _on_end(code: CodeType, _offset: int, result: object) -> None:
    """Take in what a monitored function has returned or raised."""
    if code is _IMPORT:
        if type(result) is ModuleType:
            _monitor(_tool_id(), result)
        return
    traffic, frame = _TRAFFIC.get(), sys._getframe(1)  # noqa: SLF001 - documented
    if traffic is None or id(frame) not in traffic.unanswered:
        return
    with suppress(Exception):  # it would be raised inside the client. The request stays unanswered instead.
        _record(traffic, frame, result)
        traffic.unanswered.discard(id(frame))


def _record(traffic: Traffic, frame: FrameType, result: object) -> None:
    if not isinstance(result, BaseException) and (status := error_status(result)) is not None:
        result = ErrorResponse(result, status)
    is_read, has_failed = _method_in(frame) in _READS, isinstance(result, BaseException)
    traffic.ends_in_failed_read = is_read and has_failed
    if not is_read and not has_failed:
        traffic.has_written = True
    elif not is_read and (not isinstance(result, Exception) or classify(result) is Verdict.AMBIGUOUS):
        traffic.may_have_written = True


def _method_in(frame: FrameType) -> str:
    """Return the HTTP method that a sender was given; nothing for a mail."""
    given = frame.f_locals
    if (request := given.get("req")) is not None and hasattr(request, "get_method"):  # urllib
        return str(request.get_method()).upper()
    return str(given.get("method") or attribute(given.get("request"), "method")).upper()
