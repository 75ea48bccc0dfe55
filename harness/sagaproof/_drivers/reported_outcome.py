"""Read the outcome that a saga reports, and the exceptions that reached its caller."""

from collections.abc import Callable, Iterator
from dataclasses import fields, is_dataclass
from dis import opmap
from enum import Enum
from types import TracebackType
from typing import Any, Final

from sagaproof._model.claim import CALL_HEADER, CallTag, Claim, Ending, ErrorLink
from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._wire.normalize import is_mock
from sagaproof._words import is_redirect
from sagaproof.errors import SagaproofError, UsageError

_WORDS: Final = f"one of {', '.join(Claim)}"
_DEPTH_MAX: Final = 4
_RAISE_FROM: Final = bytes((opmap["RAISE_VARARGS"], 2))
"""The instruction for `raise ... from ...`."""

NO_CLAIM: Final = sentinel("NO_CLAIM")
"""The translation of a result that says nothing about the outcome."""


def read_ending(value: object, claim: Callable[[Any], object] | None = None) -> Ending:
    """Return the ending of a saga that returned a value. See `read_claim`."""
    said = value if claim is None else _translated(value, claim)
    if said is None or said is NO_CLAIM:
        return Ending("returned", Claim.COMPLETED, is_implied=True)
    return Ending("returned", _claim_in(said, value, is_translated=claim is not None))


def read_claim(value: object, claim: Callable[[Any], object] | None = None) -> Claim:
    """Convert a return value to a `Claim`. None means completed.

    It may be a `Claim`, its name, or an object whose `.status` is either. `claim` translates other values
    first, and may return a bool. Raises `UsageError` for anything else, and if the translation raises or
    returns nothing usable.
    """
    return read_ending(value, claim).claim or Claim.COMPLETED


def _claim_in(said: object, value: object, *, is_translated: bool) -> Claim:
    if is_translated and isinstance(said, bool):
        return Claim.COMPLETED if said else Claim.RAISED
    if (named := _named(said)) is not None:
        return named
    if is_translated:
        raise UsageError(
            f"claim= translated {value!r} to {said!r}, which is not an outcome",
            advice=f"Return a bool or {_WORDS}.",
        )
    raise UsageError(
        f"the saga returned {value!r}, which is not an outcome",
        advice=f"Return None or {_WORDS}, or translate it with claim=.",
    )


def is_result(error: BaseException) -> bool:
    """Return whether an exception is a way to end without a failure: a redirect, or the exit code 0."""
    if isinstance(error, SystemExit):
        return error.code in {None, 0}
    status = vars(error).get("status_code", getattr(type(error), "status_code", None))
    if isinstance(status, int):
        return 300 <= status < 400
    return is_redirect(type(error).__name__)


def is_claim(value: object) -> bool:
    """Return whether a value names an outcome by itself."""
    return _named(value) is not None


def _named(value: object) -> Claim | None:
    name = getattr(value, "status", value)
    name = getattr(name, "value", name)
    try:
        return Claim(name.lower()) if isinstance(name, str) else None
    except ValueError:
        return None


def _translated(value: object, claim: Callable[[Any], object]) -> object:
    """Apply `claim`. Its exceptions are usage errors, or a typo would pass as the outcome "raised"."""
    try:
        said = claim(value)
    except AssertionError, SagaproofError:
        raise
    except Exception as error:
        raise UsageError(
            f"claim= raised {type(error).__name__} ({error}) for {value!r}",
            advice=f"Return {_WORDS} for every value that the saga can return.",
        ) from error
    if said is None and value is not None:
        raise UsageError(f"claim= returned None for {value!r}", advice=f"Return {_WORDS} for this value too.")
    return said


def values_in(result: object) -> frozenset[tuple[str, str]]:
    """Return the values in a result, each with the names that lead to it: `("failed.sku", "mug")`.

    Only plain data is read, since a property of another object may query a database.
    """
    return frozenset(_values(result, "", _DEPTH_MAX))


def _values(value: Any, path: str, depth: int) -> Iterator[tuple[str, str]]:
    kind = type(value)
    if issubclass(kind, Enum):
        yield path, value.name
    elif value is None or issubclass(kind, str | int | float):
        yield path, str(value)
    elif issubclass(kind, BaseException):
        yield f"{path}.error", kind.__name__
    elif not depth or is_mock(value):
        return
    elif issubclass(kind, dict) or hasattr(kind, "_asdict"):
        for name, inner in (value if issubclass(kind, dict) else value._asdict()).items():
            yield from _values(inner, f"{path}.{name}", depth - 1)
    elif issubclass(kind, list | tuple | set | frozenset):
        # In `shipped, failed`, the position says what a value means.
        for position, inner in enumerate(value):
            yield from _values(inner, f"{path}.{position}" if kind is tuple else path, depth - 1)
    else:
        names = [one.name for one in fields(value)] if is_dataclass(kind) else getattr(value, "__dict__", {})
        for name in [name for name in names if not name.startswith("_")]:
            yield from _values(getattr(value, name, None), f"{path}.{name}", depth - 1)


def error_links(error: BaseException) -> tuple[ErrorLink, ...]:
    """Return an exception, its causes and the members of its groups, newest first."""
    links: list[ErrorLink] = []
    waiting: list[BaseException] = [error]
    seen: set[int] = set()
    while waiting:
        current = waiting.pop(0)
        if id(current) in seen:
            continue
        seen.add(id(current))
        links.append(_link_of(current))
        if isinstance(current, BaseExceptionGroup):
            waiting.extend(current.exceptions)
        earlier = _context_of(current) if current.__cause__ is None else current.__cause__
        if earlier is not None:
            waiting.append(earlier)
    return tuple(links)


def _link_of(error: BaseException) -> ErrorLink:
    name, text, call = type(error).__name__, _text_of(error), _call_of(error)
    if call is None:
        return ErrorLink(name, text, None)
    return ErrorLink(name, text, int(call), CallTag.of(call).attempt)


def _context_of(error: BaseException) -> BaseException | None:
    """Return the exception that was being handled when this one was raised.

    The user's own `raise ... from None` ends the chain. A library's, as in `json.loads`, hides only the
    exceptions that never left the library.
    """
    context = error.__context__
    if context is None or not error.__suppress_context__:
        return context
    raisers = [entry for entry in _entries(error) if _is_raise_from(entry)]
    if not raisers or any(map(_is_user_code, raisers)):
        return None
    seen: set[int] = set()
    while context is not None and id(context) not in seen:
        if any(map(_is_user_code, _entries(context))):
            return context
        seen.add(id(context))
        context = context.__context__
    return None


def _entries(error: BaseException) -> Iterator[TracebackType]:
    entry = error.__traceback__
    while entry is not None:
        yield entry
        entry = entry.tb_next


def _is_raise_from(entry: TracebackType) -> bool:
    return entry.tb_frame.f_code.co_code[entry.tb_lasti : entry.tb_lasti + 2] == _RAISE_FROM


def _is_user_code(entry: TracebackType) -> bool:
    return not is_foreign(entry.tb_frame.f_code.co_filename)


def _text_of(error: BaseException) -> str:
    """Return the text of an exception, even if its `__str__` fails."""
    try:
        return str(error)
    except Exception as broken:  # noqa: BLE001  # the code of the exception is the user's
        return f"(its __str__ raised {type(broken).__name__})"


def _call_of(error: BaseException) -> int | None:
    """Return the logical call that an exception is the failure of, from its own tag or its response's."""
    marked = getattr(error, "sagaproof_call", None)
    if isinstance(marked, int):
        return marked
    response = getattr(error, "response", None)
    carried = next((mark for one in (response, error) if (mark := _mark_of(one)) is not None), None)
    return _call_read_by(error) if carried is None else carried


def _mark_of(response: object) -> int | None:
    """Return the call number with which an interceptor tagged a response."""
    extensions = getattr(response, "extensions", None)
    found = extensions.get("sagaproof_call") if isinstance(extensions, dict) else None
    return found if isinstance(found, int) else _mark_in_headers(response)


def _mark_in_headers(owner: object) -> int | None:
    """Return the call number in the headers of a response, or of an exception that carries them."""
    try:
        untyped: Any = owner
        headers = owner["ResponseMetadata"]["HTTPHeaders"] if isinstance(owner, dict) else untyped.headers
        mark = None if is_mock(headers) else headers.get(CALL_HEADER)  # its call would be intercepted
        return CallTag.parse(mark) if isinstance(mark, str) else None
    except Exception:  # noqa: BLE001  # it may be any object, and most have no headers
        return None


def _call_read_by(error: BaseException) -> int | None:
    """Return the call whose response was being read when an error occurred, such as invalid JSON."""
    marks = (_mark_of(entry.tb_frame.f_locals.get("self")) for entry in reversed([*_entries(error)]))
    return next((mark for mark in marks if mark is not None), None)
