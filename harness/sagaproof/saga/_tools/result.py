"""What the agent is told of one call."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from pydantic_core import to_json

from sagaproof.saga._text import encodable
from sagaproof.saga.redaction import redact_data, redact_text

__all__ = ["Outcome", "Result", "refused", "with_redaction"]


class Outcome(StrEnum):
    """Three answers and no fourth. `FAILED` is a promise: the call has changed nothing and never will."""

    OK = "ok"
    FAILED = "failed, not applied"
    UNKNOWN = "unknown"


_ADVICE = (
    "It may have been applied or may be applied later. Do not decide as if it were one or the other: "
    "repeat the same call with the same arguments, finish, or give up."
)


@dataclass(frozen=True, slots=True)
class Result:
    """The outcome of a call, its answer (plain JSON, unless it is a read) and what went wrong.

    `waits`: it was not sent, since a person has to approve it first. The same call again will be, or not.
    """

    outcome: Outcome
    value: Any = None
    error: str | None = None
    waits: bool = False
    _names: tuple[str, ...] = field(default=(), init=False, repr=False, compare=False)
    _ref: str | None = field(default=None, init=False, repr=False, compare=False)

    @property
    def ok(self) -> bool:
        """Whether the effect is known to be there."""
        return self.outcome is Outcome.OK

    @property
    def text(self) -> str:
        """The result in words for the agent: hand this to the model, it says no more than is known.

        Credentials are redacted here, and not in `value`.
        """
        error = self.error and redact_text(self.error, self._names)
        if self.outcome is Outcome.OK:
            value = _as_text(self.value, self._names, self._ref)
            return encodable(f"ok: {value}" + (f" ({error})" if error else ""))
        if self.outcome is Outcome.FAILED:
            return encodable(f"failed, not applied: {error}")
        return encodable(f"unknown: {error}. {_ADVICE}")


def refused(reason: str) -> Result:
    """A call that was not sent."""
    return Result(Outcome.FAILED, error=reason)


def with_redaction(result: Result, error: str | None, names: tuple[str, ...], ref: str | None) -> Result:
    """Copy a result with another error. Its `text` also hides the fields `names`, but never `ref`."""
    copy = Result(result.outcome, result.value, error, result.waits)
    object.__setattr__(copy, "_names", names)
    object.__setattr__(copy, "_ref", ref)
    return copy


def _as_text(value: object, names: tuple[str, ...], ref: str | None) -> str:
    if isinstance(value, str):
        return redact_text(value, names)
    try:
        text = to_json(value, fallback=repr).decode()
        plain = json.loads(text)
    except ValueError:  # half a character in it, or nesting without end: a read returns what it likes
        return redact_text(repr(value), names)
    shown = redact_data(plain, names)
    if isinstance(plain, dict) and ref in plain:
        shown[ref] = plain[ref]
    return text if shown == plain else to_json(shown).decode()
