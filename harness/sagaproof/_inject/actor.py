"""The state that belongs to one saga under test, as opposed to the world that it calls."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from sagaproof._inject.events import Events, EventsState
from sagaproof._inject.logical_calls import LogicalCalls
from sagaproof._inject.process import Process, ProcessState
from sagaproof._inject.scheduler import Scheduler
from sagaproof._inject.storage_faults import StorageFaults
from sagaproof._model.claim import Claim
from sagaproof._model.fault import Fault
from sagaproof._model.point import Point
from sagaproof._sandbox.asyncio_compat import running_task
from sagaproof._world.world import World


class ActorState(NamedTuple):
    """The part of an `Actor` that outlives its process. Handlers, tasks and threads do not."""

    process: ProcessState
    events: EventsState
    calls: LogicalCalls
    write_counts: dict[str, int]
    was_damaged: bool
    store_error_at: Point | None
    escalation_failed: bool


class Actor:
    """One saga in one run: its process, logical calls, event handlers, stores and root task."""

    def __init__(
        self,
        world: World,
        fault_at: Callable[[Point], Fault | None],
        scheduler: Scheduler,
        *,
        on_death: Callable[[], None] | None = None,
        read_claim: Callable[[Any], Claim | None] | None = None,
    ) -> None:
        self.process = Process(world, on_death)
        self.calls = LogicalCalls()
        self.events = Events(world, self.process, fault_at, scheduler, read_claim)
        self.storage = StorageFaults(world, self.process)
        self.escalation_failed = False
        """Whether a call that alerts a person has failed at least once."""
        self.on_cancel: Callable[[], object] | None = None
        """Cancels a saga that a workflow engine runs. The root task then only waits for its result."""
        self.closed_at: int | None = None
        """The position in the log at which a workflow engine closed the saga. Its activities may go on."""
        self._root: asyncio.Task[Any] | None = None

    def forget_calls(self) -> None:
        """Number calls and writes from 1 again."""
        self.calls = LogicalCalls()
        self.storage.write_counts = {}

    @contextmanager
    def as_root_task(self) -> Iterator[None]:
        """Make the current task the one that `cancel` cancels."""
        outer, self._root = self._root, asyncio.current_task()
        try:
            yield
        finally:
            self._root = outer

    def is_root_caller(self) -> bool:
        """Return whether the caller is the saga itself, and not a task that it has started."""
        return self._root is None or running_task() is self._root

    def is_root_loop(self, loop: object) -> bool:
        """Return whether the saga is running in this event loop."""
        return self._root is not None and self._root.get_loop() is loop

    def cancel(self) -> None:
        """Cancel an asynchronous saga at its current or next await. Any thread may call this."""
        if self._root is None:
            return
        if self.on_cancel is not None:
            self.on_cancel()
        elif running_task() is None:
            self._root.get_loop().call_soon_threadsafe(self._root.cancel)
        else:
            self._root.cancel()

    def export(self) -> ActorState:
        """Return the state for the next process. Unacknowledged events are queued for redelivery."""
        return ActorState(
            process=self.process.export(),
            events=self.events.export(),
            calls=self.calls,
            write_counts=self.storage.write_counts,
            was_damaged=self.storage.was_damaged,
            store_error_at=self.storage.error_at,
            escalation_failed=self.escalation_failed,
        )

    def restore(self, state: ActorState) -> None:
        """Continue from the state that another process exported."""
        self.process.restore(state.process)
        self.events.restore(state.events)
        self.calls = state.calls
        self.storage.write_counts = state.write_counts
        self.storage.was_damaged = state.was_damaged
        self.storage.error_at = state.store_error_at
        self.escalation_failed = state.escalation_failed
