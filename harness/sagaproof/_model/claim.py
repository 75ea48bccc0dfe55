"""The outcome that a saga reports at its end."""

from __future__ import annotations

from enum import StrEnum
from typing import Final, NamedTuple

CALL_HEADER: Final = "x-sagaproof-call"
"""The response header with the number of a failed call, which links an exception to that call."""

LOST_MESSAGE: Final = "the message is lost: it is not requeued after the crash, so it counts as completed"
"""The `where` of an ending after a crash that no redelivery follows."""

PARSE_ERRORS = frozenset(
    {
        "AttributeError",
        "IndexError",
        "JSONDecodeError",
        "KeyError",
        "TypeError",
        "ValidationError",
        "ValueError",
    }
)
"""The exceptions of code that reads a response of another form than it expects."""


class Claim(StrEnum):
    """The outcome that a saga reports. Return a member, or its name, from a test body."""

    COMPLETED = "completed"
    COMPENSATED = "compensated"
    ESCALATED = "escalated"
    REFUSED = "refused"
    RAISED = "raised"


class ErrorLink(NamedTuple):
    """One exception of the chain that reached the caller. `call` is the failed logical call, if known."""

    type: str
    text: str
    call: int | None


class Ending(NamedTuple):
    """How a saga ended. `claim` is None if it reported no outcome.

    `how` is `returned`, `raised`, `hung` or `failed-assertion`. `background` is the position in the history
    after which only tasks that it left running were active, if there were any. The claim `is_implied` if the
    saga only returned, with a value that says nothing about its success.
    """

    how: str
    claim: Claim | None
    errors: tuple[ErrorLink, ...] = ()
    where: str = ""
    background: int | None = None
    is_implied: bool = False
