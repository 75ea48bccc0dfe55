"""Note how the project's functions fail in an ordinary test: for real, and as mocks."""

import dis
import inspect
import logging
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from traceback import walk_tb
from types import FrameType, ModuleType
from typing import Any, Final

from sagaproof._intercept.failures import client_of
from sagaproof._intercept.failures.evidence import occasion_of
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.function_calls import calling_frame
from sagaproof._intercept.mocks.origins import origin_of
from sagaproof._intercept.mocks.patches import mock_libraries
from sagaproof._sandbox.call_sites import frames_of, is_foreign
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.patching import ImportWatcher, Patches
from sagaproof._wire.messages import Response, Target
from sagaproof._wire.normalize import is_mock
from sagaproof.saga.redaction import redact_text

_SENDERS: Final = {
    "requests": ["Session.request"],
    "httpx": ["Client.send", "AsyncClient.send"],
    "httpx2": ["Client.send", "AsyncClient.send"],
    "aiohttp": ["ClientSession._request"],
    "urllib.request": ["OpenerDirector.open"],
    "botocore.client": ["BaseClient._make_api_call"],
}
"""The methods that give the application the outcome of a request, above retries and mock libraries."""

_EVENTS_MAX: Final = 20_000
_VALUE_MAX: Final = 200


class FailureWatcher:
    """Calls `note` with the name of a function, a line of evidence, and the file on which that depends.

    From a failed request on, a profile function sees the application's frames end. A trace function would
    displace that of coverage.py.
    """

    def __init__(self, note: Callable[[str, str, str], None]) -> None:
        self._note = note
        self._is_application: Callable[[FrameType], bool] | None = None
        self._running: list[FrameType] = []
        self._unwound: list[FrameType] = []
        self._occasion, self._has_logged, self._events = "", False, 0

    @contextmanager
    def watching(self, is_application: Callable[[FrameType], bool]) -> Iterator[None]:
        """Watch one test."""
        patches = Patches()

        def wrap(owner: object, name: str) -> None:
            method = getattr(owner, name, None)
            # What a fixture has patched in must stay the object that the test knows.
            if inspect.isfunction(method) and is_foreign(method.__globals__.get("__file__", "")):
                patches.wrap(owner, name, self._await if inspect.iscoroutinefunction(method) else self._call)

        def install(library: ModuleType) -> None:
            for owner, name in (path.split(".") for path in _SENDERS[library.__name__]):
                wrap(getattr(library, owner, None), name)

        self._is_application = is_application
        try:
            for library in mock_libraries():
                for mixin in ("CallableMixin", "AsyncMockMixin"):
                    wrap(getattr(library, mixin, None), "_execute_mock_call")
            with ImportWatcher(list(_SENDERS), install):
                yield
        finally:
            self._is_application = None
            self._stop()
            patches.restore()

    def _call(self, original: Callable[..., Any], client: object, /, *args: Any, **kwargs: Any) -> Any:
        __tracebackhide__ = True
        try:
            return self._seen(client, original(client, *args, **kwargs))
        except Exception as error:
            self._seen(client, error)
            raise

    async def _await(self, original: Callable[..., Any], client: object, /, *args: Any, **kwargs: Any) -> Any:
        __tracebackhide__ = True
        try:
            return self._seen(client, await original(client, *args, **kwargs))
        except Exception as error:
            self._seen(client, error)
            raise

    def _seen(self, client: object, outcome: Any) -> Any:
        """Note the result or the exception of a call, and return it."""
        is_error, status = issubclass(type(outcome), Exception), _status_of(outcome)
        if 0 < status < 400:
            self._stop()  # a retry or a fallback has succeeded
        caller = calling_frame() if is_error or status >= 400 else None
        if self._is_application is None or caller is None:
            return outcome
        if is_mock(client):
            origin = origin_of(client, caller)
            wrapper = client_of(origin.nearest, caller, origin).wrapper
            if wrapper is not None and is_error:
                self._note_error(wrapper.name, "raises", outcome, "")
            # A mock of a response raises only if it is told to, unlike a real one.
            if wrapper is not None or (is_mock(outcome) and not _can_raise(outcome)):
                return outcome
        if (occasion := _occasion(outcome, status)) and sys.getprofile() in (None, self._profile):
            self._stop()
            self._occasion, self._has_logged, self._events = occasion, False, 0
            self._running = list(filter(self._is_application, frames_of(caller)))
            sys.setprofile(self._profile)
        return outcome

    def _stop(self) -> None:
        self._running, self._unwound = [], []
        if sys.getprofile() == self._profile:
            sys.setprofile(None)

    def _profile(self, frame: FrameType, event: str, value: Any) -> None:
        if is_finalizing():
            return
        self._events += 1
        if self._unwound and (error := sys.exception()) is not None:
            # A profile function gets no exception. The next handler has it, and its traceback the frame.
            for left, _ in list(walk_tb(error.__traceback__))[1:]:
                if left in self._unwound:
                    self._unwound = [one for one in self._unwound if one is not left]
                    self._note_error(
                        _name_of(left), f"{self._occasion} raises", error, left.f_code.co_filename
                    )
        if event == "return" and frame in self._running:
            self._end(frame, value)
        elif event == "call" and frame.f_code is logging.Logger.isEnabledFor.__code__:
            self._has_logged |= frame.f_locals["level"] >= logging.WARNING
        elif event == "c_call":
            self._has_logged |= value is print
        if self._events > _EVENTS_MAX or not (self._running or self._unwound):
            self._stop()

    def _end(self, frame: FrameType, value: object) -> None:
        step = dis.opname[frame.f_code.co_code[frame.f_lasti]]
        if step in {"YIELD_VALUE", "RESUME"}:
            return  # it only awaits something
        self._running = [one for one in self._running if one is not frame]
        if not step.startswith("RETURN"):
            self._unwound.append(frame)
        elif _is_literal(value) and len(text := repr(value)) <= _VALUE_MAX and redact_text(text) == text:
            line = f"{self._occasion} {'logs and ' if self._has_logged else ''}returns {text}"
            self._note(_name_of(frame), line, frame.f_code.co_filename)

    def _note_error(self, name: str, start: str, error: BaseException, file: str) -> None:
        kind = type(error)
        # These come from the test's assertions, or from a mock that has run out of results.
        if "<" not in kind.__qualname__ and not isinstance(error, AssertionError | StopIteration):
            self._note(name, f"{start} {kind.__module__}.{kind.__qualname__}", file)


def _name_of(frame: FrameType) -> str:
    return f"{frame.f_globals.get('__name__')}.{frame.f_code.co_qualname}"


def _is_literal(value: Any, depth: int = 3) -> bool:
    if depth and type(value) in {dict, list, tuple} and len(value) < _VALUE_MAX:
        return all(_is_literal(one, depth - 1) for one in (value.items() if type(value) is dict else value))
    return value is None or type(value) in {bool, int, str}


def _state_of(value: object) -> dict[str, Any]:
    """Return the attributes of an object. `getattr` would add one to a Mock, or run a property."""
    try:
        return object.__getattribute__(value, "__dict__")  # type: ignore[no-any-return]
    except AttributeError:
        return {}


def _can_raise(response: object) -> bool:
    check = _state_of(response).get("_mock_children", {}).get("raise_for_status")
    return _state_of(check).get("_mock_side_effect") is not None


def _status_of(outcome: object) -> int:
    """Return the HTTP status of a response, an exception or the output of botocore; else 0."""
    for holder in (outcome, _state_of(outcome).get("response")):
        state: Any = holder.get("ResponseMetadata") if type(holder) is dict else _state_of(holder)
        for name in ("status_code", "status", "code", "HTTPStatusCode") if type(state) is dict else ():
            if issubclass(type(status := state.get(name)), int) and 100 <= status < 600:
                return int(status)
    return 0


def _occasion(outcome: object, status: int) -> str:
    if status:
        return occasion_of(FailedCall(Response(status), Target.call("", "")))
    name = type(outcome).__name__
    return "timeout" if "Timeout" in name else "connection" if "Connect" in name else ""
