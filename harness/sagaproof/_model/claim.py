"""What a saga says of itself at the end."""

from __future__ import annotations

from enum import StrEnum
from typing import Final, NamedTuple

__all__ = ["CALL_HEADER", "Claim", "Ending", "ErrorLink"]

CALL_HEADER: Final = "x-sagaproof-call"
"""The header of an error response that holds the number of its call; it links an exception to that call."""


class Claim(StrEnum):
    """The five things a saga can say of itself; return one (or its name) from a test body."""

    COMPLETED = "completed"
    COMPENSATED = "compensated"
    ESCALATED = "escalated"
    REFUSED = "refused"
    RAISED = "raised"


class ErrorLink(NamedTuple):
    """One exception of the chain that reached the caller, newest first.

    `call` is the logical call whose failure it is, where that is known.
    """

    type: str
    text: str
    call: int | None


class Ending(NamedTuple):
    """How a run of the saga ended. `claim` is None where it never got to say anything.

    `how` is one of `returned`, `raised`, `hung`, `failed-assertion`. `background` is the position in the
    history from which on only tasks that it left running were at work, if there were any.
    """

    how: str
    claim: Claim | None
    errors: tuple[ErrorLink, ...] = ()
    where: str = ""
    background: int | None = None
