"""One scheduled activity: its attempts, timeouts, heartbeats and cancellation."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Protocol

from temporalio.api.common.v1 import Payload, WorkflowExecution
from temporalio.api.enums.v1 import PendingActivityState, RetryState, TimeoutType
from temporalio.api.failure.v1 import Failure
from temporalio.api.workflow.v1 import PendingActivityInfo
from temporalio.bridge.proto.activity_result import ActivityExecutionResult, ActivityResolution
from temporalio.bridge.proto.activity_task import Start
from temporalio.bridge.proto.workflow_activation import InitializeWorkflow, ResolveActivity
from temporalio.bridge.proto.workflow_commands import ActivityCancellationType

from sagaproof._drivers.engines.temporal.server import retries
from sagaproof._drivers.engines.temporal.server.timers import Timers, seconds
from sagaproof._drivers.engines.temporal.server.workflow_tasks import WorkflowTasks
from sagaproof._inject.attempts import AttemptCalls
from sagaproof._model.claim import CallTag
from sagaproof._model.fault import Observed

CALL_SOURCE: Final = "sagaproof call "
"""The start of the `source` of a failure. The number of the call that caused it follows."""

_FAULTED_MAX: Final = 10
"""After a lasting fault has failed this many attempts, more of them would show nothing new."""

_REPETITIONS_MAX: Final = 45
"""A workflow may retry in a loop of its own, which is just as durable. Its fault ends at this count."""

_FAILED_MAX: Final = 100
"""An activity without a limit that has failed this often, with no fault to end, is taken to fail forever."""

_OUTAGE_S: Final = 3600.0
"""How much longer a lasting fault holds up an activity whose attempts never run out."""

_DEADLINE_MAX_S: Final = 7 * 86400.0
"""A lasting fault does not outlast a `schedule_to_close_timeout` that is further away than this."""

_CANCEL_AFTER_TIMEOUT_S: Final = 5.0
"""A worker cancels an attempt this long after its timeout, without hearing from the server."""

_DISPATCH_S: Final = 0.001
"""The time for a task to reach the worker. A client's timeout that equals the activity's thus ends later."""


class ActivityServer(Protocol):
    """The part of the server that activities use."""

    timers: Timers
    queued: list[Activity]
    activity_numbers: dict[str, Iterator[int]]

    def lacks(self, feature: str) -> None:
        """Stop the server, because the test needs a feature that it does not have."""


class ActivityOwner(Protocol):
    """The run of a workflow that scheduled an activity."""

    start: InitializeWorkflow
    execution: WorkflowExecution
    task_queue: str
    tasks: WorkflowTasks
    activities: dict[int, Activity]
    waits_for: dict[Activity, str]


class ActivityWorker(Protocol):
    """A worker, as the place where attempts run."""

    namespace: str

    def is_running(self, attempt: Attempt) -> bool:
        """Return whether the code of an attempt has yet to end."""

    def cancel(self, attempt: Attempt, reason: str) -> None:
        """Cancel the code of an attempt."""


@dataclass(eq=False, slots=True)
class Attempt:
    """An attempt that a worker is running. It may go on after the server has given up on it.

    `calls` is set in a run. `is_dead` says that its worker has crashed.
    """

    activity: Activity
    worker: ActivityWorker
    token: bytes
    calls: AttemptCalls | None = None
    is_in_thread: bool = False
    is_dead: bool = False
    is_cancelled: bool = False

    @property
    def is_cut_off(self) -> bool:
        """Whether its heartbeats and its result no longer reach the server."""
        return self.is_dead or (self.calls is not None and self.calls.is_cut_off)


class Activity:
    """Runs a `ScheduleActivity` or `ScheduleLocalActivity` command until the workflow has its result."""

    def __init__(
        self, server: ActivityServer, workflow: ActivityOwner, command: Any, *, is_local: bool
    ) -> None:
        self.name: str = command.activity_type
        self.task_queue: str = workflow.task_queue if is_local else command.task_queue
        self.number = next(server.activity_numbers[self.name])
        """Counts the activities of this name, in all workflows."""
        self.is_local = is_local
        self.workflow = workflow
        self._server = server
        self._timers = server.timers
        self._command = command
        self.policy = retries.with_defaults(command.retry_policy)
        self._scheduled_at = self._timers.timestamp()
        self._attempt_number = 1
        self._faulted = 0
        self._attempt: Attempt | None = None
        self._last_failure: Failure | None = None
        self._failed_call: CallTag | None = None
        self._heartbeat: list[Payload] = []
        self._is_cancel_requested = self._is_resolved = False
        self._deadline = math.inf
        if limit := seconds(command.schedule_to_close_timeout):
            self._deadline = self._timers.now() + limit
            self._timers.add((self, "deadline"), limit, partial(self._time_out, retries.SCHEDULE_TO_CLOSE))
        self._enqueue()

    def _enqueue(self) -> None:
        self._server.queued.append(self)
        if limit := seconds(self._command.schedule_to_start_timeout):
            self._timers.add(self, limit, partial(self._time_out, retries.SCHEDULE_TO_START))

    def start(self, attempt: Attempt) -> Start:
        """Begin the next attempt, and return its task."""
        command, now = self._command, self._timers.timestamp()
        self._attempt = attempt
        self._timers.cancel(self)
        limit = seconds(command.start_to_close_timeout)
        if limit and self._timers.now() + limit < self._deadline:
            self._timers.add(self, limit - _DISPATCH_S, partial(self._time_out, retries.START_TO_CLOSE))
        self._expect_heartbeat()
        return Start(
            workflow_namespace=attempt.worker.namespace,
            workflow_type=self.workflow.start.workflow_type,
            workflow_execution=self.workflow.execution,
            activity_id=command.activity_id,
            activity_type=self.name,
            header_fields=command.headers,
            input=command.arguments,
            heartbeat_details=self._heartbeat,
            scheduled_time=self._scheduled_at,
            current_attempt_scheduled_time=now,
            started_time=now,
            attempt=self._attempt_number,
            schedule_to_close_timeout=command.schedule_to_close_timeout,
            start_to_close_timeout=command.start_to_close_timeout
            if limit
            else command.schedule_to_close_timeout,
            heartbeat_timeout=None if self.is_local else command.heartbeat_timeout,
            retry_policy=self.policy,
            is_local=self.is_local,
        )

    def describe(self, info: PendingActivityInfo) -> None:
        """Fill in what a client sees of it."""
        info.activity_id, info.activity_type.name = self._command.activity_id, self.name
        info.attempt, info.maximum_attempts = self._attempt_number, self.policy.maximum_attempts
        state = "SCHEDULED" if self._attempt is None else "STARTED"
        info.state = PendingActivityState.Value(f"PENDING_ACTIVITY_STATE_{state}")
        info.heartbeat_details.payloads.extend(self._heartbeat)
        if self._last_failure is not None:
            info.last_failure.CopyFrom(self._last_failure)

    def _expect_heartbeat(self) -> None:
        self._timers.cancel((self, "heartbeat"))
        if not self.is_local and (limit := seconds(self._command.heartbeat_timeout)):
            self._timers.add((self, "heartbeat"), limit, partial(self._time_out, retries.HEARTBEAT))

    # What the worker reports

    def heartbeat(self, attempt: Attempt, details: list[Payload]) -> None:
        """Record progress. Only the response to a heartbeat tells an attempt that it is no longer wanted."""
        if attempt is not self._attempt:
            attempt.worker.cancel(attempt, "NOT_FOUND")
        elif not attempt.is_cut_off:
            self._heartbeat = details
            self._expect_heartbeat()
            if self._is_cancel_requested:
                attempt.worker.cancel(attempt, "CANCELLED")

    def complete(self, attempt: Attempt, result: ActivityExecutionResult) -> None:
        """Take the result of an attempt, unless it comes too late."""
        if attempt is not self._attempt or attempt.is_cut_off:
            return
        match result.WhichOneof("status"):
            case "completed":
                self._end_attempt()
                self._resolve(ActivityResolution(completed=result.completed))
                self.close()
            case "failed":
                self._fail(result.failed.failure)
            case "cancelled" if self._is_cancel_requested:
                self._end_attempt()
                self._resolve_cancelled()
                self.close()
            case "cancelled":
                failure = Failure(message="the worker shut down before the activity completed")
                failure.application_failure_info.type = "WorkerShutdown"
                self._fail(failure)
            case _:
                self._server.lacks("the asynchronous completion of an activity")

    def lose_worker(self, attempt: Attempt) -> None:
        """Handle a crash. The server notices it only by a timeout, for a local activity that of its task."""
        attempt.is_dead = True
        if self.is_local and attempt is self._attempt:
            self._end_attempt()
            self._timers.add(self, seconds(self.workflow.start.workflow_task_timeout), self._enqueue)

    # Failures and retries

    def _time_out(self, kind: TimeoutType.ValueType) -> None:
        self._abandon(Observed.TIMEOUT)
        attempt = self._attempt
        # A thread is cancelled with an asynchronous exception, whose place would differ from run to run.
        if attempt is not None and attempt.worker.is_running(attempt) and not attempt.is_in_thread:
            delay = 0.0 if self.is_local else _CANCEL_AFTER_TIMEOUT_S
            self._timers.add(attempt, delay, partial(attempt.worker.cancel, attempt, "TIMED_OUT"))
        failure = retries.timed_out(kind)
        failure.timeout_failure_info.last_heartbeat_details.payloads.extend(self._heartbeat)
        if kind in {retries.START_TO_CLOSE, retries.HEARTBEAT}:
            self._fail(failure)
        else:
            self._end_attempt()
            self._give_up(failure, RetryState.RETRY_STATE_TIMEOUT)

    def _fail(self, failure: Failure) -> None:
        calls = self._end_attempt()
        state = retries.retry_state(
            self.policy, self._attempt_number, failure, self._deadline - self._timers.now()
        )
        if self._is_cancel_requested:
            state = RetryState.RETRY_STATE_CANCEL_REQUESTED
        if state != RetryState.RETRY_STATE_IN_PROGRESS:
            self._give_up(failure, state)
            return
        delay = retries.backoff(self.policy, self._attempt_number, failure)
        self._last_failure = failure
        self._attempt_number += 1
        self._faulted = self._faulted + 1 if calls is not None and calls.fault is not None else 0
        has_limit = self.policy.maximum_attempts or self._deadline < math.inf
        if calls is not None and self._faulted >= _FAULTED_MAX:
            self._skip_attempts(calls, failure, delay)
        elif self._attempt_number > _FAILED_MAX and not has_limit:
            self._retry_forever(failure)
        else:
            self._timers.add(self, delay, self._enqueue)

    def _skip_attempts(self, calls: AttemptCalls, failure: Failure, delay: float) -> None:
        """Go to where a lasting fault leads: the last attempt, the deadline, or the end of the outage."""
        self._faulted = 0
        time_left = self._deadline - self._timers.now()
        if self.policy.maximum_attempts:
            self._attempt_number = self.policy.maximum_attempts
            self._timers.add(self, delay, self._enqueue)
        elif time_left <= _DEADLINE_MAX_S:
            give_up = partial(self._give_up, failure, RetryState.RETRY_STATE_TIMEOUT)
            self._timers.add(self, time_left - delay, give_up)
        elif calls.is_rejected:
            self._retry_forever(failure)
        else:
            self._timers.add(self, _OUTAGE_S, calls.end_fault)
            self._timers.add(self, _OUTAGE_S, self._enqueue)

    def _retry_forever(self, failure: Failure) -> None:
        """Make no more attempts. A timer of the workflow may still cancel the activity."""
        self.workflow.waits_for[self] = (
            f"retries the activity {self.name} forever ({retries.summary(failure)})"
        )

    def _give_up(self, failure: Failure, state: RetryState.ValueType) -> None:
        if failure.HasField("timeout_failure_info"):
            info = failure.timeout_failure_info
            if state == RetryState.RETRY_STATE_TIMEOUT and info.timeout_type != retries.SCHEDULE_TO_START:
                info.timeout_type = retries.SCHEDULE_TO_CLOSE
            if self._last_failure is not None and self._last_failure is not failure and not self.is_local:
                failure.cause.CopyFrom(self._last_failure)
        resolution = ActivityResolution()
        resolution.failed.failure.CopyFrom(self._activity_error("Activity task failed", failure, state))
        self._resolve(resolution)
        self.close()

    def _activity_error(self, message: str, cause: Failure, state: RetryState.ValueType) -> Failure:
        failure = Failure(message=message, cause=cause)
        if self._failed_call is not None:
            failure.cause.source = f"{CALL_SOURCE}{self._failed_call.text}"
        if self.is_local and cause.HasField("application_failure_info"):
            return failure.cause  # the SDK wraps only the timeout and the cancellation of a local activity
        info = failure.activity_failure_info
        info.activity_type.name = self.name
        info.activity_id = self._command.activity_id
        info.retry_state = RetryState.RETRY_STATE_CANCEL_REQUESTED if self.is_local else state
        return failure

    # The end

    def request_cancel(self) -> None:
        """Handle the workflow's request to cancel, as the `cancellation_type` says."""
        kind, attempt = self._command.cancellation_type, self._attempt
        if attempt is None or kind != ActivityCancellationType.WAIT_CANCELLATION_COMPLETED:
            self._abandon(Observed.CANCELLED)
            self._resolve_cancelled()
        if kind == ActivityCancellationType.ABANDON:
            return
        self._is_cancel_requested = True
        if attempt is None:
            self.close()
        elif self.is_local:
            attempt.worker.cancel(attempt, "CANCELLED")

    def _resolve_cancelled(self) -> None:
        state = RetryState.RETRY_STATE_CANCEL_REQUESTED
        resolution = ActivityResolution()
        resolution.cancelled.failure.CopyFrom(
            self._activity_error("Activity cancelled", retries.cancelled(), state)
        )
        self._resolve(resolution)

    def _resolve(self, resolution: ActivityResolution) -> None:
        if not self._is_resolved:
            self._is_resolved = True
            self.workflow.tasks.add(
                resolve_activity=ResolveActivity(seq=self._command.seq, result=resolution)
            )

    def _abandon(self, how: Observed) -> None:
        """Record that the workflow goes on without the result of the running attempt."""
        attempt = self._attempt
        if attempt is not None and attempt.calls is not None:
            if not attempt.is_dead:
                attempt.calls.abandon(how)
            self._failed_call = attempt.calls.failed_call

    def _end_attempt(self) -> AttemptCalls | None:
        calls = None if self._attempt is None else self._attempt.calls
        if calls is not None:
            self._failed_call = calls.failed_call
            if calls.repetitions >= _REPETITIONS_MAX and not calls.is_rejected:
                calls.end_fault()
        self._attempt = None
        self._timers.cancel(self)
        self._timers.cancel((self, "heartbeat"))
        return calls

    def close(self) -> None:
        """Start no more attempts. One that is running goes on."""
        self._end_attempt()
        self._timers.cancel((self, "deadline"))
        self.workflow.activities.pop(self._command.seq, None)
        self.workflow.waits_for.pop(self, None)
        if self in self._server.queued:
            self._server.queued.remove(self)
