"""Tell an exception that a bug in sagaproof has raised from one that is meant for the code under test."""

import dis
import sys
from types import TracebackType
from typing import Final

from sagaproof.errors import InternalError

_OWN_PACKAGES: Final = frozenset({"sagaproof", "sagaproof_fakes"})
_FORWARDING_LAYERS: Final = (
    "sagaproof._intercept.",
    "sagaproof._sandbox.",
    "sagaproof._drivers.",
)
"""These call the user's functions, mocks and drivers, whose exceptions must pass through."""

_SIGNS_OF_A_BUG: Final = (
    ArithmeticError,
    AssertionError,
    AttributeError,
    LookupError,
    NameError,
    RuntimeError,
    StopIteration,
    TypeError,
    ValueError,
)
_RUNS_OTHER_CODE: Final = ("CALL", "SEND", "YIELD", "RESUME", "THROW", "WITH", "ITER")
"""Parts of the names of the instructions that run a function, a coroutine or an iterator."""


def is_own(module: str) -> bool:
    """Return whether a module is part of sagaproof or of its bundled fakes."""
    return module.partition(".")[0] in _OWN_PACKAGES


def is_own_bug(error: Exception) -> bool:
    """Return whether sagaproof's own code has failed, in contrast to raising on purpose or passing it on."""
    entry = _origin(error)
    if entry is None or not isinstance(error, _SIGNS_OF_A_BUG):
        return False
    if isinstance(error, RecursionError):  # the user's recursion may reach the limit in any frame
        return False
    instruction = dis.opname[entry.tb_frame.f_code.co_code[entry.tb_lasti]]
    if "RAISE" in instruction:
        return type(error) is AssertionError
    if not _module_of(entry).startswith(_FORWARDING_LAYERS):
        return True
    # A function in C leaves no frame. The TypeError of `cursor.execute(7)` seems to come from our call of it.
    return entry.tb_next is None and not any(part in instruction for part in _RUNS_OTHER_CODE)


def is_from_own_code(error: Exception) -> bool:
    """Return whether only sagaproof and the standard library ran since an exception's outermost frame."""
    return all(is_own(module) or _is_standard(module) for module in map(_module_of, _entries(error)))


def internal_error(error: Exception) -> InternalError:
    """Return the harness error for a bug of ours."""
    entry = _origin(error)
    internal = InternalError(
        f"sagaproof raised {type(error).__name__}: {error}",
        where="" if entry is None else f"{_module_of(entry)}:{entry.tb_lineno}",
        advice="This is a bug in sagaproof, and not in your code. Please report it, with the plan.",
    )
    internal.__cause__ = error
    return internal


def _origin(error: Exception) -> TracebackType | None:
    """Return the innermost entry of a traceback outside the standard library, if it is ours."""
    outside = [entry for entry in _entries(error) if not _is_standard(_module_of(entry))]
    return outside[-1] if outside and is_own(_module_of(outside[-1])) else None


def _entries(error: Exception) -> list[TracebackType]:
    entries, entry = [], error.__traceback__
    while entry is not None:
        entries.append(entry)
        entry = entry.tb_next
    return entries


def _module_of(entry: TracebackType) -> str:
    return str(entry.tb_frame.f_globals.get("__name__"))


def _is_standard(module: str) -> bool:
    """Return whether a module works for its caller. A mock works for the user, as its `side_effect` does."""
    return module.partition(".")[0] in sys.stdlib_module_names and module != "unittest.mock"
