"""Find the bug that keeps a compensation from making its call, such as a `KeyError` while it reads an id.

A saga that catches this error and escalates leaves the same history as one that prefers to escalate. To tell
them apart, the run is repeated with a trace function that sees the exceptions.
"""

import dis
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType, TracebackType
from typing import Any, Final

from sagaproof._model.claim import Claim
from sagaproof._model.event import GaveUp, Responded
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._sandbox.call_sites import is_of_user, place
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._world.world import World

_RAISE: Final = dis.opmap["RAISE_VARARGS"]
_BUGS: Final = (ArithmeticError, AttributeError, LookupError, NameError, TypeError, ValueError)
"""The exceptions that the interpreter raises for an expression that it cannot evaluate."""

_NO_ERRORS: Final = (StopIteration, StopAsyncIteration, GeneratorExit)


def rollback_error(history: History, world: World, run: Callable[[Script, Plan], History]) -> str:
    """Return the `History.rollback_error` of a run."""
    if not _escalates_instead_of_compensating(history):
        return ""
    failures = (at for at, event in enumerate(history.events) if _is_failure(event))
    failed_at = next(failures, len(history.events))
    escalated_at = history.calls[history.cases[-1].call].started
    tracer = _Tracer(lambda: failed_at < len(world.log) <= escalated_at)
    with tracer.tracing():
        run(history.script, history.plan)
    if history.plan and tracer.first in tracer.errors:
        # It may be how the step fails, as in `response.json()["id"]`. Then its line runs without a fault too.
        fault_free = _Tracer(lambda: False)
        with fault_free.tracing():
            run(history.script, EMPTY)
        if tracer.errors[tracer.first] in fault_free.places:
            del tracer.errors[tracer.first]
    for error, where in tracer.errors.items():
        return f"{type(error).__name__} ({error}) at {where}"
    return ""


def _is_failure(event: object) -> bool:
    return isinstance(event, GaveUp) or (isinstance(event, Responded) and not event.ok)


def _escalates_instead_of_compensating(history: History) -> bool:
    """Return whether a step stays after the plainest of failures: one rejection, or an agent's giving up."""
    if len(history.plan) > 1 or any(FAULTS[one.fault].family != "rejection" for one in history.plan):
        return False
    if history.claim in {None, Claim.COMPLETED} or history.is_interleaved or not history.cases:
        return False
    classes = {effect.cls for effect in history.residue if effect.call not in history.undos_of}
    return EffectClass.COMPENSABLE in classes and EffectClass.IRREVERSIBLE not in classes


class _Tracer:
    """Collects the exceptions of the user's code that it neither raises on purpose nor expects."""

    def __init__(self, is_in_rollback: Callable[[], bool]) -> None:
        self.errors: dict[BaseException, str] = {}
        """Each such exception, with its place."""
        self.first: BaseException | None = None
        """The first exception of any kind after the failure."""
        self.places: set[str] = set()
        """The lines that ran."""
        self._is_active = True
        self._is_in_rollback = is_in_rollback

    @contextmanager
    def tracing(self) -> Iterator[None]:
        own_trace, thread_trace = sys.gettrace(), threading.gettrace()
        threading.settrace(self._trace)
        sys.settrace(self._trace)
        try:
            yield
        finally:
            self._is_active = False  # a thread may outlive the run
            sys.settrace(own_trace)
            threading.settrace(thread_trace)

    def _trace(self, frame: FrameType, event: str, argument: Any) -> Any:
        if not self._is_active or not is_of_user(frame) or is_finalizing():
            return None
        if event == "line":
            self.places.add(place(frame))
        elif event == "exception" and argument[0] not in _NO_ERRORS and self._is_in_rollback():
            self._note(frame, argument[1], argument[2])
        return self._trace

    def _note(self, frame: FrameType, error: BaseException, traceback: TracebackType) -> None:
        if self.first is None:
            self.first = error
        if not isinstance(error, _BUGS) or type(error).__module__ != "builtins":
            return
        names = {cls.__name__ for cls in type(error).__mro__ if issubclass(cls, _BUGS)}
        if not names.isdisjoint(frame.f_code.co_names):
            self.errors.pop(error, None)  # the function expects it, as in `except KeyError:`
        elif traceback.tb_next is None and frame.f_code.co_code[frame.f_lasti] != _RAISE:
            self.errors[error] = place(frame)
