"""Choose the exception of a client that is not in the table.

Code that handles every error of its client must pass, so the choice starts from what the code catches.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Iterator
from functools import cached_property
from typing import Final

from sagaproof._intercept.direct import ToolError, connection_error
from sagaproof._intercept.failures.construction import STATUSES, construct
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import LIBRARIES, Library, library_of
from sagaproof._intercept.failures.source import Handled, imports_of
from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._wire.messages import Failure, header

_MEANINGS: Final = {
    "unrelated": r"Decode|Encode|Pars(e|ing)|Serializ|Config|Integrity|MultipleObjects|Cancel|Warning",
    "refused": r"Refused|ConnectError|ConnectTimeout|Unreachable",
    "timeout": r"Time[dD]?[oO]ut|Deadline",
    "connection": r"Connection|Network|Transport|Disconnect|Socket",
    "rate limit": r"RateLimit|Throttl|TooMany|Quota",
    "not found": r"NotFound|NotAccessible|DoesNotExist|NoSuch|404",
    "conflict": r"Conflict|Exists|Duplicate",
    "auth": r"Auth(?!or[A-Z])|Unauth|Forbidden|Permission|Denied|Credential",
    "rejection": r"Invalid|Validation|BadRequest|Unprocessable|Declin|Reject|Insufficient|Card|Permanent",
    "server status": r"5(\d\d|xx|XX)",
    "outage": r"Unavailable|Server|Internal|Gateway(Error)?$",
    "temporary": r"Transient|Temporar|Retry?able",
    "status": r"HTTP|Http|Status|Response",
}
"""Patterns of class names, by the kind of failure that they indicate. Any other name is `general`."""

_OF_FAILURE: Final = {
    Failure.REFUSED: ("refused", "connection", "temporary", "general", "outage"),
    Failure.TIMEOUT: ("timeout", "connection", "temporary", "general", "outage"),
    Failure.RESET: ("connection", "temporary", "general", "outage"),
}
_OF_STATUS: Final = {401: "auth", 403: "auth", 404: "not found", 409: "conflict"}


class Assumption:
    """The exceptions of a client whose code is in `modules`, at a call around which `handled` is caught."""

    def __init__(self, modules: tuple[str, ...], handled: Handled) -> None:
        self._modules = modules
        self._handled = handled

    def error(self, failed: FailedCall) -> Exception:
        """Return the exception for a failure."""
        default = _default(failed)
        if any(ToolError in kinds for kinds in self._handled):  # the code was written for the defaults
            return default
        wrapped = [library.error(failed) for library in self._libraries]
        related = [[kind for kind in kinds if self._is_related(kind)] for kinds in self._handled]
        for kinds in related:
            if (error := self._caught_by(kinds, wrapped, failed)) is not None:
                return error
        if wrapped:
            return wrapped[0]
        for kinds in map(list, self._handled):
            if (error := self._caught_by(kinds, [default], failed)) is not None:
                return error
        return default

    def _caught_by(
        self, kinds: list[type[Exception]], known: list[Exception], failed: FailedCall
    ) -> Exception | None:
        """Return an exception that one of `kinds` catches: a known one, else a new one whose name fits."""
        kinds = [kind for kind in kinds if _is_specific(kind)]
        for error in known:
            if isinstance(error, tuple(kinds)):
                return error
        if failed.failure is not None and self._libraries:
            kinds = [kind for kind in kinds if not _is_only_for_responses(kind)]
        for meaning in _fitting_meanings(failed):
            for kind in kinds:
                # The table knows better when a library raises which of its classes.
                if _meaning(kind) == meaning and library_of(kind.__module__) is None:
                    transport = next((library for library in self._libraries if library.response), None)
                    return construct(kind, failed, transport)
        # Without a sign of which library is wrapped, the clause is one.
        for kind in kinds:
            library = library_of(kind.__module__)
            if library is not None and isinstance(error := library.error(failed), kind):
                return error
        return None

    def _is_related(self, kind: type[Exception]) -> bool:
        """Whether a class comes from the client's own package, or from a library that it imports."""
        return _package(kind.__module__) in self._packages

    @cached_property
    def _imports(self) -> list[str]:
        return [name for module in self._modules for name in (module, *imports_of(module))]

    @cached_property
    def _packages(self) -> frozenset[str]:
        packages = {_package(name) for name in self._imports} - sys.stdlib_module_names
        packages.update(_package(module) for library in self._libraries for module in library.modules)
        return frozenset(packages)

    @cached_property
    def _libraries(self) -> list[Library]:
        """The loaded libraries of the table that the client imports."""
        found = {library_of(name) for name in self._imports} - {None}
        if not found:
            found = {library_of(name) for module in self._siblings() for name in imports_of(module)}
        return [
            library
            for library in LIBRARIES
            if library in found and any(module in sys.modules for module in library.modules)
        ]

    def _siblings(self) -> Iterator[str]:
        """Yield the modules of its own package that an installed SDK imports. One has its transport."""
        for module in self._modules:
            if is_foreign(getattr(sys.modules.get(module), "__file__", None) or ""):
                for name in imports_of(module):
                    if _package(name) == _package(module):
                        yield name if name in sys.modules else name.rpartition(".")[0]


def _package(module: str) -> str:
    return module.partition(".")[0]


def _is_specific(kind: type[Exception]) -> bool:
    """Whether a class is neither `Exception` nor a programming error such as `KeyError`."""
    if kind.__module__ != "builtins":
        return True
    return kind in {OSError, RuntimeError} or issubclass(kind, ConnectionError | TimeoutError)


def _is_only_for_responses(kind: type[Exception]) -> bool:
    """Whether an installed SDK's class needs a status, and so cannot stand for a failed connection."""
    if not is_foreign(getattr(sys.modules.get(kind.__module__), "__file__", None) or ""):
        return False  # the user's wrapper may well make a status up
    try:
        parameters = inspect.signature(kind).parameters.values()
    except ValueError:  # it has the constructor of a built-in class
        return False
    return any(one.name in STATUSES and one.default is one.empty for one in parameters)


def _meaning(kind: type[Exception]) -> str:
    if kind is OSError:
        return "connection"
    matches = (meaning for meaning, pattern in _MEANINGS.items() if re.search(pattern, kind.__name__))
    return next(matches, "general")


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
