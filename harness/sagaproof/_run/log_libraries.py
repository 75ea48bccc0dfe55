"""Read the records of `logging`, loguru and structlog in one form."""

import logging
import sys
from collections.abc import Callable, Mapping
from types import ModuleType
from typing import Any, Final, NamedTuple

from sagaproof._intercept.function_calls import calling_frame
from sagaproof._sandbox.call_sites import frames_of, is_foreign
from sagaproof._sandbox.patching import Patches, require

_STANDARD_FIELDS: Final = frozenset({*vars(logging.makeLogRecord({})), "message", "asctime"})
_LEVEL_OF_METHOD: Final = {
    **dict.fromkeys(("warn", "warning"), logging.WARNING),
    **dict.fromkeys(("err", "error", "exception", "failure"), logging.ERROR),
    **dict.fromkeys(("critical", "fatal"), logging.CRITICAL),
}


class Entry(NamedTuple):
    """A record at level WARNING or above. `path` is the file that has logged it."""

    level: int
    level_name: str
    message: str
    fields: Mapping[str, object]
    errors: list[BaseException]
    path: str
    logger: str = ""


type Emit = Callable[[Entry | None, Callable[[], Any]], Any]
"""Takes a record, or None for one of a lower level, and the call that passes it on to the user's handlers."""


def watch_logging(patches: Patches, emit: Emit) -> None:
    """Pass the records of the standard library to `emit`."""

    def handle(original: Callable[..., Any], logger: logging.Logger, record: logging.LogRecord) -> Any:
        is_kept = (record.levelno or 0) >= logging.WARNING
        return emit(_of_logging(record) if is_kept else None, lambda: original(logger, record))

    patches.wrap(logging.Logger, "handle", handle)


def _of_logging(record: logging.LogRecord) -> Entry:
    try:
        message = record.getMessage()
    except Exception:  # noqa: BLE001  # `logging` reports a bad format itself, and does not raise
        message = record.msg if isinstance(record.msg, str) else ""
    fields = {name: value for name, value in vars(record).items() if name not in _STANDARD_FIELDS}
    values = [*(record.exc_info or ()), record.msg, *(record.args if isinstance(record.args, tuple) else ())]
    path = str(record.pathname)
    return Entry(record.levelno, record.levelname, message, fields, _exceptions(values), path, record.name)


def _watch_loguru(library: ModuleType, patches: Patches, emit: Emit) -> None:
    def handle(original: Callable[..., Any], handler: object, record: Any, /, *args: Any) -> Any:
        level, entry = record["level"], None
        if level.no >= logging.WARNING:
            errors = _exceptions([*(record["exception"] or ()), *record["extra"].values()])
            entry = Entry(
                level.no, level.name, record["message"], record["extra"], errors, record["file"].path
            )
        return emit(entry, lambda: original(handler, record, *args))

    patches.wrap(require(require(library, "_handler"), "Handler"), "emit", handle)


def _watch_structlog(library: ModuleType, patches: Patches, emit: Emit) -> None:
    def handle(
        original: Callable[..., Any], logger: Any, /, method_name: str, event: object = None, **given: Any
    ) -> Any:
        level, entry = _LEVEL_OF_METHOD.get(method_name), None
        if level is not None:
            fields = {**library.contextvars.get_contextvars(), **library.get_context(logger), **given}
            exc_info = fields.pop("exc_info", method_name == "exception")
            carried = (
                exc_info
                if isinstance(exc_info, tuple)
                else [sys.exception() if exc_info is True else exc_info]
            )
            errors = _exceptions([*carried, event, *fields.values()])
            entry = Entry(
                level, logging.getLevelName(level), str(event), fields, errors, _caller_of_structlog()
            )
        return emit(entry, lambda: original(logger, method_name, event, **given))

    patches.wrap(require(library, "BoundLoggerBase"), "_proxy_to_logger", handle)


def _caller_of_structlog() -> str:
    """Return the file of the caller. An async method logs in a thread, which shows only structlog's."""
    frames = list(frames_of(calling_frame()))
    for frame in frames:
        module = str(frame.f_globals.get("__name__"))
        if module.startswith(("concurrent.", "threading", "sagaproof._sandbox.thread_pools")):
            break
        if not module.startswith(("structlog", "sagaproof._")):
            return frame.f_code.co_filename
    return next((one.f_code.co_filename for one in frames if is_foreign(one.f_code.co_filename)), "")


LIBRARIES: Final = {"loguru": _watch_loguru, "structlog": _watch_structlog}
"""For each library beside `logging`, the function that passes its records to an `Emit`."""


def _exceptions(values: list[object]) -> list[BaseException]:
    return list({id(one): one for one in values if isinstance(one, BaseException)}.values())
