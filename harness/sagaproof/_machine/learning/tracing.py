"""See the lines that a tool runs, and its exceptions, which it or its framework turns into texts."""

import sys
import threading
from collections.abc import Callable, Iterator, Sized
from contextlib import contextmanager
from types import CodeType, FrameType
from typing import Any, Final, NamedTuple

from sagaproof._sandbox.call_sites import is_in_foreign_module, is_of_user
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.patching import Patches
from sagaproof._sandbox.thread_pools import Job
from sagaproof.errors import SagaproofError

type Line = tuple[CodeType, int]

_NO_ERRORS: Final = (StopIteration, StopAsyncIteration, SagaproofError)
_ERRORS_MAX: Final = 200


class Raised(NamedTuple):
    """An exception, the user's line at which it appeared, and how many lines and reads came before it."""

    error: Exception
    line: Line
    lines_before: int
    reads_before: int

    @property
    def text(self) -> str:
        """The class and the message, on one line."""
        return " ".join(f"{type(self.error).__name__}: {self.error}".split())


class Tracer:
    """Traces the user's code. `lines` has those that ran, in order, each with the globals of its module."""

    def __init__(self, reads: Sized) -> None:
        self.lines: dict[Line, dict[str, Any]] = {}
        self.raised: list[Raised] = []
        self._reads = reads
        self._is_active = False

    def begin_call(self) -> None:
        """Forget what came before a tool call."""
        self.lines, self.raised = {}, []

    @contextmanager
    def tracing(self) -> Iterator[None]:
        """Trace the calling thread, the threads that start meanwhile, and the jobs of thread pools."""
        own_trace, thread_trace, patches = sys.gettrace(), threading.gettrace(), Patches()
        patches.wrap(Job, "call", self._call_job)
        self._is_active = True
        threading.settrace(self._trace_call)
        sys.settrace(self._trace_call)
        try:
            yield
        finally:
            self._is_active = False
            sys.settrace(own_trace)
            threading.settrace(thread_trace)
            patches.restore()

    def _call_job(self, original: Callable[..., object], /, *args: Any, **kwargs: Any) -> object:
        """The thread of a pool may be older than this run."""
        previous = sys.gettrace()
        sys.settrace(self._trace_call)
        try:
            return original(*args, **kwargs)
        finally:
            sys.settrace(previous)

    def _trace_call(self, frame: FrameType, _event: str, _argument: Any) -> Any:
        if not self._is_active:
            sys.settrace(None)  # a thread that outlives the run
            return None
        if is_in_foreign_module(frame) or not is_of_user(frame) or is_finalizing():
            return None
        return self._trace_line

    def _trace_line(self, frame: FrameType, event: str, argument: Any) -> Any:
        if not self._is_active:
            return None
        line = (frame.f_code, frame.f_lineno)
        if event == "line":
            self.lines.setdefault(line, frame.f_globals)
        elif event == "exception" and self._is_new_error(argument[1]):
            self.raised.append(Raised(argument[1], line, len(self.lines), len(self._reads)))
        return self._trace_line

    def _is_new_error(self, error: object) -> bool:
        if not isinstance(error, Exception) or isinstance(error, _NO_ERRORS):
            return False
        return len(self.raised) < _ERRORS_MAX and all(error is not one.error for one in self.raised)


def original_of(raised: list[Raised]) -> Raised | None:
    """Return the last exception, or the one that it wraps, as `raise ToolError(...) from error` does."""
    if not raised:
        return None
    found, seen = raised[-1], set()
    while id(found.error) not in seen:
        seen.add(id(found.error))
        cause = found.error.__cause__
        earlier = [one for one in raised if one.error is cause or one.error is found.error.__context__]
        if earlier:
            found = earlier[-1]
        elif isinstance(cause, Exception):  # a library has wrapped it
            found = found._replace(error=cause)
    return found
