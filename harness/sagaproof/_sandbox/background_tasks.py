"""Let the tasks that a saga leaves running finish, as they would in a server, before the run is judged."""

import asyncio
from collections.abc import Callable
from typing import Any, Final

from sagaproof._sandbox.asyncio_compat import has_ready_callbacks, next_timer
from sagaproof._sandbox.interrupts import SagaStopped

_SECONDS_MAX: Final = 600.0
"""The virtual time that they get."""

_WAKE_UPS_MAX: Final = 200


class BackgroundTasks:
    """Waits for the tasks of the runs of one campaign.

    A task that does not finish in a fault-free run, such as a heartbeat or a queue worker, is endless. Later
    runs do not wait for it; it only gets to do the work that is ready. `has_given_up` says that the last
    run waited in vain.
    """

    def __init__(self) -> None:
        self.has_given_up = False
        self._endless: set[object] = set()

    async def finish(
        self, older: set[asyncio.Task[Any]], is_over: Callable[[], bool], *, is_fault_free: bool
    ) -> None:
        """Wait for all tasks except the `older` ones, or until the run `is_over`."""
        loop = asyncio.get_running_loop()
        end = loop.time() + _SECONDS_MAX
        seen: set[asyncio.Task[Any]] = set()
        for _ in range(_WAKE_UPS_MAX):
            running = asyncio.all_tasks() - older
            awaited = {task for task in running if _code(task) not in self._endless}
            seen |= awaited
            if not running or is_over() or loop.time() >= end:
                break
            if has_ready_callbacks(loop):
                await asyncio.sleep(0)
            elif awaited:
                timeout = min(end, next_timer(loop)) - loop.time()
                await asyncio.wait(awaited, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
            else:
                break
        unfinished = [task for task in seen if not task.done() or _was_stopped(task)]
        self.has_given_up |= bool(unfinished)
        if is_fault_free:
            self._endless.update(map(_code, unfinished))


def _code(task: asyncio.Task[Any]) -> object:
    coroutine = task.get_coro()
    return getattr(coroutine, "cr_code", type(coroutine))


def _was_stopped(task: asyncio.Task[Any]) -> bool:
    return not task.cancelled() and isinstance(task.exception(), SagaStopped)
