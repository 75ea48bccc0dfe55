"""The error for an agent that continues the conversation of an earlier run."""

from typing import Final

from sagaproof._model.event import Called
from sagaproof._model.history import History
from sagaproof.errors import UsageError

_CLEAR: Final = (
    "Create it for each run, for example with a database below world.path, or clear it in the test's set-up."
)


class StaleConversation(UsageError):
    """A store has kept an earlier run. That may be our doing, since a seeded id names the same thread."""


def stale_conversation(call_id: str) -> StaleConversation:
    """Return the error for a first request to the model that has the result of a call."""
    return StaleConversation(
        f"the conversation already has a result for call {call_id!r}",
        advice=f"A checkpointer or session has kept an earlier run. {_CLEAR} Or give each conversation a new "
        "id from uuid4(), inside the function that runs the agent.",
    )


def require_same_requests(one: History, other: History) -> None:
    """Raise `UsageError` if an unseeded id reaches a system, because no finding would then replay."""
    for first, second in zip(one.of(Called), other.of(Called), strict=False):
        if (first.args, first.key) != (second.args, second.key):
            raise UsageError(
                f"the agent needs a new conversation id in each run, but then its call of "
                f"{first.point.operation} differs between runs",
                where=first.site,
                advice=f"A checkpointer or session keeps earlier runs. {_CLEAR}",
            )
