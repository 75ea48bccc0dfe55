"""The result of a call, as reported to the agent."""

import json
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from pydantic_core import to_json

from sagaproof.saga._text import encodable
from sagaproof.saga._tools.reference_paths import reference_path, with_reference
from sagaproof.saga.redaction import redact_data, redact_text


class Outcome(StrEnum):
    """The outcome of a call. `FAILED` guarantees that the call has changed nothing and never will."""

    OK = "ok"
    FAILED = "failed, not applied"
    UNKNOWN = "unknown"


OK_PREFIX = "ok: "
"""Marks a success in stored conversations, which the adapters read back. It must not be reworded."""

_ADVICE = (
    "It may have been applied or may be applied later. Do not assume that it succeeded or failed: repeat "
    "the same call with the same arguments, finish, or give up."
)


@dataclass(frozen=True, slots=True)
class Result:
    """The result of a tool call. Pass `text` to the model.

    Attributes:
        outcome: Whether the call was applied, was not applied, or may have been.
        value: The response: plain JSON for a write, the original object for a read. It is not redacted.
        error: A description of what went wrong, if anything did.
        waits: Whether the call was held back for approval. Repeat it unchanged after a person has decided.
    """

    outcome: Outcome
    value: Any = None
    error: str | None = None
    waits: bool = False
    _names: tuple[str, ...] = field(default=(), init=False, repr=False, compare=False)
    _ref: str | None = field(default=None, init=False, repr=False, compare=False)

    @property
    def ok(self) -> bool:
        """Whether the call is known to have succeeded."""
        return self.outcome is Outcome.OK

    @property
    def text(self) -> str:
        """The result as text for the model. It claims no more than is known, and credentials are redacted."""
        error = self.error and redact_text(self.error, self._names)
        if self.outcome is Outcome.OK:
            value = _as_text(self.value, self._names, self._ref)
            return encodable(f"{OK_PREFIX}{value}" + (f" ({error})" if error else ""))
        if self.outcome is Outcome.FAILED:
            return encodable(f"failed, not applied: {error}")
        return encodable(f"unknown: {error}. {_ADVICE}")


def refused(reason: str) -> Result:
    """Return the result of a call that was not sent."""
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
    except ValueError:  # a read can return anything, such as a lone surrogate or a cycle
        return redact_text(repr(value), names)
    shown = redact_data(plain, names)
    if ref is not None:
        shown = with_reference(shown, plain, reference_path(plain, ref))
    return text if shown == plain else to_json(shown).decode()
