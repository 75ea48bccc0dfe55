"""Read the outcome that a saga reports, and the exceptions that reached its caller."""

from __future__ import annotations

from collections.abc import Callable
from types import TracebackType
from typing import Any, Final

from sagaproof._model.claim import CALL_HEADER, Claim, ErrorLink
from sagaproof.errors import SagaproofError, UsageError

__all__ = ["error_links", "read_claim"]

_WORDS: Final = f"one of {', '.join(Claim)}"


def read_claim(value: object, claim: Callable[[Any], object] | None = None) -> Claim:
    """Convert a return value to a `Claim`. None means completed.

    It may be a `Claim`, its name, or an object whose `.status` is either. `claim` translates other values
    first, and may return a bool. Raises `UsageError` for anything else, and if the translation raises or
    returns nothing usable.
    """
    said = value if claim is None else _translated(value, claim)
    if said is None:
        return Claim.COMPLETED
    if claim is not None and isinstance(said, bool):
        return Claim.COMPLETED if said else Claim.RAISED
    named = getattr(said, "status", said)
    named = getattr(named, "value", named)
    if isinstance(named, str):
        try:
            return Claim(named.lower())
        except ValueError:
            pass
    if claim is not None:
        raise UsageError(
            f"claim= made {said!r} of {value!r}, which is no claim", advice=f"Return a bool or {_WORDS}."
        )
    raise UsageError(
        f"the saga returned {value!r}, which is no claim",
        advice=f"Return None or {_WORDS}, or translate it with claim=.",
    )


def _translated(value: object, claim: Callable[[Any], object]) -> object:
    """Apply `claim`. Its exceptions are usage errors, or a typo would pass as the outcome "raised"."""
    try:
        said = claim(value)
    except (AssertionError, SagaproofError):
        raise
    except Exception as error:
        raise UsageError(
            f"claim= raised {type(error).__name__} ({error}) for {value!r}",
            advice=f"Have it return {_WORDS}, for whatever the saga may return.",
        ) from error
    if said is None and value is not None:
        raise UsageError(
            f"claim= returned None for {value!r}", advice=f"Have it return {_WORDS} for it, too."
        )
    return said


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
        links.append(ErrorLink(type(current).__name__, _text_of(current), _call_of(current)))
        if isinstance(current, BaseExceptionGroup):
            waiting.extend(current.exceptions)
        if current.__cause__ is not None:
            waiting.append(current.__cause__)
        elif current.__context__ is not None and not current.__suppress_context__:
            waiting.append(current.__context__)
    return tuple(links)


def _text_of(error: BaseException) -> str:
    """Return the text of an exception, even if its `__str__` fails."""
    try:
        return str(error)
    except Exception as broken:  # noqa: BLE001  # the code of the exception is the user's
        return f"(its text raised {type(broken).__name__})"


def _call_of(error: BaseException) -> int | None:
    """Return the logical call that an exception is the failure of, from its own tag or its response's."""
    marked = getattr(error, "sagaproof_call", None)
    if isinstance(marked, int):
        return marked
    response = getattr(error, "response", None)
    carried = next((mark for one in (response, error) if (mark := _mark_of(one)) is not None), None)
    return _call_read_by(error.__traceback__) if carried is None else carried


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
        mark = headers.get(CALL_HEADER)
        return int(mark) if isinstance(mark, str) else None
    except Exception:  # noqa: BLE001  # any object may be asked, and most have no headers
        return None


def _call_read_by(trace: TracebackType | None) -> int | None:
    """Return the call whose response was being read when an error occurred, such as invalid JSON."""
    found = None
    while trace is not None:
        mark = _mark_of(trace.tb_frame.f_locals.get("self"))
        found = found if mark is None else mark
        trace = trace.tb_next
    return found
