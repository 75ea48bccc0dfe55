"""Record the errors and warnings of the user's code or about its exceptions, and what it prints."""

import logging
import re
import sys
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from contextvars import ContextVar
from typing import Any, Final, Self

from sagaproof._drivers.reported_outcome import error_links
from sagaproof._intercept.function_calls import calling_frame
from sagaproof._intercept.mocks.source_calls import call_at
from sagaproof._intercept.world_handle import WorldHandle, escalate_by_log
from sagaproof._model.event import PRINTED, Logged
from sagaproof._run.log_libraries import LIBRARIES, Entry, watch_logging
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.call_sites import caller_site, frames_of, is_foreign, is_of_user, with_slashes
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.patching import ImportWatcher, Patches

_LOG_DESK: Final = "/sagaproof/saga/_cases/"
_FRONT_ENDS: Final = ("/structlog/", "/loguru/", _LOG_DESK)
"""Code that logs on behalf of its caller."""

_RECORDS_MAX: Final = 1000
_TEXT_MAX: Final = 10_000
_SHORT_WORD: Final = re.compile(r"(?<![\w:.-])\w{1,3}(?![\w:-])")

_is_emitting: ContextVar[bool] = ContextVar("sagaproof_emitting", default=False)


class ErrorLog:
    """The records of the current run: `records` are errors, and `remarks` are warnings and printed text.

    It records only while it is entered. `alias` replaces the ids that vary between runs with their names in
    the history. Unless it `keeps_errors`, it only looks for the cases of the runtime's `LogDesk`.
    """

    def __init__(self, world: WorldHandle, alias: Callable[[str], str]) -> None:
        self._alias = alias
        self.keeps_errors = True
        self.records: list[Logged] = []
        self.remarks: list[Logged] = []
        self._world = world
        self._stack: ExitStack | None = None

    def __enter__(self) -> Self:
        self._stack, patches = ExitStack(), Patches()
        self._stack.callback(patches.restore)
        watch_logging(patches, self._emit)
        self._stack.enter_context(
            ImportWatcher(
                list(LIBRARIES), lambda module: LIBRARIES[module.__name__](module, patches, self._emit)
            )
        )
        return self

    def __exit__(self, *exc_info: object) -> None:
        if self._stack is not None:
            self._stack.close()
        self._stack = None

    def take(self) -> tuple[tuple[Logged, ...], tuple[Logged, ...]]:
        """Return the records and the remarks so far, and forget them."""
        taken = tuple(self.records), tuple(self.remarks)
        self.records, self.remarks = [], []
        return taken

    def _emit(self, entry: Entry | None, pass_on: Callable[[], Any]) -> Any:
        """Keep a record. A handler may print it, or hand it to another logger or library."""
        if entry is not None and not is_finalizing() and self._is_of_saga(entry):
            if entry.level >= logging.ERROR and _LOG_DESK in with_slashes(entry.path):
                # The runtime's default desk logs whole cases. Each is an escalation, as on any other desk.
                escalate_by_log(self._world, self._text(entry.message))
            elif self.keeps_errors:
                self._keep(entry)
        with _is_emitting.set(True):
            return pass_on()

    def _keep(self, entry: Entry) -> None:
        is_error = entry.level >= logging.ERROR
        kept = self.records if is_error else self.remarks
        texts = (entry.message, *(value for value in entry.fields.values() if isinstance(value, str)))
        errors = entry.errors if is_error else [*entry.errors, *_quoted_error(*texts)]
        logged = self._logged(entry.level_name, entry.message, entry.fields, errors)
        if _is_emitting.get() and kept and kept[-1][1:3] == logged[1:3]:
            # It is the previous record in another form. A formatter may have added or dropped something.
            first = kept[-1]
            text = logged.text if first.text in logged.text else first.text
            kept[-1] = first._replace(text=text, args={**first.args, **logged.args})
        elif logged not in kept[-1:] and len(kept) < _RECORDS_MAX:  # loguru emits it for each handler
            kept.append(logged)

    def printed(self, text: str) -> None:
        """Keep what the saga writes to standard output or error, other than through a log handler."""
        if not self.keeps_errors or self._stack is None or _is_emitting.get() or is_finalizing():
            return
        if not text.strip() or not self._is_alive() or len(self.remarks) >= _RECORDS_MAX:
            return
        logged = self._logged(PRINTED, text[:_TEXT_MAX], {}, _quoted_error(text))
        self.remarks.append(logged._replace(args={"by": _printing_function()}))

    def _logged(self, level: str, text: str, fields: Any, errors: list[BaseException]) -> Logged:
        state = self._world.state
        return Logged(
            state.clock.elapsed,
            len(state.log),
            level,
            self._text(text),
            {name: self._plain(value) for name, value in fields.items()},
            tuple(
                link._replace(text=self._text(link.text)) for error in errors for link in error_links(error)
            ),
            caller_site(),
        )

    def _text(self, text: str) -> str:
        return self._alias(_SHORT_WORD.sub(lambda word: self._alias(word[0]), text))

    def _plain(self, value: object, depth: int = 4) -> object:
        """Copy an extra field as text, or as a dict or list of texts."""
        if depth and isinstance(value, dict):
            return {str(name): self._plain(inner, depth - 1) for name, inner in value.items()}
        if depth and isinstance(value, list | tuple):
            return [self._plain(inner, depth - 1) for inner in value]
        try:
            return self._text(str(value))
        except Exception:  # noqa: BLE001  # the object is the user's
            return type(value).__name__

    def _is_of_saga(self, entry: Entry) -> bool:
        """Return whether a record of this run speaks for the saga."""
        return self._is_alive() and (
            not is_foreign(entry.path)
            or any(name in with_slashes(entry.path) for name in _FRONT_ENDS)
            or _reports_user_error(entry)
        )

    def _is_alive(self) -> bool:
        """A crashed process logs nothing."""
        return run_of_thread() is not None and not self._world.gate.actor.process.dead


def _reports_user_error(entry: Entry) -> bool:
    """Return whether a library logs an exception that it has caught from the user's code, as Celery does."""
    if entry.logger == "asyncio":
        return False  # it logs a task's exception when the task is collected, which may be in any later run
    if any(map(_came_from_user, entry.errors)):
        return True
    # The record may have only the text of the exception, if it is logged by the module that caught it.
    handled = sys.exception()
    if handled is None or handled.__traceback__ is None:
        return False
    return handled.__traceback__.tb_frame.f_code.co_filename == entry.path and _came_from_user(handled)


def _came_from_user(error: BaseException) -> bool:
    """Return whether an exception has passed through the user's code. One that a client retries has not."""
    return any(is_of_user(frame) for frame, _ in traceback.walk_tb(error.__traceback__))


def _quoted_error(*texts: str) -> list[BaseException]:
    """Return the exception that is being handled, if a message has its text or its class."""
    handled = sys.exception()
    if handled is None:
        return []
    link = error_links(handled)[0]
    first_line = next(iter(link.text.splitlines()), "")
    return (
        [handled] if any(link.type in text or (first_line and first_line in text) for text in texts) else []
    )


def _printing_function() -> str:
    """Return the target of `observed` for the function with which the user's code prints, if it has one."""
    frame = next(filter(is_of_user, frames_of(calling_frame())), None)
    steps = () if frame is None else call_at(frame.f_code.co_filename, frame.f_code, frame.f_lasti).steps
    if frame is None or not steps or not all(step.isidentifier() for step in steps):
        return ""
    if steps[0] in frame.f_globals:
        return ".".join((str(frame.f_globals.get("__name__")), *steps))
    return "builtins.print" if steps == ("print",) else ""
