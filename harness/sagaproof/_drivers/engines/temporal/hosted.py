"""Run the workflow that `saga=` names inside its test, on the stand-in for the server.

The run begins when the test starts the workflow. Unlike with a function, the test goes on meanwhile, because
it may send signals and updates. It is held back only when it would learn that the workflow has closed, or
would stop a worker that the workflow still needs.
"""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, suppress
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from temporalio.client import Client, WorkflowExecutionStatus, WorkflowFailureError
from temporalio.service import RPCError
from temporalio.worker import Worker

from sagaproof._drivers.engines.temporal import compat
from sagaproof._drivers.engines.temporal.activity_calls import ActivityCalls
from sagaproof._drivers.engines.temporal.server.server import Server
from sagaproof._drivers.engines.temporal.server.service import Service
from sagaproof._drivers.engines.temporal.workflow_class import WorkflowClass
from sagaproof._drivers.engines.temporal.workflow_run import WorkflowRun
from sagaproof._drivers.existing_test import HostedSaga, RunFinished, TestCall, TestRuns, complete
from sagaproof._inject.attempts import current_attempt
from sagaproof._model.claim import Claim
from sagaproof._model.fault_table import FAULTS
from sagaproof._sandbox.call_sites import caller_site
from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof._sandbox.thread_pools import lockstep
from sagaproof._wire.declarations import ACTIVITIES
from sagaproof.errors import UsageError

_MESSAGES: Final = frozenset(
    f"{verb}_workflow_execution" for verb in ("signal", "update", "request_cancel", "terminate")
)


class _Message(NamedTuple):
    """A request by which the test acts on the workflow."""

    rpc: str
    request: Any
    response_type: type


@dataclass(slots=True)
class _Test:
    """The state of one execution of the test.

    Attributes:
        body: The task of the test body.
        runner: The task in which the runner makes the run.
        root: The task that follows the workflow in the current process.
        sender: The task that sends the remaining messages, once the test has stopped sending them.
    """

    server: Server
    service: Service
    activities: ActivityCalls
    client: Client | None = None
    workflow_id: str = ""
    run: WorkflowRun | None = None
    body: asyncio.Future[Any] | None = None
    runner: asyncio.Task[None] | None = None
    root: asyncio.Task[Any] | None = None
    sender: asyncio.Task[None] | None = None
    messages: list[_Message] = field(default_factory=list)
    stops_worker: bool = False

    @property
    def is_in_run(self) -> bool:
        return self.runner is not None and not self.runner.done()


class HostedWorkflow(HostedSaga):
    """A test that starts the Temporal workflow which `saga=` names."""

    _test: _Test

    def __init__(
        self,
        body: Callable[..., Any],
        runs: TestRuns,
        saga: WorkflowClass,
        claim: Callable[[Any], object] | None,
    ) -> None:
        self._definition = compat.workflow_definition(saga.cls)
        super().__init__(body, runs, self._definition.run_fn, claim, self._call_saga)
        if self._claimed_arguments:
            raise UsageError(
                f"claim= takes the argument {self._claimed_arguments[0]!r}, but the saga is a workflow",
                advice="Let it take the result of the workflow.",
            )
        self.driver.asynchronous = True
        self.driver.recovers_at_rest = False
        self.driver.engine = "temporal"
        self._usual_messages: list[_Message] = []
        self._usually_stops_worker = False
        self._usual_update_failures = 0
        self._shared_workers: list[Worker] = []
        self._intercepted_activities: set[str] = set()

    def prepare(self, _adopt_thread: Callable[[], None]) -> None:
        """Find the workers that outlive the test. A plain run is omitted: its timers would take real time."""
        self._shared_workers = compat.real_workers()

    # The test

    def _run_test(self, call: TestCall) -> None:
        __tracebackhide__ = True
        server = Server(lambda: self.world.clock.elapsed)
        server.on_shutdown = self._shut_down_worker
        test = self._test = _Test(server, Service(server), ActivityCalls(server))
        try:
            with compat.connected(server, self._respond, self._configure_worker):
                super()._run_test(call)
        finally:
            self._error = server.error or self._error
        if test.runner is None and not self._has_passed:
            started = sorted({run.start.workflow_type for run in server.workflows.values()})
            others = f"; it runs {', '.join(started)}" if started else ""
            raise UsageError(
                f"the test never starts the workflow {self._definition.name} with a client{others}",
                advice="Name the workflow that it passes to execute_workflow or start_workflow.",
            )
        if self._fault_free:
            self._usual_messages, self._usually_stops_worker = test.messages, test.stops_worker

    def _call_test(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        __tracebackhide__ = True
        result = self._body(*args, **kwargs)
        if inspect.isawaitable(result):
            complete(self._outlast_run(result), self.runs.loop())

    async def _outlast_run(self, body: Awaitable[Any]) -> None:
        """Await the test body, and keep its fixtures and its event loop until the run is over."""
        __tracebackhide__ = True
        test = self._test
        test.body = asyncio.ensure_future(self._with_shared_workers(body))
        try:
            await asyncio.wait([test.body])
        except asyncio.CancelledError:  # the watchdog or Ctrl-C has interrupted the loop
            test.server.stop(stuck="ran until its event loop was stopped")
            test.body.cancel()
            await asyncio.wait([test.body])
        if test.runner is not None and test.is_in_run:
            own_error = test.body.exception() if self._fault_free and not test.body.cancelled() else None
            self._take_over()
            await test.runner
            self._error = own_error or self._error  # it explains why the workflow did not finish
        test.body.result()

    async def _with_shared_workers(self, body: Awaitable[Any]) -> None:
        """Await the test body while a copy of each shared worker polls the stand-in."""
        __tracebackhide__ = True
        async with AsyncExitStack() as stack:
            for worker in self._shared_workers:
                await stack.enter_async_context(Worker(**worker.config()))
            await body

    def _configure_worker(self, client: Client, options: dict[str, Any]) -> None:
        test = self._test
        if test.client is None or self._definition.cls in options.get("workflows", ()):
            test.client = client
        test.activities.add_to(options)

    def _shut_down_worker(self, stop: Callable[[], None]) -> None:
        test = self._test
        if test.runner is None or test.run is None or not test.is_in_run:
            stop()
        elif not test.run.has_closed and (self._fault_free or self._usually_stops_worker):
            test.stops_worker = True  # on purpose, to start another one
            stop()
        else:
            self._take_over()
            test.runner.add_done_callback(lambda _: stop())

    def _take_over(self) -> None:
        """Act for a test that has ended early, as when a fault has broken one of its assertions."""
        if self._test.sender is None:
            self._test.sender = asyncio.ensure_future(self._send_remaining_messages())

    async def _send_remaining_messages(self) -> None:
        test = self._test
        runs = test.server.workflows.values()
        for message in self._usual_messages[len(test.messages) :]:
            await test.server.until(
                lambda: (
                    not any(run.activities or run.tasks.needs_worker or run.tasks.is_running for run in runs)
                )
            )
            request = deepcopy(message.request)
            request.workflow_execution.workflow_id, request.workflow_execution.run_id = test.workflow_id, ""
            with suppress(RPCError, UsageError):  # the workflow has closed, or the server has stopped
                await test.service.call(message.rpc, request, message.response_type())

    # Requests of clients

    async def _respond(self, rpc: str, request: Any, response: Any) -> None:
        __tracebackhide__ = True
        test = self._test
        if asyncio.current_task() is test.root or current_attempt.get() is not None:
            await test.service.call(rpc, request, response)
            return
        start = request.operations[0].start_workflow if rpc == "execute_multi_operation" else request
        name = self._definition.name
        starts_saga = hasattr(start, "workflow_id_reuse_policy") and start.workflow_type.name == name
        is_after_run = test.runner is not None and not test.is_in_run
        if starts_saga and test.runner is None:
            await self._begin_run(start)
        elif (
            rpc in _MESSAGES and test.is_in_run and request.workflow_execution.workflow_id == test.workflow_id
        ):
            test.messages.append(_Message(rpc, request, type(response)))
        try:
            await test.service.call(rpc, request, response)
        except RPCError, UsageError:
            if not rpc.endswith("time_skipping"):  # the SDK would log that with a traceback
                await self._hold_back()
                raise
        else:
            if starts_saga and is_after_run:
                self.notes.setdefault(
                    f"the test starts {name} again after it has closed, and only the first one was explored"
                )
            await self._hold_back()

    async def _begin_run(self, request: Any) -> None:
        test = self._test
        test.server.require_one_loop()
        if not self._fault_free:
            self._drop_time_limits(request)
        test.workflow_id = request.workflow_id
        test.body = test.body or asyncio.current_task()
        test.runner = asyncio.ensure_future(self._make_run())
        await test.server.until(lambda: test.run is not None or test.server.is_stopped)

    def _drop_time_limits(self, request: Any) -> None:
        """Ignore a limit that guards the test against a hang. One that the application sets is kept."""
        is_from_test = caller_site().startswith(f"{inspect.unwrap(self._body).__code__.co_filename}:")
        for name in ("execution_timeout", "run_timeout"):
            if is_from_test and request.HasField(f"workflow_{name}"):
                request.ClearField(f"workflow_{name}")
                self.notes.setdefault(f"the {name} that the test gives the workflow is ignored under faults")

    async def _hold_back(self) -> None:
        """Once the workflow has ended, keep the test waiting until the run is over."""
        test = self._test
        has_ended = test.server.is_stopped or (test.run is not None and test.run.has_closed)
        if test.runner is not None and has_ended:
            await asyncio.wait([test.runner])
            if not self._fault_free:
                raise RunFinished

    # The run

    async def _make_run(self) -> None:
        test = self._test
        with lockstep():
            await bridged(lambda: self._run_saga(self._follow_workflow))
        test.activities.gate = None
        if test.sender is not None:
            test.sender.cancel()
        if self._fault_free and self._error is None and not test.server.is_stopped:
            test.server.advance()  # its timers are in real time again
            return
        self._fault_free = False  # the rest of the test says nothing about this run
        test.server.stop()
        if test.sender is None and test.body is not None:
            test.body.cancel()  # it may wait for something that this run never does

    async def _follow_workflow(self) -> Any:
        """Return the result of the workflow or raise its failure. This is also the recovery from a crash."""
        test, gate = self._test, self.world.gate
        if any(FAULTS[injection.fault].pauses for injection in gate.plan):
            raise UsageError(
                "the fault 'pause' cannot be injected into a Temporal workflow",
                advice="Remove that family. To Temporal, a paused worker is an 'activity-timeout'.",
            )
        test.root, test.activities.gate = asyncio.current_task(), gate
        test.run = test.run or WorkflowRun(test.server, test.workflow_id, gate)
        try:
            await test.run.finish()
        except SagaStopped as stop:
            if gate.plan:
                raise
            raise UsageError(
                f"without any fault, the workflow {stop.why}",
                advice="Explore a test that takes the workflow to its end.",
            ) from None
        self._note_unchecked_activities()
        if not test.run.has_closed or test.client is None:
            return Claim.ESCALATED
        if (update_error := await self._error_of_update(test.client)) is not None:
            raise update_error
        handle = test.client.get_workflow_handle(test.workflow_id, result_type=self._definition.ret_type)
        try:
            return await handle.result()
        except WorkflowFailureError as error:
            failure = error.cause
        raise failure

    async def _error_of_update(self, client: Client) -> BaseException | None:
        """Return the error of an update that a fault has failed. Its sender knows, whatever the result is."""
        test = self._test
        runs = [run for run in test.server.workflows.values() if run.start.workflow_id == test.workflow_id]
        failures = [failure for run in runs for failure in run.update_failures]
        if self._fault_free:
            self._usual_update_failures = len(failures)
        if (
            len(failures) <= self._usual_update_failures
            or runs[-1].status is not WorkflowExecutionStatus.COMPLETED
        ):
            return None
        return await client.data_converter.decode_failure(deepcopy(failures[-1]))

    def claim(self, result: Any) -> object:
        """A workflow that waits for a person has no result to translate."""
        is_open = self._test.run is not None and not self._test.run.has_closed
        return result if is_open else super().claim(result)

    def _note_unchecked_activities(self) -> None:
        has_calls = self._test.activities.has_calls
        self._intercepted_activities.update(name for name in has_calls if has_calls[name])
        unchecked = [name for name in has_calls if name not in self._intercepted_activities]
        if unchecked and not self._intercepted_activities:
            writes = ", ".join(f'write("{name}", undo=...)' for name in unchecked)
            raise UsageError(
                "no activity of the workflow makes a call that is intercepted",
                advice=f'Declare the activities themselves: observed("{ACTIVITIES}", writes=[{writes}]). '
                'Give a step that cannot be compensated effect="irreversible", and list those that change '
                "nothing in reads=.",
            )
        for name in unchecked:
            self.world.gate.hooks.note(
                f"the activity {name} makes no call that is intercepted, so it gets no faults. Add it to "
                f'writes= or reads= of observed("{ACTIVITIES}", ...)',
                "undeclared activities",
            )
