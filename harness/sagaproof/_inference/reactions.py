"""Notice whether the application does anything about a failure that it does not pass on to its caller.

Code that logs a warning, prints a message or marks a record as failed has handled the failure on purpose,
although its result may be the same as ever. Code that only ignores it has not.
"""

from __future__ import annotations

import gc
import inspect
import linecache
import logging
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from enum import Enum
from types import CodeType, FrameType
from typing import Any, Final, TypeAlias

from sagaproof._model.fault import ERROR_PAGE, Fault
from sagaproof._sandbox.call_sites import is_in_foreign_module
from sagaproof._sandbox.patching import Patches
from sagaproof._wire.suggestions import quoted

Place: TypeAlias = tuple[str, int]

_CALL_OR_STORE: Final = re.compile(r"\w\(|(\.\w+|\])\s*=[^=]|\+=")
_CONTROL_FLOW: Final = re.compile(r"\s*(if|elif|while|for|except|raise)\b|.*\bsleep\(")
_ENDS_OF_ITERATION: Final = (StopIteration, StopAsyncIteration, GeneratorExit)
_DEPTH_MAX: Final = 4


def _shows_failure(value: object, fault: Fault, depth: int = _DEPTH_MAX) -> bool:
    """Whether a value holds the status or the message of an injected response. It runs no user code."""
    kind = type(value)
    if issubclass(kind, int | str | bytes):
        text = value.decode(errors="replace") if type(value) is bytes else value
        message = f"<title>{fault.status} " if fault.family == ERROR_PAGE else fault.meaning
        return (kind is int and value == fault.status) or (type(text) is str and message in text)
    if not depth or callable(value) or inspect.ismodule(value):
        return False
    return any(_shows_failure(part, fault, depth - 1) for part in gc.get_referents(value))


def states_of(arguments: Mapping[str, object]) -> frozenset[str]:
    """Return an expression for the `status` or `state` of each argument that has one."""
    states = set()
    for name, argument in arguments.items():
        for attribute in ("status", "state"):
            # Reading a property could run a query or make a request.
            value: Any = inspect.getattr_static(argument, attribute, None)
            if issubclass(type(value), str):
                states.add(f"{name}.{attribute} == {quoted(str.__str__(value))}")
            elif issubclass(type(value), Enum):
                states.add(f"{name}.{attribute}.name == {quoted(value.name)}")
    return frozenset(states)


class Reactions:
    """Traces the lines of the application in each run. `usual` are those of the fault-free run.

    `passed_to` names what was given a failed response in the latest run. It `may_catch` if an exception has
    passed through a function with a `try` or a `with`.
    """

    def __init__(self, is_application: Callable[[FrameType], bool]) -> None:
        self.usual: frozenset[Place] = frozenset()
        self.seen: set[Place] = set()
        self.passed_to = ""
        self.may_catch = False
        self._is_application = is_application
        self._fault: Fault | None = None
        self._recent: set[Place] = set()
        self._kept: set[Place] = set()
        self._verdicts: dict[CodeType, bool] = {}
        self._is_watching = False

    @property
    def found(self) -> frozenset[Place]:
        """The unusual lines since the last failure that call a function or store a value."""
        unusual = (self._kept | self._recent).difference(self.usual)
        lines = {place: linecache.getline(*place) for place in unusual}
        return frozenset(
            place
            for place, line in lines.items()
            if _CALL_OR_STORE.search(line) and not _CONTROL_FLOW.match(line)
        )

    @property
    def has_failed_response(self) -> bool:
        """Whether the last failure of this run was a response with an error status."""
        return self._fault is not None and self._fault.status is not None

    def note_passed(self, value: object, receiver: str) -> None:
        """Note who gets a value, if it holds the failed response."""
        if self._fault and self.has_failed_response and _shows_failure(value, self._fault):
            self.passed_to = self.passed_to or receiver

    def begin_failure(self, fault: Fault) -> None:
        """Start over at a new failure. What led to a retry, or to raising an error, did not handle it."""
        self._fault, self._recent, self._kept = fault, set(), set()

    def keep(self) -> None:
        """Note that the code has moved on from the failure, so that later exceptions are not about it."""
        self._kept |= self._recent

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Trace the calling thread, and watch the log."""
        self.seen, self.passed_to, self.may_catch = set(), "", False
        self._fault, self._recent, self._kept = None, set(), set()
        previous, patches = sys.gettrace(), Patches()
        patches.wrap(logging.Logger, "handle", self._handle)
        self._is_watching = True
        sys.settrace(self._trace_call)
        try:
            yield
        finally:
            self._is_watching = False
            sys.settrace(previous)
            patches.restore()

    def stop(self) -> None:
        """Ignore the rest of the run."""
        self._is_watching = False

    def adopt_thread(self) -> None:
        """Trace the calling thread too, in which a web framework runs the handler."""
        if self._is_watching:
            sys.settrace(self._trace_call)

    def _trace_call(self, frame: FrameType, _event: str, _argument: Any) -> Any:
        if not self._is_watching:
            sys.settrace(None)  # an adopted thread outlives the run
            return None
        if is_in_foreign_module(frame):
            return None
        code = frame.f_code
        if code not in self._verdicts:
            self._verdicts[code] = self._is_application(frame)
        return self._trace_line if self._verdicts[code] else None

    def _trace_line(self, frame: FrameType, event: str, argument: Any) -> Any:
        if not self._is_watching:
            return None
        if event == "line":
            place = (frame.f_code.co_filename, frame.f_lineno)
            self.seen.add(place)
            self._recent.add(place)
        elif event == "exception" and not issubclass(argument[0], _ENDS_OF_ITERATION):
            # What was done before an exception was raised only prepared it.
            self._recent = set()
            self.may_catch |= bool(frame.f_code.co_exceptiontable)
        return self._trace_line

    def _handle(self, original: Callable[..., Any], logger: logging.Logger, record: logging.LogRecord) -> Any:
        if self._is_watching and (record.levelno or 0) >= logging.WARNING:
            self.keep()
        return original(logger, record)
