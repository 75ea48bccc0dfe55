"""Choose among exception classes by their names, and assume an exception where nothing shows one."""

import sys
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import takewhile
from typing import Final

from sagaproof._intercept.direct import ToolError, connection_error
from sagaproof._intercept.failures.construction import construct
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import LIBRARIES, Library, library_of
from sagaproof._intercept.failures.source import error_classes, imports_of
from sagaproof._intercept.mocks.origins import is_installed
from sagaproof._wire.messages import Failure, header
from sagaproof._words import meaning_of_error

_OF_FAILURE: Final = {
    Failure.REFUSED: ("refused", "connection", "temporary", "general", "outage"),
    Failure.TIMEOUT: ("timeout", "connection", "temporary", "general", "outage"),
    Failure.RESET: ("connection", "temporary", "general", "outage"),
}
_OF_STATUS: Final = {401: "auth", 403: "auth", 404: "not found", 409: "conflict"}


def assumed_error(modules: tuple[str, ...], failed: FailedCall) -> Exception:
    """Return the exception that is assumed for a client whose code is in `modules`."""
    library = imported_library(modules)
    # Most SDKs have a class for error statuses, and let the other errors of their transport through.
    if library is None or failed.failure is None:
        for error in fitting_errors(_errors_of_sdk(modules), failed, library):
            return error
    return _default(failed) if library is None else library.error(failed)


def fitting_errors(
    kinds: Iterable[type[Exception]], failed: FailedCall, transport: Library | None
) -> list[Exception]:
    """Return an instance of each class that fits a failure best. No programming error fits one."""
    kinds = [kind for kind in dict.fromkeys(kinds) if _is_specific(kind)]
    own = [kind for kind in kinds if library_of(kind.__module__) is None]
    for meaning in _fitting_meanings(failed):
        if fitting := [kind for kind in own if _meaning(kind) == meaning]:
            fitting.sort(key=lambda kind: (kind.__module__ == "builtins", len(kind.__mro__)))
            return [construct(kind, failed, transport) for kind in fitting]
    # The table knows better when a library raises which of its classes.
    libraries = dict.fromkeys(library_of(kind.__module__) for kind in kinds)
    return [library.error(failed) for library in libraries if library is not None]


def likely_classes(kinds: Iterable[type[Exception]], failed: FailedCall) -> list[type[Exception]]:
    """Return the classes that fit a failure. Beside `TimedOut`, a general one does not fit a timeout."""
    fitting = [kind for kind in kinds if error_of_class(kind, failed) is not None]
    if failed.failure is None:
        return fitting
    return [kind for kind in fitting if _meaning(kind) != "general" or library_of(kind.__module__)] or fitting


def error_of_class(kind: type[Exception], failed: FailedCall) -> Exception | None:
    """Return the exception of a class for a failure, or None if the class stands for other failures."""
    if (library := library_of(kind.__module__)) is not None:
        error = library.error(failed)
        return error if isinstance(error, kind) else None
    # The name of a handler's `OSError` does not say that it is only for connections.
    is_fitting = kind is OSError or _meaning(kind) in _fitting_meanings(failed)
    return construct(kind, failed) if is_fitting else None


@lru_cache(maxsize=1024)
def imported_library(modules: tuple[str, ...]) -> Library | None:
    """Return the first loaded library of the table that one of the modules imports."""
    found = {library_of(name) for module in modules for name in imports_of(module)} - {None}
    if not found:
        found = {library_of(name) for module in _siblings(modules) for name in imports_of(module)}
    loaded = (library for library in LIBRARIES if any(module in sys.modules for module in library.modules))
    return next((library for library in loaded if library in found), None)


def _siblings(modules: tuple[str, ...]) -> Iterator[str]:
    """Yield the modules of its own package that an installed SDK imports. One has its transport."""
    for module in filter(is_installed, modules):
        for name in imports_of(module):
            if _package(name) == _package(module):
                yield name if name in sys.modules else name.rpartition(".")[0]


def _errors_of_sdk(modules: tuple[str, ...]) -> Iterator[type[Exception]]:
    # A class of the project may have an installed base, such as a model, that makes no requests.
    for module in takewhile(is_installed, modules):
        members = getattr(sys.modules.get(module), "__dict__", {}).values()
        for kind in error_classes([member for member in members if issubclass(type(member), type)]):
            if _package(kind.__module__) == _package(module):
                yield kind


def _package(module: str) -> str:
    return module.partition(".")[0]


def _is_specific(kind: type[Exception]) -> bool:
    """Whether a class is neither `Exception` nor a programming error such as `KeyError`."""
    if kind.__module__ != "builtins":
        return issubclass(kind, Exception)
    return kind in {OSError, RuntimeError} or issubclass(kind, ConnectionError | TimeoutError)


def _meaning(kind: type[Exception]) -> str:
    return "connection" if kind is OSError else meaning_of_error(kind.__name__)


def _fitting_meanings(failed: FailedCall) -> tuple[str, ...]:
    """Return the meanings that are true of a failure, best first. A lost response is never a rejection."""
    if failed.failure is not None:
        return _OF_FAILURE[failed.failure]
    if failed.status == 429:
        return ("rate limit", "temporary", "status", "general")
    if 400 <= failed.status < 500:
        return (_OF_STATUS.get(failed.status, "rejection"), "status", "general", "rejection")
    return ("outage", "server status", "temporary", "status", "general")


def _default(failed: FailedCall) -> Exception:
    if failed.failure is not None:
        return connection_error(failed.failure, f"{failed.target.host}.{failed.target.path}")
    return ToolError(
        failed.status, failed.code, failed.message, header(failed.response.headers, "retry-after")
    )
