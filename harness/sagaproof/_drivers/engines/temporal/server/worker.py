"""The part of a worker that the SDK implements in Rust: polling, completions, heartbeats and shutdown."""

import math
from typing import Any, Final

from temporalio.bridge import proto
from temporalio.bridge import worker as bridge
from temporalio.bridge.proto.activity_task import ActivityCancelReason, ActivityTask
from temporalio.bridge.proto.workflow_activation import WorkflowActivation
from temporalio.bridge.proto.workflow_completion import WorkflowActivationCompletion

from sagaproof._drivers.engines.temporal.server.activity import Activity, Attempt
from sagaproof._drivers.engines.temporal.server.server import Server
from sagaproof._sandbox.patching import require

_GRPC_MESSAGE_MAX: Final = 4 * 2**20
"""All commands of a workflow task travel in one message. The real server carries out none of a larger one."""


class Worker:
    """Takes the place of `temporalio.bridge.worker.Worker`."""

    def __init__(self, server: Server, config: bridge.WorkerConfig) -> None:
        self.namespace = config.namespace
        self.task_queue = config.task_queue
        self.has_cache = config.max_cached_workflows > 0
        self.polls_workflows = self.is_stopping = False
        self.activations: list[WorkflowActivation] = []
        self._activity_tasks: list[ActivityTask] = []
        self._polls_activities = False
        self._server = server
        self._config = config
        server.workers.append(self)

    # For the server

    def takes(self, activity: Activity) -> bool:
        """Return whether it would start an attempt of this activity now."""
        if self.is_stopping or not self._polls_activities or activity.task_queue != self.task_queue:
            return False
        if activity.is_local:
            return self.polls_workflows
        slots: float = getattr(self._config.tuner.activity_slot_supplier, "num_slots", math.inf)
        used = sum(not (attempt.is_dead or attempt.activity.is_local) for attempt in self._attempts())
        return not self._config.no_remote_activities and used < slots

    def start(self, activity: Activity) -> None:
        """Start an attempt."""
        self._server.allow_one("namespace", self.namespace)
        attempt = Attempt(activity, self, str(next(self._server.numbers)).encode())
        self._server.attempts[attempt.token] = attempt
        self._activity_tasks.append(ActivityTask(task_token=attempt.token, start=activity.start(attempt)))

    def is_running(self, attempt: Attempt) -> bool:
        """Return whether the code of an attempt has yet to end."""
        return attempt.token in self._server.attempts

    def cancel(self, attempt: Attempt, reason: str) -> None:
        """Cancel the code of an attempt. `reason` is the name of an `ActivityCancelReason`."""
        if not self.is_running(attempt) or (attempt.is_cancelled and reason != "WORKER_SHUTDOWN"):
            return
        attempt.is_cancelled = True
        task = ActivityTask(task_token=attempt.token)
        task.cancel.reason = ActivityCancelReason.Value(reason)
        setattr(task.cancel.details, f"is_{reason.lower()}", True)
        self._activity_tasks.append(task)

    def stop(self) -> None:
        """Take no more work, and cancel the attempts that outlast the grace period."""
        self.is_stopping = True
        grace_s = self._config.graceful_shutdown_period_millis / 1000
        if grace_s and not self._server.is_stopped:
            self._server.timers.add(self, grace_s, self.cancel_attempts)
        else:
            self.cancel_attempts()
        self._server.advance()

    def cancel_attempts(self) -> None:
        """Cancel all that it is running."""
        for attempt in self._attempts():
            self.cancel(attempt, "WORKER_SHUTDOWN")

    def _attempts(self) -> list[Attempt]:
        return [attempt for attempt in self._server.attempts.values() if attempt.worker is self]

    def _has_stopped(self) -> bool:
        if not self.is_stopping or self._attempts():
            return False
        return all(workflow.tasks.worker is not self for workflow in self._server.workflows.values())

    # For the SDK

    async def validate(self) -> Any:
        """Return what the SDK knows of the namespace. It has no limits, so sizes are checked here."""
        return proto.NamespaceInfo()

    async def poll_workflow_activation(self) -> WorkflowActivation:
        """Wait for an activation."""
        if not self.polls_workflows:
            self.polls_workflows = True
            self._server.advance()
        return await self._poll(self.activations)

    async def poll_activity_task(self) -> ActivityTask:
        """Wait for an attempt to start or to cancel."""
        if not self._polls_activities:
            self._polls_activities = True
            self._server.advance()
        return await self._poll(self._activity_tasks)

    async def poll_nexus_task(self) -> None:
        """Wait for the shutdown, since no Nexus operation is ever scheduled."""
        await self._poll([])

    async def _poll[T](self, queue: list[T]) -> T:
        await self._server.until(lambda: bool(queue) or self._has_stopped())
        if not queue:
            raise require(bridge, "PollShutdownError")
        return queue.pop(0)

    async def complete_workflow_activation(self, completion: WorkflowActivationCompletion) -> None:
        """Carry out the commands of an activation."""
        workflow = self._server.workflows[completion.run_id]
        self._server.allow_one("namespace", self.namespace)
        commands = workflow.tasks.complete(completion)
        task_size = 0
        for command in commands:
            if command.HasField("schedule_local_activity"):
                continue  # it stays in the worker, so the server's limit does not apply
            what = f"the command {command.WhichOneof('variant')} of {workflow.start.workflow_type}"
            self._server.check_size(command.ByteSize(), what)
            task_size += command.ByteSize()
        if task_size > _GRPC_MESSAGE_MAX:
            workflow.terminate(
                f"GrpcMessageTooLarge: the commands of one workflow task have {task_size:,} bytes, "
                f"and the limit is {_GRPC_MESSAGE_MAX:,}"
            )
        elif commands:
            self._server.count_task()
            workflow.carry_out(list(commands))
        self._server.advance()

    async def complete_activity_task(self, completion: proto.ActivityTaskCompletion) -> None:
        """Report the end of an attempt."""
        server = self._server
        attempt = server.attempts[completion.task_token]
        server.check_size(completion.ByteSize(), f"the result of the activity {attempt.activity.name}")
        # The workflow first handles what has happened during the attempt, such as its own cancellation.
        await server.let_others_run()
        await server.until(lambda: not attempt.activity.workflow.tasks.is_running)
        del server.attempts[attempt.token]
        self._activity_tasks[:] = [task for task in self._activity_tasks if task.task_token != attempt.token]
        server.timers.cancel(attempt)
        server.timers.fire_due()
        attempt.activity.complete(attempt, completion.result)
        server.advance()
        if attempt.is_cancelled:
            await server.let_others_run()  # the SDK warns if the cancellation reaches it after this returns

    def record_activity_heartbeat(self, heartbeat: proto.ActivityHeartbeat) -> None:
        """Report the progress of an attempt."""
        attempt = self._server.attempts[heartbeat.task_token]
        self._server.check_size(heartbeat.ByteSize(), f"a heartbeat of the activity {attempt.activity.name}")
        attempt.activity.heartbeat(attempt, list(heartbeat.details))
        self._server.advance()

    def replace_client(self, _client: object) -> None:
        """All clients reach the same stand-in."""

    def initiate_shutdown(self) -> None:
        """Stop, as soon as the run allows it."""
        self._server.on_shutdown(self.stop)

    async def finalize_shutdown(self) -> None:
        """Leave the server."""
        self._server.timers.cancel(self)
        self._server.workers.remove(self)
