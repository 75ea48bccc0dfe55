"""The interface between a run and the code under test."""

import re
from collections.abc import Callable, Sequence
from typing import Any, Final, Protocol

from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.script import Script, ToolCall
from sagaproof.errors import UsageError

_LOOP_IN_LOOP: Final = re.compile(
    "from a running event loop|another loop is running|running asyncio in this thread"
)
"""The messages of asyncio and anyio for starting a loop inside another."""


class MessageLost(Exception):
    """Raised by `restart` if the crashed process had acknowledged its message, so that nothing resumes it."""


def no_recovery() -> UsageError:
    """Return the error for a crash of a saga that cannot be restarted."""
    return UsageError(
        "the plan crashes the process, but no recovery function is given",
        advice="Pass recover=, a function that takes the world and recovers from durable state, as a new "
        "process would.",
    )


def recovered(recover: Callable[[WorldHandle], Any] | None, world: WorldHandle) -> Any:
    """Call `recover`. Raises `UsageError` if there is none, or if it cannot run here."""
    if recover is None:
        raise no_recovery()
    try:
        return recover(world)
    except RuntimeError as error:
        if not _LOOP_IN_LOOP.search(str(error)):
            raise
        raise UsageError(
            "recover= starts an event loop, but the saga is asynchronous and already has one",
            advice="Make it an `async def` that awaits the coroutine.",
        ) from error


def engine_of(driver: Driver) -> str:
    """Return the name of the workflow engine that makes the saga's calls in activities, if there is one."""
    return getattr(driver, "engine", "")


class Driver(Protocol):
    """Starts, feeds and restarts a saga. If it is `asynchronous`, its methods may return awaitables.

    For an opaque script, `call` is not used: `start` only stores its arguments, and `claim` runs the body.

    A driver may also have `process()`, an asynchronous context manager that encloses each process. If its
    `redeliver` is not None, that is a function of the world which delivers the request again; `restart` does
    the same unless the driver `recovers`. Then it is also called once more after the end of a restarted saga,
    unless `recovers_at_rest` is false. A transient failure is always redelivered, unless `repeats_failures`
    is false.

    If results travel to a model, `relay` is the operation for that. `can_roll_back` is false if `give_up` has
    nothing to call.
    """

    @property
    def asynchronous(self) -> bool:
        """Whether runs need an event loop."""

    @property
    def restarts(self) -> bool:
        """Whether the saga can be restarted. Crashes are injected only if it can."""

    def start(self, world: WorldHandle, script: Script) -> Any:
        """Begin a saga in a fresh world."""

    def restart(self, world: WorldHandle) -> Any:
        """Drop all state in memory and recover from durable state, as a new process would.

        For an opaque script, the result is the outcome. A saga that had ended finds nothing to do.
        """

    def call(self, call: ToolCall) -> Any:
        """Call a tool, and return or raise what the agent receives."""

    def call_all(self, calls: Sequence[ToolCall]) -> Any:
        """Make the calls of one turn and return their results, or None to get them one by one."""

    def give_up(self) -> Any:
        """Abandon the saga, and compensate."""

    def claim(self) -> Any:
        """Finish the saga, and return its outcome in a form that `read_claim` accepts."""
