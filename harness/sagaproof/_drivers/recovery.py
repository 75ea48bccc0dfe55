"""Starting a new process: what the user says that it does, and what to say where nobody has said it."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final

from sagaproof._intercept.handle import WorldHandle
from sagaproof.errors import UsageError

__all__ = ["no_recovery", "recovered"]

_LOOP_IN_LOOP: Final = re.compile(
    "from a running event loop|another loop is running|running asyncio in this thread"
)
"""What asyncio and anyio say to whoever starts a loop inside of another one."""


def no_recovery() -> UsageError:
    """The error for a crash of a saga that cannot be restarted."""
    return UsageError(
        "the plan kills the process, and nothing says what a new one does",
        advice="Pass recover=, a function of the world that recovers what is durable as a new process would.",
    )


def recovered(recover: Callable[[WorldHandle], Any] | None, world: WorldHandle) -> Any:
    """What `recover` returns. Raises `UsageError` if there is none, or one that cannot run here."""
    if recover is None:
        raise no_recovery()
    try:
        return recover(world)
    except RuntimeError as error:
        if not _LOOP_IN_LOOP.search(str(error)):
            raise
        raise UsageError(
            "recover= starts an event loop, and the saga is asynchronous: it has one already",
            advice="Make it an `async def`, and await in it what it now runs.",
        ) from error
