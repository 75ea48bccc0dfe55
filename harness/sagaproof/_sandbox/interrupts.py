"""The exceptions that stop the code under test, and ways to raise them in code that resists."""

import _thread
import ctypes
import signal
import sys
from functools import partial
from types import FrameType
from typing import Any, Final

from sagaproof._sandbox.call_sites import frames_of, is_of_user


class SagaStopped(BaseException):
    """Stops a saga that does not terminate. `why` says which limit it exceeded."""

    def __init__(self, why: str) -> None:
        self.why = why
        super().__init__(why)


class ProcessDied(SagaStopped):
    """Raised at a simulated crash, and again for everything that the dead process tries."""

    def __init__(self) -> None:
        super().__init__("the process crashed here; code that runs after this is not part of the run")


def stop_because(why: str) -> type[SagaStopped]:
    """Return an exception class with this reason. Only a class can be raised in another thread."""

    class Stopped(SagaStopped):
        def __init__(self) -> None:
            super().__init__(why)

    return Stopped


def raise_in(thread: int, error: type[BaseException]) -> None:
    """Raise an exception in a thread as soon as it runs Python code."""
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(error))


class _Resend:
    """Sends the alarm when it is collected. This runs in C, so the signal arrives after the collection."""

    if hasattr(signal, "SIGALRM"):  # without it, stops come from a thread and are never insistent
        __del__ = staticmethod(partial(_thread.interrupt_main, signal.SIGALRM))


class InsistentStop(SagaStopped):
    """A stop that triggers the alarm again when it is swallowed."""

    def __init__(self, why: str) -> None:
        super().__init__(why)
        self.resend = _Resend()


class Insistence:
    """Raises a stop again inside the user's `except` or `finally` block that handles it.

    Raised in the `try` block it would be swallowed again, but raised in the handler it escapes. So the user's
    frames are traced, and their next line raises, which also ends the tracing. If an outer loop swallows that
    one too, `InsistentStop` repeats the process.
    """

    def __init__(self) -> None:
        self._before: Any = None
        self._why: Final[list[str]] = []

    def arm(self, frame: FrameType, base: FrameType, why: str) -> InsistentStop:
        """Trace the user's frames above `base`, and return the stop to raise now."""
        if not self._why:
            self._before = sys.gettrace()
        self._why.append(why)
        for inner in frames_of(frame, base):
            if is_of_user(inner):
                inner.f_trace = self._trace
        sys.settrace(self._trace)
        return InsistentStop(why)

    def disarm(self) -> None:
        """Restore the previous trace function."""
        if self._why:
            self._why.clear()
            sys.settrace(self._before)

    def _trace(self, frame: FrameType, event: str, _: object) -> Any:
        if event == "line" and self._why and is_of_user(frame):
            raise InsistentStop(self._why[-1])
        return self._trace if is_of_user(frame) else None
