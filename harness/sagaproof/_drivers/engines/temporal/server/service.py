"""The requests of clients. Each method with the prefix `_on_` is the RPC of that name."""

import asyncio
from collections.abc import Callable
from typing import Any, Final

from temporalio.api.common.v1 import GrpcStatus, WorkflowExecution
from temporalio.api.errordetails.v1 import WorkflowExecutionAlreadyStartedFailure
from temporalio.bridge.proto import workflow_activation as jobs
from temporalio.bridge.proto.workflow_activation import InitializeWorkflow
from temporalio.client import WorkflowExecutionStatus as Status
from temporalio.client import WorkflowHistoryEventFilterType, WorkflowUpdateStage
from temporalio.common import QueryRejectCondition, WorkflowIDConflictPolicy
from temporalio.service import RPCError, RPCStatusCode

from sagaproof._drivers.engines.temporal.server.server import Server
from sagaproof._drivers.engines.temporal.server.timers import seconds
from sagaproof._drivers.engines.temporal.server.workflow import Update, Workflow
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof.errors import UsageError

_POLL_S: Final = 0.1
_QUICK_POLLS: Final = 20
"""This many equal reads in a row take `_POLL_S` each. After that, each takes twice as long as the last."""

_IDLE_MAX_S: Final = 5.0
"""Outside a run, the real time for which a request waits on a server that has nothing to do."""

_READS: Final = frozenset({"query_workflow", "describe_workflow_execution"})


class Service:
    """Responds to the requests of all clients of a test."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._last_reads: dict[bytes, tuple[object, int]] = {}

    async def call(self, rpc: str, request: Any, response: Any) -> None:
        """Fill in the response to a request. Raises `RPCError` as the real server would."""
        server = self._server
        server.require_one_loop()
        handle = getattr(self, f"_on_{rpc}", None)
        if handle is None:
            server.lacks(f"the request {rpc}")
        if namespace := getattr(request, "namespace", ""):
            server.allow_one("namespace", namespace)
        server.check_size(request.ByteSize(), f"the request {rpc}")
        # A message that arrived during a workflow task would be lost if that task closed the workflow.
        await self._until(lambda: not any(run.tasks.is_running for run in server.workflows.values()))
        assert handle is not None
        await handle(request, response)
        await self._until(lambda: True)
        if rpc in _READS:
            await self._slow_down_polling(request.SerializeToString(deterministic=True), response)

    async def _slow_down_polling(self, request: bytes, response: object) -> None:
        """Delay a read that shows nothing new. A test that polls without a pause would stop the clock."""
        server = self._server
        last_response, repeats = self._last_reads.get(request, (None, 0))
        repeats = repeats + 1 if last_response == response else 0
        self._last_reads[request] = (response, repeats)
        if not repeats:
            return
        # The retries of an activity may take hours, which would need too many reads.
        delay = _POLL_S * 2 ** min(max(0, repeats - _QUICK_POLLS), 16)
        before = server.event_count
        await server.until(lambda: server.is_stopped or server.event_count > before, delay)

    async def _until(self, is_ready: Callable[[], bool]) -> None:
        """Wait for a state. Raises `UsageError` if the server stops, or can never reach it."""
        server = self._server
        server.advance()
        patience = _IDLE_MAX_S if run_of_thread() is None else None  # in a run, the driver watches for that
        while not await server.until(lambda: server.is_stopped or is_ready(), patience):
            if run_of_thread() is not None:
                patience = None
            elif server.is_idle:
                server.stop(stuck="waits for a worker or a message that never comes")
        if server.is_stopped:
            raise server.error or UsageError(
                f"a workflow of the test {server.stuck or 'was stopped'}",
                advice="Check that the test passes without @explore.",
            )

    def _find(self, execution: WorkflowExecution, *, must_be_open: bool = False) -> Workflow:
        run = self._server.find(execution.workflow_id, execution.run_id)
        if run is None:
            raise RPCError(
                f"workflow not found for ID: {execution.workflow_id}", RPCStatusCode.NOT_FOUND, b""
            )
        if must_be_open and not run.is_open:
            raise RPCError("workflow execution already completed", RPCStatusCode.NOT_FOUND, b"")
        return run

    # Starting

    def _start(self, request: Any, response: Any, default_policy: WorkflowIDConflictPolicy) -> Workflow:
        run = self._server.find(request.workflow_id)
        policy = request.workflow_id_conflict_policy or default_policy
        if run is not None and run.is_open and policy == WorkflowIDConflictPolicy.USE_EXISTING:
            response.run_id = run.execution.run_id
            return run
        if run is not None and run.is_open and policy == WorkflowIDConflictPolicy.TERMINATE_EXISTING:
            run.terminate("a new workflow took its id")
        elif run is not None and not self._server.is_id_free(
            request.workflow_id, request.workflow_id_reuse_policy
        ):
            status = GrpcStatus(code=RPCStatusCode.ALREADY_EXISTS)
            status.details.add().Pack(WorkflowExecutionAlreadyStartedFailure(run_id=run.execution.run_id))
            raise RPCError(
                "the workflow id is in use", RPCStatusCode.ALREADY_EXISTS, status.SerializeToString()
            )
        start = InitializeWorkflow(
            workflow_type=request.workflow_type.name,
            arguments=request.input.payloads,
            headers=request.header.fields,
            memo=request.memo,
            search_attributes=request.search_attributes,
        )
        run = self._server.start(
            start, request, request.task_queue.name, seconds(request.workflow_start_delay)
        )
        response.run_id, response.started = run.execution.run_id, True
        return run

    async def _on_start_workflow_execution(self, request: Any, response: Any) -> None:
        self._start(request, response, WorkflowIDConflictPolicy.FAIL)

    async def _on_signal_with_start_workflow_execution(self, request: Any, response: Any) -> None:
        run = self._start(request, response, WorkflowIDConflictPolicy.USE_EXISTING)
        _signal(run, request, request.signal_input)

    async def _on_execute_multi_operation(self, request: Any, response: Any) -> None:
        start, update = request.operations
        self._start(
            start.start_workflow, response.responses.add().start_workflow, WorkflowIDConflictPolicy.FAIL
        )
        await self._on_update_workflow_execution(
            update.update_workflow, response.responses.add().update_workflow
        )

    # Messages

    async def _on_signal_workflow_execution(self, request: Any, _response: Any) -> None:
        _signal(self._find(request.workflow_execution, must_be_open=True), request, request.input)

    async def _on_request_cancel_workflow_execution(self, request: Any, _response: Any) -> None:
        self._find(request.workflow_execution).request_cancel()

    async def _on_terminate_workflow_execution(self, request: Any, _response: Any) -> None:
        self._find(request.workflow_execution, must_be_open=True).terminate(request.reason)

    async def _on_update_workflow_execution(self, request: Any, response: Any) -> None:
        run = self._find(request.workflow_execution)
        update_id, given = request.request.meta.update_id, request.request.input
        earlier = run.updates.get(update_id)
        if earlier is None or (earlier.outcome is not None and not earlier.is_accepted):
            run.updates[update_id] = Update()
            job = jobs.DoUpdate(
                id=update_id,
                protocol_instance_id=update_id,
                name=given.name,
                input=given.args.payloads,
                headers=given.header.fields,
                run_validator=True,
            )
            run.tasks.add(do_update=job)
        update = run.updates[update_id]
        await self._until(lambda: update.is_accepted or update.outcome is not None or not run.is_open)
        if not update.is_accepted and update.outcome is None:
            self._find(run.execution, must_be_open=True)
        response.update_ref.workflow_execution.CopyFrom(run.execution)
        response.stage = WorkflowUpdateStage.ACCEPTED  # the client polls for the outcome if it wants it
        if update.outcome is not None:
            response.stage = WorkflowUpdateStage.COMPLETED
            response.outcome.CopyFrom(update.outcome)

    async def _on_poll_workflow_execution_update(self, request: Any, response: Any) -> None:
        update = self._find(request.update_ref.workflow_execution).updates.get(request.update_ref.update_id)
        if update is None:
            raise RPCError("update not found", RPCStatusCode.NOT_FOUND, b"")
        await self._until(lambda: update.outcome is not None)
        response.outcome.CopyFrom(update.outcome)

    # Reading

    async def _on_query_workflow(self, request: Any, response: Any) -> None:
        run, condition = self._find(request.execution), request.query_reject_condition
        is_unclean = (
            condition == QueryRejectCondition.NOT_COMPLETED_CLEANLY and run.status is not Status.COMPLETED
        )
        if not run.is_open and (condition == QueryRejectCondition.NOT_OPEN or is_unclean):
            response.query_rejected.status = run.status
            return
        query = jobs.QueryWorkflow(
            query_id=str(next(self._server.numbers)),
            query_type=request.query.query_type,
            arguments=request.query.query_args.payloads,
            headers=request.query.header.fields,
        )
        run.tasks.add(query_workflow=query)
        await self._until(lambda: query.query_id in run.query_results)
        result = run.query_results.pop(query.query_id)
        if result.HasField("failed"):
            raise RPCError(result.failed.message, RPCStatusCode.INVALID_ARGUMENT, b"")
        response.query_result.payloads.append(result.succeeded.response)

    async def _on_describe_workflow_execution(self, request: Any, response: Any) -> None:
        run, info = self._find(request.execution), response.workflow_execution_info
        info.execution.CopyFrom(run.execution)
        info.type.name = run.start.workflow_type
        info.status = run.status
        info.task_queue = run.task_queue
        info.history_length = run.tasks.history_length
        info.start_time.CopyFrom(run.start.start_time)
        info.memo.CopyFrom(run.start.memo)
        info.search_attributes.CopyFrom(run.start.search_attributes)
        if not run.is_open:
            info.close_time.CopyFrom(run.closed_at)
        if run.start.HasField("parent_workflow_info"):
            info.parent_execution.workflow_id = run.start.parent_workflow_info.workflow_id
            info.parent_execution.run_id = run.start.parent_workflow_info.run_id
        for activity in run.activities.values():
            if not activity.is_local:
                activity.describe(response.pending_activities.add())

    async def _on_get_workflow_execution_history(self, request: Any, response: Any) -> None:
        if request.history_event_filter_type != WorkflowHistoryEventFilterType.CLOSE_EVENT:
            self._server.lacks("the event history of a workflow")
        run = self._find(request.execution)
        await self._until(lambda: not run.is_open)
        event = response.history.events.add()
        attributes = getattr(event, f"workflow_execution_{run.status.name.lower()}_event_attributes")
        attributes.SetInParent()
        if run.successor is not None:
            attributes.new_execution_run_id = run.successor.execution.run_id
        if run.status is Status.COMPLETED:
            attributes.result.payloads.append(run.result)
        elif run.status is Status.FAILED:
            attributes.failure.CopyFrom(run.failure)
        elif run.status is Status.TERMINATED:
            attributes.reason = run.failure.message

    async def _on_check(self, _request: Any, response: Any) -> None:
        response.status = response.SERVING

    # Requests of a test environment

    async def _on_add_search_attributes(self, _request: Any, _response: Any) -> None:
        """Every search attribute is accepted."""

    async def _on_lock_time_skipping(self, _request: Any, _response: Any) -> None:
        """Virtual time passes only while the test waits, so it needs no lock."""

    _on_unlock_time_skipping = _on_lock_time_skipping

    async def _on_unlock_time_skipping_with_sleep(self, request: Any, _response: Any) -> None:
        woken = asyncio.Event()
        self._server.timers.add(woken, seconds(request.duration), woken.set)
        await self._until(woken.is_set)

    async def _on_get_current_time(self, _request: Any, response: Any) -> None:
        response.time.CopyFrom(self._server.timers.timestamp())


def _signal(run: Workflow, request: Any, arguments: Any) -> None:
    signal = jobs.SignalWorkflow(
        signal_name=request.signal_name, input=arguments.payloads, headers=request.header.fields
    )
    run.tasks.add(signal_workflow=signal)
