"""Keep a Ctrl-C from being lost in code that catches `BaseException`, and treat SIGTERM like one."""

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Final

from sagaproof._sandbox import real_time

_SAME_REQUEST_S: Final = 2.0


class CtrlC:
    """Remembers that a signal has raised `KeyboardInterrupt`, and calls `on_interrupt` at that moment.

    The code still gets the exception, so that it can clean up. Nothing is remembered if the signal is ignored
    or its handler does not raise, or if the code raises a `KeyboardInterrupt` by itself.
    """

    def __init__(self, on_interrupt: Callable[[], None] = lambda: None) -> None:
        self._on_interrupt = on_interrupt
        self._is_pending = self._is_suspended = False

    @contextmanager
    def kept(self) -> Iterator[None]:
        """End with `KeyboardInterrupt` after a Ctrl-C inside, whatever the code has made of it."""
        is_main = threading.current_thread() is threading.main_thread()
        numbers = (signal.SIGINT, signal.SIGTERM) if is_main else ()
        previous = {int(one): handler for one in numbers if callable(handler := signal.getsignal(one))}

        def handle(number: int, frame: FrameType | None) -> None:
            try:
                previous[number](number, frame)
            except KeyboardInterrupt:
                if not self._is_suspended:
                    self._is_pending = True
                    self._on_interrupt()
                raise

        self._is_pending = False
        for number in previous:
            signal.signal(number, handle)
        try:
            yield
        except KeyboardInterrupt, GeneratorExit:
            self._is_pending = False
            raise
        finally:
            for number, handler in previous.items():
                if signal.getsignal(number) is handle:
                    signal.signal(number, handler)
            if self._is_pending:
                raise KeyboardInterrupt from None

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Enclose code that handles Ctrl-C itself. One that was lost earlier is raised again first."""
        if self._is_pending:
            raise KeyboardInterrupt
        self._is_suspended = True
        try:
            yield
        finally:
            self._is_suspended = False


@contextmanager
def sigterm_as_ctrl_c(at_end: Callable[[Callable[[], None]], object]) -> Iterator[None]:
    """Make SIGTERM raise `KeyboardInterrupt` once, unless other code handles it or this is a fork.

    `timeout` sends it twice. So the handler then stays until `at_end`, and only a later one ends the process.
    """
    process, times = os.getpid(), list[float]()

    def handle(number: int, _frame: FrameType | None) -> None:
        times.append(real_time.monotonic())
        if os.getpid() != process or times[-1] - times[0] > _SAME_REQUEST_S:
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)
        elif len(times) == 1:
            raise KeyboardInterrupt

    def restore() -> None:
        if signal.getsignal(signal.SIGTERM) is handle:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)

    is_main = threading.current_thread() is threading.main_thread()
    if is_main and signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:
        signal.signal(signal.SIGTERM, handle)
    try:
        yield
    finally:
        if times:
            at_end(restore)
        else:
            restore()
