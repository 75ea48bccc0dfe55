"""Trace what the application does after a failure, apart from its calls: lines, exceptions and output."""

import builtins
import dis
import inspect
import re
import sys
import threading
import traceback
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import islice
from types import CodeType, FrameType, TracebackType
from typing import Any, Final, NamedTuple

from sagaproof._inference.snapshots import text_of
from sagaproof._intercept.function_calls import calling_frame
from sagaproof._intercept.mocks.source_calls import call_at
from sagaproof._intercept.mocks.transports import is_transport
from sagaproof._model.fault import ERROR_PAGE, Fault
from sagaproof._sandbox.call_sites import frames_of, is_in_foreign_module, is_of_user
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.patching import Patches
from sagaproof._sandbox.thread_pools import Job
from sagaproof._wire.normalize import is_mock

type Place = tuple[str, int]

_ENDS_OF_ITERATION: Final = (StopIteration, StopAsyncIteration, GeneratorExit)
_BUGS: Final = frozenset({AttributeError, IndexError, KeyError, NameError, TypeError, UnboundLocalError})
_RAISE: Final = dis.opmap["RAISE_VARARGS"]
_WRONG_CALL: Final = re.compile(r"(positional|keyword(-only)?|required|values for) argument")
"""The words in which Python and `autospec` reject the arguments of a call."""

_OUTPUT: Final = (
    *("_pytest.capture", "click", "logging", "loguru", "rich", "structlog", "traceback", "typer"),
    "sagaproof._sandbox.quiet_output",
)
"""The modules that log or print."""

_SILENT: Final = ("asyncio", "contextlib", "django.db", "sagaproof", "sqlalchemy", "threading")
"""The modules whose functions tell nobody anything, such as `sleep` and `rollback`."""

_STATEMENTS_MAX: Final = 500


def shows_failure(text: str, fault: Fault) -> bool:
    """Whether a text has the body of an injected response."""
    return (f"<title>{fault.status} " if fault.family == ERROR_PAGE else fault.meaning) in text


class Statement(NamedTuple):
    """A call by which the application may tell someone something. `receiver` is empty for output.

    One that `is_mocked` is noted only after a failure, like a call that is no output.
    """

    place: Place
    receiver: str
    text: str
    is_mocked: bool


class Bug(NamedTuple):
    """A programming error of the application.

    It `is_chained` if another was being handled, and `is_certain` if no form of the failure avoids it.
    """

    error: str
    text: str
    place: Place
    is_chained: bool
    is_certain: bool


@dataclass
class Trace:
    """One attempt at an action.

    `lines` counts the runs of each line, and `exceptions` those that have passed through it. `functions` has
    the function of each line. The statements from `since` on follow the last failure. `parser` is a mock that
    was given the failed response. The code `may_catch` if an exception has met a `try` or a `with`. It
    `has_gap` if a call has failed in code that was not traced.
    """

    lines: Counter[Place] = field(default_factory=Counter)
    exceptions: Counter[Place] = field(default_factory=Counter)
    functions: dict[Place, CodeType] = field(default_factory=dict)
    statements: list[Statement] = field(default_factory=list)
    since: int = 0
    bugs: list[Bug] = field(default_factory=list)
    parser: str = ""
    may_catch: bool = False
    has_gap: bool = False


class Reactions:
    """Makes the `trace` of each run. `fault` is its latest failure."""

    def __init__(self, is_application: Callable[[FrameType], bool]) -> None:
        self.trace = Trace()
        self.fault: Fault | None = None
        self._is_application = is_application
        self._verdicts: dict[CodeType, bool] = {}
        self._is_watching = False
        self._last_error: BaseException | None = None
        self._tracer = self._trace_line
        """The frames of the application have this very object as their trace function."""

    def begin_failure(self, fault: Fault) -> None:
        """Start over at a new failure. What was said before a retry does not report its failure."""
        self.fault, self.trace.since = fault, len(self.trace.statements)
        # A thread that is older than the run, such as the consumer of a queue, has no trace function.
        callers = filter(self._is_application, frames_of(inspect.currentframe()))
        self.trace.has_gap |= self._is_watching and any(
            caller.f_trace is not self._tracer for caller in islice(callers, 1)
        )

    def note_mock(self, name: str, arguments: Mapping[str, object], *, is_output: bool) -> None:
        """Note the call of a mock that may stand for a logger, a parser or a message to the user."""
        caller = calling_frame()
        if not self._is_watching or self.fault is None or caller is None:
            return
        positional = arguments.get("args")
        if type(positional) is tuple:  # each of them is searched like a named one
            arguments = {**arguments, **{str(index): one for index, one in enumerate(positional)}}
        self._note(caller, "" if is_output else f"the mock of {name}", arguments, is_mocked=True)
        text = text_of(arguments)
        if not is_output and (shows_failure(text, self.fault) or str(self.fault.status) in text.split("\n")):
            self.trace.parser = self.trace.parser or f"the mock of {name}"

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Trace the calling thread, the threads that start meanwhile, and the jobs of thread pools."""
        self.trace, self.fault = Trace(), None
        previous, of_threads, patches = sys.gettrace(), threading.gettrace(), Patches()
        patches.wrap(Job, "call", self._call_job)
        if not is_mock(print):
            patches.wrap(builtins, "print", self._print)
        if not is_mock(threading.excepthook):
            patches.wrap(threading, "excepthook", self._end_thread)
        self._is_watching = True
        threading.settrace(self._trace_call)
        sys.settrace(self._trace_call)
        try:
            yield
        finally:
            self.stop()
            sys.settrace(previous)
            threading.settrace(of_threads)
            patches.restore()

    def stop(self) -> None:
        """Ignore the rest of the run."""
        self._is_watching, self._last_error = False, None

    def adopt_thread(self) -> None:
        """Trace the calling thread too, in which a web framework runs the handler."""
        if self._is_watching:
            sys.settrace(self._trace_call)

    def _call_job(self, original: Callable[..., object], /, *args: Any, **kwargs: Any) -> object:
        previous = sys.gettrace()
        self.adopt_thread()
        try:
            return original(*args, **kwargs)
        finally:
            sys.settrace(previous)

    def _end_thread(self, original: Callable[..., object], ending: threading.ExceptHookArgs, /) -> None:
        """Python prints the exception that ends a thread, which is output like any other."""
        if self._is_watching and ending.exc_traceback is not None:
            self._note(ending.exc_traceback.tb_frame, "", {"error": ending.exc_value})
        original(ending)

    def _print(self, original: Callable[..., None], /, *values: object, **options: Any) -> None:
        if self._is_watching and not is_finalizing() and (caller := calling_frame()) is not None:
            self._note(caller, "", {"values": values})
        original(*values, **options)

    def _note(
        self, caller: FrameType, receiver: str, values: Mapping[str, object], *, is_mocked: bool = False
    ) -> None:
        if len(self.trace.statements) - self.trace.since < _STATEMENTS_MAX:
            place = (caller.f_code.co_filename, caller.f_lineno)
            self.trace.statements.append(Statement(place, receiver, text_of(values), is_mocked))

    def _trace_call(self, frame: FrameType, _event: str, _argument: Any) -> Any:
        if not self._is_watching:
            sys.settrace(None)  # an adopted thread outlives the run
            return None
        if is_finalizing():
            return None
        if not is_in_foreign_module(frame):
            code = frame.f_code
            if code not in self._verdicts:
                self._verdicts[code] = self._is_application(frame)
            if self._verdicts[code]:
                return self._tracer
        caller = frame.f_back
        if caller is not None and caller.f_trace is self._tracer:
            self._note_library_call(frame, caller)
        return None

    def _note_library_call(self, frame: FrameType, caller: FrameType) -> None:
        """A call whose result is not used is made for its effect, as `capture_exception(error)` is."""
        module = str(frame.f_globals.get("__name__"))
        is_output = module.startswith(_OUTPUT)
        if not is_output and (self.fault is None or module.startswith(_SILENT) or is_transport(module)):
            return
        call = call_at(caller.f_code.co_filename, caller.f_code, caller.f_lasti)
        name = frame.f_code.co_name
        if not call.is_discarded or not (call.steps or is_output):
            return
        values = {key: value for key, value in frame.f_locals.items() if key != "self"}
        # A debug record shows that a failure is expected, but production does not keep its ids.
        self._note(caller, "" if is_output else f"{module}.{name}", {} if name == "debug" else values)

    def _trace_line(self, frame: FrameType, event: str, argument: Any) -> Any:
        if not self._is_watching:
            return None
        trace, code = self.trace, frame.f_code
        place = (code.co_filename, frame.f_lineno)
        if event == "line":
            trace.lines[place] += 1
            trace.functions[place] = code
        elif event == "exception" and not issubclass(argument[0], _ENDS_OF_ITERATION):
            _, error, entry = argument
            trace.exceptions[place] += 1
            trace.may_catch |= bool(code.co_exceptiontable)
            if self.fault is not None and error is not self._last_error:
                if _is_bug(error, entry):
                    trace.bugs.append(_bug(error, place))
                elif (handler := _misusing_handler(error, entry)) is not None:
                    trace.bugs.append(_bug(error, handler)._replace(is_certain=True))
            self._last_error = error
        return self._tracer


def _is_bug(error: BaseException, entry: TracebackType | None) -> bool:
    """Whether an exception is a programming error for which neither a mock nor a fake is to blame."""
    if type(error) not in _BUGS or entry is None or entry.tb_frame.f_code.co_code[entry.tb_lasti] == _RAISE:
        return False
    if any(is_of_user(frame) for frame, _ in traceback.walk_tb(entry.tb_next)):
        return False
    text = str(error)
    is_mocked = re.search(r"Mock|SimpleNamespace|<lambda>|<locals>|catching classes|isinstance\(", text)
    # What a library raises inside may be due to the test's settings or data.
    return not is_mocked and (entry.tb_next is None or type(error) is TypeError)


def _misusing_handler(error: BaseException, entry: TracebackType) -> Place | None:
    """Return the line of a handler whose call the application rejects, as with `raise ValueError`.

    A helper that is given the failure raises on the handler's behalf, and does not count.
    """
    handled = error.__context__
    if type(error) not in {ValueError, *_BUGS} or handled is None or handled.__traceback__ is None:
        return None
    if error.__suppress_context__ or entry.tb_frame.f_code.co_code[entry.tb_lasti] != _RAISE:
        return None
    handler = handled.__traceback__.tb_frame
    if handler is entry.tb_frame or handler not in frames_of(entry.tb_frame):
        return None
    call = call_at(handler.f_code.co_filename, handler.f_code, handler.f_lasti)
    given = [handler.f_locals.get(steps[0]) for steps in call.passed if steps]
    response = vars(handled).get("response", handled)
    if not call.is_discarded or any(one is handled or one is response for one in given):
        return None
    return None if str(handled) in str(error) else (handler.f_code.co_filename, handler.f_lineno)


def _bug(error: BaseException, place: Place) -> Bug:
    owner = getattr(error, "obj", None)
    is_certain = (
        isinstance(error, NameError)
        or (isinstance(error, TypeError) and _WRONG_CALL.search(str(error)) is not None)
        or type(owner) is type(sys)
    )
    return Bug(type(error).__name__, str(error), place, error.__context__ is not None, is_certain)
