"""End the open sagas of a workflow run before it closes or its history is full.

Temporal closes a run as soon as its main task ends, and drops all other tasks without running their `finally`
blocks. Its only public hook is an interceptor, which each worker would have to register. So the guard takes
the closing command out of the SDK's private list, and puts it back once the sagas have ended.
"""

import asyncio
from collections.abc import MutableSequence
from typing import Any, Final, Protocol

import temporalio
from temporalio import workflow

from sagaproof.saga._temporal import limits
from sagaproof.saga._temporal.port import start_task, until
from sagaproof.saga.errors import SagaMisuse

_PATCH: Final = "sagaproof-closing"

_CLOSING: Final = {
    "complete_workflow_execution": "returned",
    "continue_as_new_workflow_execution": "continued as new",
    "fail_workflow_execution": "failed",
    "cancel_workflow_execution": "was cancelled",
}
_SUCCESSES: Final = ("complete_workflow_execution", "continue_as_new_workflow_execution")


class Guarded(Protocol):
    """A saga, as the guard sees it."""

    @property
    def is_open(self) -> bool:
        """Whether it may have written, and the workflow does not have its ending yet."""

    @property
    def is_idle(self) -> bool:
        """Whether it is neither making calls nor ending."""

    def abandon(self, cause: str, *, may_be_done: bool = False) -> None:
        """Begin to end it, unless that has begun."""


class Guard:
    """Watches the sagas of one run. `is_closing` is true once the run waits for nothing but their endings."""

    def __init__(self, run_limits: limits.Limits) -> None:
        _commands()  # an SDK that cannot be guarded is refused before the first write
        self.is_closing = False
        self.sagas: list[Guarded] = []
        self._limits = run_limits
        start_task(self._watch_closing())
        start_task(self._watch_history())

    async def _watch_closing(self) -> None:
        # Conditions are checked whenever all tasks are waiting, and so before the commands are sent.
        await until(lambda: _has_closing_command() and self._has_open_saga())
        if not workflow.patched(_PATCH):
            return
        self.is_closing = True
        command = _take_closing_commands()[0]  # Temporal, too, would obey the first
        kind = command.WhichOneof("variant")
        for saga in self.sagas:
            cause = f"the workflow {_CLOSING[kind]} before the saga had ended"
            saga.abandon(cause, may_be_done=kind in _SUCCESSES)
        while self._has_open_saga():
            await until(lambda: _has_closing_command() or not self._has_open_saga())
            _take_closing_commands()  # as from a signal handler that was cancelled with its saga
        _commands().append(command)

    async def _watch_history(self) -> None:
        """Notice if the workflow's own activities and messages fill the history. Calls check themselves."""
        while True:
            await until(lambda: self._limits.is_full and bool(self._idle_sagas()))
            if not workflow.patched(limits.PATCH):
                return
            for saga in self._idle_sagas():
                saga.abandon(limits.FULL)

    def _has_open_saga(self) -> bool:
        return any(saga.is_open for saga in self.sagas)

    def _idle_sagas(self) -> list[Guarded]:
        return [saga for saga in self.sagas if saga.is_idle and saga.is_open]


def _commands() -> MutableSequence[Any]:
    """Return the commands that the current activation has produced so far."""
    instance: Any = asyncio.get_running_loop()
    try:
        commands: MutableSequence[Any] = instance._current_completion.successful.commands  # noqa: SLF001
    except AttributeError:
        raise SagaMisuse(
            f"with temporalio {temporalio.__version__}, sagaproof cannot keep a workflow from closing on an "
            "open saga. Upgrade sagaproof, or install an earlier temporalio"
        ) from None
    return commands


def _is_closing(command: Any) -> bool:
    return command.WhichOneof("variant") in _CLOSING


def _has_closing_command() -> bool:
    return any(_is_closing(command) for command in _commands())


def _take_closing_commands() -> list[Any]:
    commands = _commands()
    indexes = [index for index, command in enumerate(commands) if _is_closing(command)]
    taken = [commands[index] for index in indexes]
    for index in reversed(indexes):
        del commands[index]
    return taken
