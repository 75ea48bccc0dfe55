"""Suppress what the saga prints and logs, which a campaign would repeat for every run."""

import io
import logging
import sys
from collections.abc import Callable
from typing import Any, TextIO, cast


class _Sink(io.TextIOBase):
    """Discards text, after `on_text` has seen it."""

    on_text: Callable[[str], None] | None = None

    def write(self, text: str | bytes, /) -> int:
        if self.on_text is not None:  # click writes bytes to a stream that takes them
            self.on_text(text if isinstance(text, str) else bytes(text).decode(errors="replace"))
        return len(text)

    def writable(self) -> bool:
        return True


class _Tee:
    """Shows what is written to a stream to `on_text`."""

    def __init__(self, stream: TextIO, on_text: Callable[[str], None]) -> None:
        self._stream, self._on_text = stream, on_text

    def write(self, text: str, /) -> int:
        if isinstance(text, str):  # click tries bytes, to tell a binary stream
            self._on_text(text)
        return self._stream.write(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


class Quiet:
    """Discards standard output and error between `begin` and `end`, unless `show_output` is set.

    Log records still reach the user's handlers. pytest's handlers and `logging.lastResort` are disabled.
    `on_text` sees the output in either case.
    """

    def __init__(self) -> None:
        self.show_output = False
        self.on_text: Callable[[str], None] | None = None
        self._sink: Any = _Sink()
        self._is_discarding = False
        self._streams: tuple[TextIO, TextIO] | None = None
        self._handlers: list[logging.Handler] = []
        self._placeholder = logging.NullHandler()
        self._last_resort: logging.Handler | None = None
        self._rich: tuple[Any, Any] | None = None
        """The class `RichHandler` and its own `emit`, while that is replaced."""

    def begin(self) -> None:
        """Start suppressing."""
        self._is_discarding = not self.show_output
        if self.show_output:
            if self.on_text is not None:
                self._streams = (sys.stdout, sys.stderr)
                sys.stdout, sys.stderr = (cast("TextIO", _Tee(one, self.on_text)) for one in self._streams)
            return
        self._streams = (sys.stdout, sys.stderr)
        self._sink.on_text = self.on_text
        sys.stdout = sys.stderr = self._sink
        root = logging.getLogger()
        self._handlers = [h for h in root.handlers if type(h).__module__ == "_pytest.logging"]
        for handler in self._handlers:
            root.removeHandler(handler)
        if self._handlers:
            # Without a handler, a `basicConfig()` in the saga would configure logging for all later tests.
            root.addHandler(self._placeholder)
        self._last_resort, logging.lastResort = logging.lastResort, None
        self._skip_rich_rendering()

    def _skip_rich_rendering(self) -> None:
        """Do not render records for the sink. A rich traceback, as MCP servers log it, can take a second."""
        handler_class = getattr(sys.modules.get("rich.logging"), "RichHandler", None)
        if handler_class is None:
            return
        emit = handler_class.emit

        def emit_unless_discarded(handler: Any, record: logging.LogRecord) -> None:
            if handler.console.record or handler.console.file is not self._sink:
                emit(handler, record)

        self._rich = (handler_class, emit)
        handler_class.emit = emit_unless_discarded

    def end(self) -> None:
        """Stop suppressing. A second call does nothing."""
        if self._streams is None:
            return
        sys.stdout, sys.stderr = self._streams
        self._streams = None
        if not self._is_discarding:
            return
        root = logging.getLogger()
        root.removeHandler(self._placeholder)
        for handler in self._handlers:
            root.addHandler(handler)
        logging.lastResort = self._last_resort
        if self._rich is not None:
            handler_class, emit = self._rich
            handler_class.emit, self._rich = emit, None
