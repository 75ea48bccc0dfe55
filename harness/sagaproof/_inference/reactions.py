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
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from enum import Enum
from types import CodeType, FrameType
from typing import Any, Final, TypeAlias

from sagaproof._sandbox.patching import Patches
from sagaproof._wire.suggestions import quoted

Place: TypeAlias = tuple[str, int]

_CALL_OR_STORE: Final = re.compile(r"\w\(|(\.\w+|\])\s*=[^=]|\+=")
_CONTROL_FLOW: Final = re.compile(r"\s*(if|elif|while|for|except|raise)\b|.*\bsleep\(")
_ENDS_OF_ITERATION: Final = (StopIteration, StopAsyncIteration, GeneratorExit)
_DEPTH_MAX: Final = 4

INJECTED: Final = "injected by sagaproof"
"""The message in the response of a failed call."""


def shows_failure(value: object, status: int, depth: int = _DEPTH_MAX) -> bool:
    """Whether a value holds the status or the message of an injected response. It runs no user code."""
    kind = type(value)
    if issubclass(kind, int | str | bytes):
        text = value.decode(errors="replace") if type(value) is bytes else value
        return (kind is int and value == status) or (type(text) is str and INJECTED in text)
    if not depth or callable(value) or inspect.ismodule(value):
        return False
    return any(shows_failure(part, status, depth - 1) for part in gc.get_referents(value))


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
    """Traces the lines of the application in one run. `usual` are those of the fault-free run."""

    def __init__(self, is_application: Callable[[FrameType], bool], usual: Collection[Place]) -> None:
        self.seen: set[Place] = set()
        self.has_logged_error = False
        self._is_application = is_application
        self._usual = usual
        self._recent: set[Place] = set()
        self._kept: set[Place] = set()
        self._verdicts: dict[CodeType, bool] = {}
        self._is_watching = False

    @property
    def found(self) -> frozenset[Place]:
        """The unusual lines since the last failure that call a function or store a value."""
        unusual = (self._kept | self._recent).difference(self._usual)
        lines = {place: linecache.getline(*place) for place in unusual}
        return frozenset(
            place
            for place, line in lines.items()
            if _CALL_OR_STORE.search(line) and not _CONTROL_FLOW.match(line)
        )

    def forget(self) -> None:
        """Start over at a new failure. What led to a retry, or to raising an error, did not handle it."""
        self._recent, self._kept = set(), set()

    def keep(self) -> None:
        """Note that the code has moved on from the failure, so that later exceptions are not about it."""
        self._kept |= self._recent

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Trace the calling thread, and watch the log."""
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

    def adopt_thread(self) -> None:
        """Trace the calling thread too, in which a web framework runs the handler."""
        if self._is_watching:
            sys.settrace(self._trace_call)

    def _trace_call(self, frame: FrameType, _event: str, _argument: Any) -> Any:
        if not self._is_watching:
            sys.settrace(None)  # an adopted thread outlives the run
            return None
        code = frame.f_code
        if code not in self._verdicts:
            self._verdicts[code] = self._is_application(frame)
        return self._trace_line if self._verdicts[code] else None

    def _trace_line(self, frame: FrameType, event: str, argument: Any) -> Any:
        if event == "line":
            place = (frame.f_code.co_filename, frame.f_lineno)
            self.seen.add(place)
            self._recent.add(place)
        elif event == "exception" and not issubclass(argument[0], _ENDS_OF_ITERATION):
            # What was done before an exception was raised only prepared it.
            self._recent = set()
        return self._trace_line

    def _handle(self, original: Callable[..., Any], logger: logging.Logger, record: logging.LogRecord) -> Any:
        level = (record.levelno or 0) if self._is_watching else 0
        self.has_logged_error |= level >= logging.ERROR
        if level >= logging.WARNING:
            self.keep()
        return original(logger, record)
