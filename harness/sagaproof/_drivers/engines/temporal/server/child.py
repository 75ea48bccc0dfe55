"""The link between a parent workflow and one of its children."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from temporalio.api.common.v1 import Memo, SearchAttributes
from temporalio.api.enums.v1 import RetryState
from temporalio.api.failure.v1 import Failure
from temporalio.bridge.proto import child_workflow
from temporalio.bridge.proto import workflow_activation as jobs
from temporalio.bridge.proto.child_workflow import ChildWorkflowCancellationType, ParentClosePolicy
from temporalio.bridge.proto.workflow_commands import StartChildWorkflowExecution
from temporalio.client import WorkflowExecutionStatus as Status

from sagaproof._drivers.engines.temporal.server import retries
from sagaproof._drivers.engines.temporal.server.workflow_tasks import InitializeWorkflow

if TYPE_CHECKING:
    from sagaproof._drivers.engines.temporal.server.workflow import Workflow


def search_attributes_of(command: Any) -> SearchAttributes:
    """Return the search attributes of a command. Older versions of the SDK have them as a plain map."""
    given = command.search_attributes
    return given if isinstance(given, SearchAttributes) else SearchAttributes(indexed_fields=given)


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
                search_attributes=search_attributes_of(command),
            )
            start.parent_workflow_info.namespace = command.namespace
            start.parent_workflow_info.workflow_id = parent.execution.workflow_id
            start.parent_workflow_info.run_id = parent.execution.run_id
            if hasattr(start, "root_workflow"):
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
