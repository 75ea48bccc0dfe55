"""Record what is logged at level ERROR or above by the user's code, or about its exceptions."""

from __future__ import annotations

import logging
import re
import sys
import traceback
from collections.abc import Callable
from typing import Any, Final, Self

from sagaproof._drivers.reported_outcome import error_links
from sagaproof._intercept.world_handle import WorldHandle, escalate_by_log
from sagaproof._model.event import Logged
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.call_sites import caller_site, is_foreign, is_of_user, with_slashes
from sagaproof._sandbox.finalizers import is_finalizing
from sagaproof._sandbox.patching import Patches

_STANDARD_FIELDS: Final = frozenset({*vars(logging.makeLogRecord({})), "message", "asctime"})
_LOG_DESK: Final = "/sagaproof/saga/_cases/"
_FRONT_ENDS: Final = ("/structlog/", "/loguru/", _LOG_DESK)
"""Code that logs on behalf of its caller."""

_RECORDS_MAX: Final = 1000
_SHORT_WORD: Final = re.compile(r"(?<![\w:.-])\w{1,3}(?![\w:-])")


class ErrorLog:
    """The records of the current run. It records only while it is entered.

    `alias` replaces the ids that vary between runs with their names in the history. Unless it
    `keeps_errors`, it only looks for the cases of the runtime's `LogDesk`.
    """

    def __init__(self, world: WorldHandle, alias: Callable[[str], str]) -> None:
        self._alias = alias
        self.keeps_errors = True
        self.records: list[Logged] = []
        self._world = world
        self._patches = Patches()

    def __enter__(self) -> Self:
        self._patches.wrap(logging.Logger, "handle", self._handle)
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._patches.restore()

    def take(self) -> tuple[Logged, ...]:
        """Return the records so far, and forget them."""
        records, self.records = tuple(self.records), []
        return records

    def _handle(self, original: Callable[..., Any], logger: logging.Logger, record: logging.LogRecord) -> Any:
        is_error = (record.levelno or 0) >= logging.ERROR and not is_finalizing() and self._is_of_saga(record)
        if is_error and _LOG_DESK in with_slashes(str(record.pathname)):
            # The runtime's default desk logs whole cases. Each is an escalation, as on any other desk.
            escalate_by_log(self._world, self._text(_message(record)))
        elif is_error and self.keeps_errors:
            state = self._world.state
            extra = {name: value for name, value in vars(record).items() if name not in _STANDARD_FIELDS}
            logged = Logged(
                state.clock.elapsed,
                len(state.log),
                record.levelname,
                self._text(_message(record)),
                {name: self._plain(value) for name, value in extra.items()},
                tuple(
                    link._replace(text=self._text(link.text))
                    for error in _exceptions(record)
                    for link in error_links(error)
                ),
                caller_site(),
            )
            if logged not in self.records[-1:]:  # a handler may pass a record on to another logger
                self.records.append(logged)
        return original(logger, record)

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

    def _is_of_saga(self, record: logging.LogRecord) -> bool:
        """Return whether a record of this run speaks for the saga. A crashed process logs nothing."""
        path = str(record.pathname)
        return (
            run_of_thread() is not None
            and (
                not is_foreign(path)
                or any(name in with_slashes(path) for name in _FRONT_ENDS)
                or _reports_user_error(record)
            )
            and not self._world.gate.actor.process.dead
            and len(self.records) < _RECORDS_MAX
        )


def _reports_user_error(record: logging.LogRecord) -> bool:
    """Return whether a library logs an exception that it has caught from the user's code, as Celery does."""
    if record.name == "asyncio":
        return False  # it logs a task's exception when the task is collected, which may be in any later run
    if any(map(_came_from_user, _exceptions(record))):
        return True
    # The record may have only the text of the exception, if it is logged by the module that caught it.
    handled = sys.exception()
    if handled is None or handled.__traceback__ is None:
        return False
    return handled.__traceback__.tb_frame.f_code.co_filename == record.pathname and _came_from_user(handled)


def _came_from_user(error: BaseException) -> bool:
    """Return whether an exception has passed through the user's code. One that a client retries has not."""
    return any(is_of_user(frame) for frame, _ in traceback.walk_tb(error.__traceback__))


def _message(record: logging.LogRecord) -> str:
    try:
        return record.getMessage()
    except Exception:  # noqa: BLE001  # `logging` reports a bad format itself, and does not raise
        return record.msg if isinstance(record.msg, str) else ""


def _exceptions(record: logging.LogRecord) -> list[BaseException]:
    """Return the exceptions that a record carries as `exc_info`, as its message or as arguments."""
    values = [*(record.exc_info or ()), record.msg, *(record.args if isinstance(record.args, tuple) else ())]
    return list({id(one): one for one in values if isinstance(one, BaseException)}.values())
