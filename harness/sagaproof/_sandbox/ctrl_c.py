"""Keep a Ctrl-C from being lost in code that catches `BaseException`."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType


class CtrlC:
    """Remembers that SIGINT has raised `KeyboardInterrupt`, and calls `on_interrupt` at that moment.

    The code still gets the exception, so that it can clean up. Nothing is remembered if the signal is ignored
    or its handler does not raise, or if the code raises a `KeyboardInterrupt` by itself.
    """

    def __init__(self, on_interrupt: Callable[[], None] = lambda: None) -> None:
        self._on_interrupt = on_interrupt
        self._is_pending = self._is_suspended = False

    @contextmanager
    def kept(self) -> Iterator[None]:
        """End with `KeyboardInterrupt` after a Ctrl-C inside, whatever the code has made of it."""
        previous = signal.getsignal(signal.SIGINT)
        if not callable(previous) or threading.current_thread() is not threading.main_thread():
            yield
            return

        def handle(number: int, frame: FrameType | None) -> None:
            try:
                previous(number, frame)
            except KeyboardInterrupt:
                if not self._is_suspended:
                    self._is_pending = True
                    self._on_interrupt()
                raise

        self._is_pending = False
        signal.signal(signal.SIGINT, handle)
        try:
            yield
        except KeyboardInterrupt, GeneratorExit:
            self._is_pending = False
            raise
        finally:
            if signal.getsignal(signal.SIGINT) is handle:
                signal.signal(signal.SIGINT, previous)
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
