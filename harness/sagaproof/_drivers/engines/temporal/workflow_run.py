"""Follow the explored workflow to its end, through cancellations and crashes of its workers."""

import asyncio
from collections.abc import Callable
from typing import Final

from sagaproof._drivers.engines.temporal.server.server import Server
from sagaproof._drivers.engines.temporal.server.workflow import Workflow
from sagaproof._inject.gate import DEFAULT_TIMEOUT_S, Gate
from sagaproof._model.event import Called
from sagaproof._model.point import Phase
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.interrupts import ProcessDied, SagaStopped
from sagaproof._sandbox.loop_waiter import delayed_jobs
from sagaproof.errors import UsageError

_IDLE_MAX_S: Final = 60.0
"""How long the test gets to send a message or to start a worker, while nothing else can happen."""

_AFTER_END_S: Final = 600.0
"""How long attempts and abandoned children may go on after the workflow has closed."""


class WorkflowRun:
    """The workflow with this id, in the run of `gate`."""

    def __init__(self, server: Server, workflow_id: str, gate: Gate) -> None:
        self._server = server
        self._id = workflow_id
        self._gate = gate
        earlier = server.find(workflow_id)
        self._closed_before = None if earlier is None or earlier.is_open else earlier
        self._has_crashed = False
        loop = asyncio.get_running_loop()
        # Both happen during a call, which may be in a thread.
        gate.actor.on_cancel = lambda: loop.call_soon_threadsafe(self._cancel)
        gate.actor.process.after_death = lambda: loop.call_soon_threadsafe(self._crash)

    @property
    def latest(self) -> Workflow | None:
        """The latest run of the workflow, once it has started."""
        run = self._server.find(self._id)
        return None if run is self._closed_before else run

    @property
    def has_closed(self) -> bool:
        """Whether the workflow has its result."""
        return self.latest is not None and not self.latest.is_open

    def _cancel(self) -> None:
        if self.latest is not None:
            self.latest.request_cancel()
            self._server.advance()

    def _crash(self) -> None:
        self._has_crashed = True
        self._server.crash_workers()

    async def finish(self) -> None:
        """Wait until the workflow has closed, or has alerted a person and waits for a message.

        Raises `ProcessDied` at a crash, after which it is called again, and `SagaStopped` if the workflow can
        never close.
        """
        self._has_crashed = False
        self._server.restart_workers()
        try:
            await self._wait_for_end()
            if self._gate.actor.closed_at is None:  # a worker may crash after that
                self._gate.actor.closed_at = len(self._gate.world.log)
            await self._wait(lambda: self._server.is_idle, _AFTER_END_S)
        finally:
            if delayed_jobs and not self._gate.actor.process.dead:
                # A thread that still waits for a response would wake up in the next run.
                await self._wait_for_threads()

    async def _wait_for_end(self) -> None:
        server, run = self._server, run_of_thread()
        assert run is not None
        while not self.has_closed:
            # At its own limit the event loop would stop, and with it the test's teardown.
            time_left = run.seconds_max - run.clock.elapsed - 2 * _AFTER_END_S
            if not await self._wait(lambda: self.has_closed or server.is_idle, time_left):
                raise SagaStopped(f"took more than {run.seconds_max / 86400:g} days of virtual time")
            if not await self._wait_for_progress():
                self._require_escalation()
                return

    async def _wait_for_progress(self) -> bool:
        """Wait for a new event in any history. A query wakes the workflow too, but changes nothing."""
        server = self._server
        before = server.event_count
        return await self._wait(
            lambda: self.has_closed or bool(server.timers) or server.event_count > before, _IDLE_MAX_S
        )

    def _require_escalation(self) -> None:
        """Raise for a workflow that waits forever, unless it has asked a person to act."""
        server = self._server
        for queue in server.unpolled_queues():
            raise UsageError(
                f"the workflow has a task on the queue {queue!r}, which no worker of the test polls",
                advice="Start that worker in the test or in one of its fixtures, and await the result "
                "of the workflow before the worker stops.",
            )
        for run in server.workflows.values():
            for reason in run.waits_for.values():
                raise SagaStopped(reason)
        calls = (event for event in self._gate.world.log if isinstance(event, Called))
        if not any(call.phase is Phase.ESCALATE for call in calls):
            raise SagaStopped("waits for a signal or an update that the test does not send")

    async def _wait(self, is_ready: Callable[[], bool], seconds: float) -> bool:
        server = self._server
        is_reached = await server.until(lambda: self._has_crashed or server.is_stopped or is_ready(), seconds)
        if self._gate.actor.process.dead:
            await server.let_others_run()  # the cancelled attempts end while their process is dead
            raise ProcessDied
        if server.is_stopped:
            raise server.error or SagaStopped(server.stuck)
        return is_reached

    async def _wait_for_threads(self) -> None:
        for _ in range(round(_AFTER_END_S / DEFAULT_TIMEOUT_S)):
            if delayed_jobs and not self._has_crashed:
                await self._server.until(lambda: self._has_crashed, DEFAULT_TIMEOUT_S)
