"""The outcome that a saga reports at its end."""

from enum import StrEnum
from typing import Final, NamedTuple, Self

CALL_HEADER: Final = "x-sagaproof-call"
"""The response header with the `CallTag` of a failed call, which links an exception to that call."""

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


class CallTag(int):
    """The number of a call as an exception or a response carries it, with the `attempt` that has failed.

    The gate may take a step and an equal restore for one call. Only the attempt then says whose error it is.
    """

    attempt: int

    def __new__(cls, call: int, attempt: int = 1) -> Self:
        tag = super().__new__(cls, call)
        tag.attempt = attempt
        return tag

    @classmethod
    def of(cls, call: int) -> CallTag:
        """Return a tag as it is, and a plain number as the tag of its first attempt."""
        return call if isinstance(call, CallTag) else cls(call)

    @classmethod
    def parse(cls, text: str) -> CallTag:
        """Read the `text` of a tag."""
        call, _, attempt = text.partition(".")
        return cls(int(call), int(attempt))

    @property
    def text(self) -> str:
        """The tag in a header or a URL: `3.2` for the second attempt of call 3."""
        return f"{int(self)}.{self.attempt}"


class ErrorLink(NamedTuple):
    """One exception of the chain that reached the caller. `call` is the failed logical call, if known.

    `attempt` is that in the point of the attempt that raised it.
    """

    type: str
    text: str
    call: int | None
    attempt: int = 1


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
