"""Remember a stack without keeping its frames alive, so that two stacks can be compared later.

A reference to a frame would keep its local variables, and with them the connections, files and locks that the
user's code expects to be released on return. Frames allow no weak references, and their addresses are reused
at once. So a frame carries its own record, in `f_trace`, which Python ignores unless a tracer is set.
"""

import sys
from collections.abc import Iterator
from types import FrameType

from greenlet import getcurrent


class Activation:
    """One execution of a function. It is the same object in every stack that includes this execution."""

    __slots__ = ("caller", "file", "module")

    def __init__(self, frame: FrameType) -> None:
        names = frame.f_globals
        self.module: str = names.get("__name__") or ""
        self.file: str = names.get("__file__") or frame.f_code.co_filename
        self.caller: Activation | None = None

    def __call__(self, *_event: object) -> None:
        """Ignore a trace event, in case a tracer is set while the frame is running."""

    def outwards(self) -> Iterator[Activation]:
        """Yield this activation and its callers."""
        activation: Activation | None = self
        while activation is not None:
            yield activation
            activation = activation.caller


class Activations:
    """Captures the stacks of one run."""

    def __init__(self) -> None:
        # A debugger or a coverage tool owns `f_trace`, so under one there is no choice but to keep frames.
        self._traced: dict[FrameType, Activation] = {}

    def capture(self, above: int) -> Activation:
        """Return the current stack, without the caller and the `above` frames beyond it."""
        frame: FrameType | None = sys._getframe(2 + above)  # noqa: SLF001  # documented
        is_traced, stack = sys.gettrace() is not None, getcurrent()
        innermost = callee = None
        while frame is not None:
            known = frame.f_trace
            if type(known) is not Activation:
                known = self._traced.get(frame) if self._traced else None
            activation = known or Activation(frame)
            if callee is None:
                innermost = activation
            else:
                callee.caller = activation
            if activation is known:  # and so are its callers
                break
            if is_traced:
                self._traced[frame] = activation
            else:
                frame.f_trace = activation
            callee, frame = activation, frame.f_back
            if frame is None and stack.parent is not None:  # a greenlet's stack continues in its parent
                stack = stack.parent
                frame = stack.gr_frame
        assert innermost is not None
        return innermost

    def release(self) -> None:
        """Drop the frames that had to be kept."""
        self._traced.clear()
