"""One run of a workflow: its commands, the messages that it gets, its children, and how it closes."""

import math
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Protocol
from uuid import NAMESPACE_OID, uuid5

from temporalio.api.common.v1 import Memo, Payload, Payloads, WorkflowExecution
from temporalio.api.enums.v1 import RetryState
from temporalio.api.failure.v1 import Failure, TerminatedFailureInfo
from temporalio.api.update.v1 import Outcome
from temporalio.bridge.proto import child_workflow
from temporalio.bridge.proto import workflow_activation as jobs
from temporalio.bridge.proto import workflow_commands as commands
from temporalio.bridge.proto.child_workflow import ChildWorkflowCancellationType, ParentClosePolicy
from temporalio.bridge.proto.workflow_activation import InitializeWorkflow
from temporalio.bridge.proto.workflow_commands import StartChildWorkflowExecution
from temporalio.client import WorkflowExecutionStatus as Status

from sagaproof._drivers.engines.temporal.server import retries
from sagaproof._drivers.engines.temporal.server.activity import Activity, ActivityServer
from sagaproof._drivers.engines.temporal.server.timers import seconds
from sagaproof._drivers.engines.temporal.server.workflow_tasks import WorkflowTasks

_TASK_TIMEOUT_S: Final = 10
_CLOSING: Final = frozenset(
    f"{verb}_workflow_execution" for verb in ("complete", "fail", "cancel", "continue_as_new")
)


@dataclass(slots=True)
class Update:
    """The progress of an update. One that its validator rejects has an outcome but is not accepted."""

    is_accepted: bool = False
    outcome: Outcome | None = None


class WorkflowServer(ActivityServer, Protocol):
    """The part of the server that workflows use."""

    workflows: dict[str, Workflow]

    def find(self, workflow_id: str, run_id: str = "") -> Workflow | None:
        """Return a run of a workflow."""

    def is_id_free(self, workflow_id: str, reuse_policy: int) -> bool:
        """Return whether a new workflow may have this id."""

    def start(self, start: InitializeWorkflow, request: Any, task_queue: str) -> Workflow:
        """Start a workflow."""

    def fail_task(self, workflow_type: str, error_type: str, text: str) -> None:
        """Handle a workflow task that failed."""


class Workflow:
    """A run of a workflow. A retry or a continue-as-new is another run, its `successor`.

    `on_close` is called with the last run. `waits_for` describes the activities that will never end.
    """

    def __init__(
        self,
        server: WorkflowServer,
        start: InitializeWorkflow,
        task_queue: str,
        *,
        delay: float = 0.0,
        previous: Workflow | None = None,
    ) -> None:
        run_id = uuid5(NAMESPACE_OID, str(len(server.workflows)))
        self.server = server
        self.start = start
        self.task_queue = task_queue
        self.execution = WorkflowExecution(workflow_id=start.workflow_id, run_id=str(run_id))
        self.status = Status.RUNNING
        self.result = Payload()
        self.failure = Failure()
        self.retry_state: RetryState.ValueType = RetryState.RETRY_STATE_RETRY_POLICY_NOT_SET
        self.closed_at: Any = None
        self.successor: Workflow | None = None
        self.on_close: Callable[[Workflow], None] | None = None if previous is None else previous.on_close
        self.tasks = WorkflowTasks(
            str(run_id),
            start.workflow_type,
            server.timers,
            is_open=lambda: self.is_open,
            fail_task=server.fail_task,
        )
        self.activities: dict[int, Activity] = {}
        self.children: dict[int, Child] = {}
        self.updates: dict[str, Update] = {}
        self.update_failures: list[Failure] = []
        self.query_results: dict[str, commands.QueryResult] = {}
        self.waits_for: dict[Activity, str] = {}
        self._timers: set[int] = set()
        self._is_cancel_requested = False
        now = server.timers.now()
        own_deadline = now + delay + (seconds(start.workflow_execution_timeout) or math.inf)
        self.deadline: float = own_deadline if previous is None else previous.deadline

        start.attempt = start.attempt or 1
        start.randomness_seed = run_id.int % 2**63
        start.first_execution_run_id = start.first_execution_run_id or str(run_id)
        start.start_time.CopyFrom(server.timers.timestamp())
        if not seconds(start.workflow_task_timeout):
            start.workflow_task_timeout.FromSeconds(_TASK_TIMEOUT_S)
        server.workflows[str(run_id)] = self
        self.tasks.add_start(start)
        self.is_delayed = delay > 0
        if self.is_delayed:
            server.timers.add(self, delay, self._end_delay)
        limit = min(self.deadline - now, delay + (seconds(start.workflow_run_timeout) or math.inf))
        if limit < math.inf:
            failure = retries.timed_out(retries.START_TO_CLOSE, of="workflow")
            server.timers.add(self, limit, partial(self._fail, Status.TIMED_OUT, failure))

    def _end_delay(self) -> None:
        self.is_delayed = False

    @property
    def is_open(self) -> bool:
        """Whether this run has not closed."""
        return self.status is Status.RUNNING

    def last_run(self) -> Workflow:
        """Return the latest run that continues this one."""
        run = self
        while run.successor is not None:
            run = run.successor
        return run

    # Messages

    def request_cancel(self) -> None:
        """Ask the workflow to cancel itself. Only the first request is delivered."""
        if not self._is_cancel_requested:
            self._is_cancel_requested = True
            self.tasks.add(cancel_workflow=jobs.CancelWorkflow())

    def terminate(self, reason: str) -> None:
        """Close the workflow without running any more of its code."""
        if self.is_open:
            self.failure = Failure(message=reason, terminated_failure_info=TerminatedFailureInfo())
            self._close(Status.TERMINATED)

    # Commands

    def carry_out(self, given: list[commands.WorkflowCommand]) -> None:
        """Carry out the commands of an activation. A handler may finish after the workflow has returned."""
        for command in sorted(given, key=lambda one: one.WhichOneof("variant") in _CLOSING):
            kind = str(command.WhichOneof("variant"))
            handle = getattr(self, f"_on_{kind}", None)
            if handle is None:
                self.server.lacks(f"the workflow command {kind}")
            elif self.is_open or kind == "respond_to_query":
                handle(getattr(command, kind))

    def _on_start_timer(self, command: commands.StartTimer) -> None:
        fire = partial(self.tasks.add, fire_timer=jobs.FireTimer(seq=command.seq))
        self._timers.add(command.seq)
        self.server.timers.add((self, command.seq), seconds(command.start_to_fire_timeout), fire)

    def _on_cancel_timer(self, command: commands.CancelTimer) -> None:
        self.server.timers.cancel((self, command.seq))

    def _on_schedule_activity(self, command: commands.ScheduleActivity) -> None:
        self.activities[command.seq] = Activity(self.server, self, command, is_local=False)

    def _on_schedule_local_activity(self, command: commands.ScheduleLocalActivity) -> None:
        self.activities[command.seq] = Activity(self.server, self, command, is_local=True)

    def _on_request_cancel_activity(self, command: commands.RequestCancelActivity) -> None:
        if command.seq in self.activities:
            self.activities[command.seq].request_cancel()

    _on_request_cancel_local_activity = _on_request_cancel_activity

    def _on_start_child_workflow_execution(self, command: commands.StartChildWorkflowExecution) -> None:
        Child(self, command).start()

    def _on_cancel_child_workflow_execution(self, command: commands.CancelChildWorkflowExecution) -> None:
        if command.child_workflow_seq in self.children:
            self.children[command.child_workflow_seq].request_cancel()

    def _on_signal_external_workflow_execution(
        self, command: commands.SignalExternalWorkflowExecution
    ) -> None:
        job = jobs.ResolveSignalExternalWorkflow(seq=command.seq)
        if target := self._external(command, job.failure):
            signal = jobs.SignalWorkflow(
                signal_name=command.signal_name, input=command.args, headers=command.headers
            )
            target.tasks.add(signal_workflow=signal)
        self.tasks.add(resolve_signal_external_workflow=job)

    def _on_request_cancel_external_workflow_execution(
        self, command: commands.RequestCancelExternalWorkflowExecution
    ) -> None:
        job = jobs.ResolveRequestCancelExternalWorkflow(seq=command.seq)
        if target := self._external(command, job.failure):
            target.request_cancel()
        self.tasks.add(resolve_request_cancel_external_workflow=job)

    def _external(self, command: Any, failure: Failure) -> Workflow | None:
        """Return the open workflow that a command names, or fill in `failure`."""
        named = command.workflow_execution
        target = self.server.find(named.workflow_id or command.child_workflow_id, named.run_id)
        if target is not None and target.is_open:
            return target
        failure.message = "the external workflow was not found"
        failure.application_failure_info.type = "ExternalWorkflowExecutionNotFound"
        return None

    def _on_cancel_signal_workflow(self, _command: commands.CancelSignalWorkflow) -> None:
        """The signal has been delivered already."""

    def _on_set_patch_marker(self, _command: commands.SetPatchMarker) -> None:
        """A marker matters only in a replay, for which `WorkflowTasks` records it."""

    def _on_upsert_workflow_search_attributes(self, command: commands.UpsertWorkflowSearchAttributes) -> None:
        self.start.search_attributes.MergeFrom(command.search_attributes)

    def _on_modify_workflow_properties(self, command: commands.ModifyWorkflowProperties) -> None:
        self.start.memo.MergeFrom(command.upserted_memo)

    def _on_respond_to_query(self, command: commands.QueryResult) -> None:
        self.query_results[command.query_id] = command

    def _on_update_response(self, command: commands.UpdateResponse) -> None:
        update = self.updates[command.protocol_instance_id]
        if command.HasField("accepted"):
            update.is_accepted = True
        elif command.HasField("rejected"):
            update.outcome = Outcome(failure=command.rejected)
            if update.is_accepted:
                self.update_failures.append(command.rejected)
        else:
            update.outcome = Outcome(success=Payloads(payloads=[command.completed]))

    def _on_complete_workflow_execution(self, command: commands.CompleteWorkflowExecution) -> None:
        self.result = command.result
        self._close(Status.COMPLETED)

    def _on_fail_workflow_execution(self, command: commands.FailWorkflowExecution) -> None:
        self._fail(Status.FAILED, command.failure)

    def _on_cancel_workflow_execution(self, _command: commands.CancelWorkflowExecution) -> None:
        self.failure = retries.cancelled()
        self._close(Status.CANCELED)

    def _on_continue_as_new_workflow_execution(
        self, command: commands.ContinueAsNewWorkflowExecution
    ) -> None:
        start = deepcopy(self.start)
        for name in ("arguments", "headers", "attempt", "continued_failure"):
            start.ClearField(name)
        start.MergeFrom(
            InitializeWorkflow(
                workflow_type=command.workflow_type,
                arguments=command.arguments,
                headers=command.headers,
                search_attributes=command.search_attributes,
            )
        )
        for key, value in command.memo.items():
            start.memo.fields[key].CopyFrom(value)
        delay = 0.0
        for field, given in command.ListFields():
            if field.name in {"workflow_run_timeout", "workflow_task_timeout", "retry_policy"}:
                getattr(start, field.name).CopyFrom(given)
            elif field.name == "backoff_start_interval":
                delay = seconds(given)
        self._continue(start, command.task_queue or self.task_queue, delay)
        self._close(Status.CONTINUED_AS_NEW)

    # Closing

    def _fail(self, status: Status, failure: Failure) -> None:
        self.failure = failure
        if self.start.HasField("retry_policy"):
            policy, attempt = retries.with_defaults(self.start.retry_policy), self.start.attempt
            self.retry_state = retries.retry_state(
                policy, attempt, failure, self.deadline - self.server.timers.now()
            )
            if self.retry_state == RetryState.RETRY_STATE_IN_PROGRESS:
                start = deepcopy(self.start)
                start.attempt += 1
                start.continued_failure.CopyFrom(failure)
                self._continue(start, self.task_queue, retries.backoff(policy, attempt, failure))
        self._close(status)

    def _continue(self, start: InitializeWorkflow, task_queue: str, delay: float) -> None:
        start.continued_from_execution_run_id = self.execution.run_id
        self.successor = Workflow(self.server, start, task_queue, delay=delay, previous=self)

    def _close(self, status: Status) -> None:
        self.status, self.closed_at, self.is_delayed = status, self.server.timers.timestamp(), False
        self.server.timers.cancel(self)
        for seq in self._timers:
            self.server.timers.cancel((self, seq))
        for activity in list(self.activities.values()):
            activity.close()
        for child in list(self.children.values()):
            child.close_with_parent()
        for update in self.updates.values():
            if update.is_accepted and update.outcome is None:
                update.outcome = Outcome(failure=Failure(message="the workflow completed before the update"))
                update.outcome.failure.application_failure_info.type = "AcceptedUpdateCompletedWorkflow"
                update.outcome.failure.application_failure_info.non_retryable = True
        if self.successor is None and self.on_close is not None:
            self.on_close(self)


class Child:
    """Starts a child workflow, and reports its start and its end to the parent."""

    _first_run: Workflow

    def __init__(self, parent: Workflow, command: StartChildWorkflowExecution) -> None:
        self._parent = parent
        self._command = command
        self._is_resolved = False

    def start(self) -> None:
        """Start the child, unless its id is taken."""
        parent, command = self._parent, self._command
        job = jobs.ResolveChildWorkflowExecutionStart(seq=command.seq)
        if parent.server.is_id_free(command.workflow_id, command.workflow_id_reuse_policy):
            start = InitializeWorkflow(
                workflow_type=command.workflow_type,
                arguments=command.input,
                headers=command.headers,
                memo=Memo(fields=command.memo),
                search_attributes=command.search_attributes,
            )
            start.parent_workflow_info.namespace = command.namespace
            start.parent_workflow_info.workflow_id = parent.execution.workflow_id
            start.parent_workflow_info.run_id = parent.execution.run_id
            is_nested = parent.start.HasField("root_workflow")
            start.root_workflow.CopyFrom(parent.start.root_workflow if is_nested else parent.execution)
            self._first_run = parent.server.start(start, command, command.task_queue)
            self._first_run.on_close = self._report_end
            parent.children[command.seq] = self
            job.succeeded.run_id = self._first_run.execution.run_id
        else:
            causes = child_workflow.StartChildWorkflowExecutionFailedCause
            job.failed.cause = causes.START_CHILD_WORKFLOW_EXECUTION_FAILED_CAUSE_WORKFLOW_ALREADY_EXISTS
            job.failed.workflow_id = command.workflow_id
            job.failed.workflow_type = command.workflow_type
        parent.tasks.add(resolve_child_workflow_execution_start=job)

    def request_cancel(self) -> None:
        """Handle the parent's request to cancel, as the `cancellation_type` says."""
        kind, run = self._command.cancellation_type, self._first_run.last_run()
        if kind != ChildWorkflowCancellationType.ABANDON:
            run.request_cancel()
        if kind in {ChildWorkflowCancellationType.ABANDON, ChildWorkflowCancellationType.TRY_CANCEL}:
            self._resolve(
                cancelled=child_workflow.Cancellation(failure=self._error(run, retries.cancelled()))
            )

    def close_with_parent(self) -> None:
        """Apply the `parent_close_policy`."""
        policy, run = self._command.parent_close_policy, self._first_run.last_run()
        if policy == ParentClosePolicy.PARENT_CLOSE_POLICY_REQUEST_CANCEL:
            run.request_cancel()
        elif policy != ParentClosePolicy.PARENT_CLOSE_POLICY_ABANDON:
            run.terminate("by parent close policy")

    def _report_end(self, run: Workflow) -> None:
        del self._parent.children[self._command.seq]
        if run.status is Status.COMPLETED:
            self._resolve(completed=child_workflow.Success(result=run.result))
        elif run.status is Status.CANCELED:
            self._resolve(cancelled=child_workflow.Cancellation(failure=self._error(run, run.failure)))
        else:
            self._resolve(failed=child_workflow.Failure(failure=self._error(run, run.failure)))

    def _error(self, run: Workflow, cause: Failure) -> Failure:
        failure = Failure(message="Child Workflow execution failed", cause=cause)
        info = failure.child_workflow_execution_failure_info
        info.namespace = self._command.namespace
        info.workflow_execution.CopyFrom(run.execution)
        info.workflow_type.name = run.start.workflow_type
        is_final = cause.HasField("canceled_failure_info") or cause.HasField("terminated_failure_info")
        info.retry_state = RetryState.RETRY_STATE_NON_RETRYABLE_FAILURE if is_final else run.retry_state
        return failure

    def _resolve(self, **variant: Any) -> None:
        if not self._is_resolved:
            self._is_resolved = True
            result = child_workflow.ChildWorkflowResult(**variant)
            job = jobs.ResolveChildWorkflowExecution(seq=self._command.seq, result=result)
            self._parent.tasks.add(resolve_child_workflow_execution=job)
