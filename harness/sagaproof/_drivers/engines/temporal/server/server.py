"""The state of the stand-in during one test: its workflows, workers and queues."""

import asyncio
import itertools
from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import Any, Final, Protocol

from temporalio.bridge.proto.workflow_activation import InitializeWorkflow
from temporalio.client import WorkflowExecutionStatus as Status
from temporalio.common import WorkflowIDReusePolicy

from sagaproof._drivers.engines.temporal.server.activity import Activity, Attempt
from sagaproof._drivers.engines.temporal.server.timers import Timers
from sagaproof._drivers.engines.temporal.server.workflow import Workflow
from sagaproof._drivers.engines.temporal.server.workflow_tasks import WorkflowWorker
from sagaproof.errors import UsageError

_TASKS_MAX: Final = 2000

_MESSAGE_MAX_MIB: Final = 2
"""The real server's default limit for payloads. What happens above it depends on the version of the SDK."""

_LOOP_TURNS: Final = 4
"""The turns of the event loop in which a task of the SDK gets and handles the result of a poll."""

_START_OPTIONS: Final = (
    "workflow_execution_timeout",
    "workflow_run_timeout",
    "workflow_task_timeout",
    "retry_policy",
)


class Poller(WorkflowWorker, Protocol):
    """A worker, as the server sees it."""

    task_queue: str
    polls_workflows: bool

    def takes(self, activity: Activity) -> bool:
        """Return whether it would start an attempt of this activity now."""

    def start(self, activity: Activity) -> None:
        """Start an attempt."""

    def cancel_attempts(self) -> None:
        """Cancel the code of all its attempts."""


class Server:
    """Whatever changes its state calls `advance` afterwards.

    It stops if a workflow can never finish, with the reason in `stuck`, or if the test needs something that
    it lacks, with an `error`. Both are kept here, because the code under test may catch any exception.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self.timers = Timers(clock, self.advance)
        self.workflows: dict[str, Workflow] = {}
        """All runs by their run id, oldest first."""
        self.workers: list[Poller] = []
        self.queued: list[Activity] = []
        self.attempts: dict[bytes, Attempt] = {}
        self.numbers = itertools.count(1)
        self.activity_numbers: dict[str, Iterator[int]] = defaultdict(lambda: itertools.count(1))
        self.stuck = ""
        self.error: UsageError | None = None
        self.is_stopped = False
        self.on_shutdown: Callable[[Callable[[], None]], None] = lambda stop: stop()
        """Called with the function that stops a worker, when the test shuts that worker down."""
        self._are_workers_down = False
        self._tasks = 0
        self._only: dict[str, str] = {}
        self._waiters: dict[asyncio.Future[None], Callable[[], bool]] = {}

    # Workflows

    def find(self, workflow_id: str, run_id: str = "") -> Workflow | None:
        """Return a run of a workflow, by default the latest."""
        if run_id:
            return self.workflows.get(run_id)
        runs = reversed(self.workflows.values())
        return next((run for run in runs if run.execution.workflow_id == workflow_id), None)

    def is_id_free(self, workflow_id: str, reuse_policy: int) -> bool:
        """Return whether a new workflow may have this id, terminating its holder if the policy says so."""
        holder = self.find(workflow_id)
        if holder is None:
            return True
        if reuse_policy == WorkflowIDReusePolicy.TERMINATE_IF_RUNNING:
            holder.terminate("a new workflow took its id")
        if holder.is_open or reuse_policy == WorkflowIDReusePolicy.REJECT_DUPLICATE:
            return False
        needs_failure = reuse_policy == WorkflowIDReusePolicy.ALLOW_DUPLICATE_FAILED_ONLY
        return not (needs_failure and holder.status is Status.COMPLETED)

    def start(self, start: InitializeWorkflow, request: Any, task_queue: str, delay: float = 0.0) -> Workflow:
        """Start a workflow, with the options that a client's request and a parent's command share."""
        if request.cron_schedule:
            self.lacks("cron schedules")
        start.workflow_id = request.workflow_id
        for name in _START_OPTIONS:
            if request.HasField(name):
                getattr(start, name).CopyFrom(getattr(request, name))
        return Workflow(self, start, task_queue, delay=delay)

    # Progress

    @property
    def is_working(self) -> bool:
        """Whether a worker is running code."""
        return bool(self.attempts) or any(run.tasks.is_running for run in self.workflows.values())

    @property
    def is_idle(self) -> bool:
        """Whether nothing more happens unless a client or a new worker acts."""
        return not self.timers and not self.is_working

    @property
    def event_count(self) -> int:
        """The length of all histories together. It grows whenever a workflow makes progress."""
        return sum(run.tasks.history_length for run in self.workflows.values())

    def unpolled_queues(self) -> list[str]:
        """Return the task queues with tasks that no worker has taken."""
        waiting = [run.task_queue for run in self.workflows.values() if run.tasks.needs_worker]
        return sorted({*waiting, *(activity.task_queue for activity in self.queued)})

    def advance(self) -> None:
        """Hand out the tasks that are ready, and wake those who wait for the new state."""
        is_serving = not (self.is_stopped or self._are_workers_down)
        workers = [worker for worker in self.workers if is_serving and not worker.is_stopping]
        pollers = {worker.task_queue: worker for worker in workers if worker.polls_workflows}
        for run in self.workflows.values():
            run.tasks.dispatch(None if run.is_delayed else pollers.get(run.task_queue))
        for activity in list(self.queued):
            if worker := next((worker for worker in workers if worker.takes(activity)), None):
                self.queued.remove(activity)
                worker.start(activity)
        if is_serving:
            self.timers.arm(may_skip=not self.is_working)
        else:
            self.timers.disarm()
        for waiter, is_ready in list(self._waiters.items()):
            if not waiter.done() and is_ready():
                waiter.set_result(None)

    async def until(self, is_ready: Callable[[], bool], seconds: float | None = None) -> bool:
        """Wait for a state of the server, at most for `seconds`. Returns whether it was reached."""
        try:
            async with asyncio.timeout(seconds):
                while not is_ready():
                    waiter = asyncio.get_running_loop().create_future()
                    self._waiters[waiter] = is_ready
                    try:
                        await waiter
                    finally:
                        del self._waiters[waiter]
        except TimeoutError:
            return False
        return True

    async def let_others_run(self) -> None:
        """Let the SDK handle what it has been given, without any time passing."""
        for _ in range(_LOOP_TURNS):
            await asyncio.sleep(0)

    def require_one_loop(self) -> None:
        """Raise `UsageError` if the caller is on another event loop than the workers."""
        loop = asyncio.get_running_loop()
        if any(waiter.get_loop() is not loop for waiter in list(self._waiters)):
            self.error = self.error or UsageError(
                "the test uses Temporal from several event loops",
                advice="Run the worker and the client on the same loop, as in `async with Worker(...)`.",
            )
            raise self.error

    # Crashes

    def crash_workers(self) -> None:
        """Make every worker lose its running attempts and its cached workflows, until `restart_workers`."""
        self._are_workers_down = True
        for attempt in self.attempts.values():
            attempt.activity.lose_worker(attempt)
            if not attempt.is_in_thread:  # a thread ends at its next call
                attempt.worker.cancel(attempt, "WORKER_SHUTDOWN")
        for run in self.workflows.values():
            run.tasks.must_evict = run.tasks.worker is not None
        self.advance()

    def restart_workers(self) -> None:
        """Let the workers poll again."""
        self._are_workers_down = False
        self.advance()

    # Stopping

    def stop(self, *, stuck: str = "", error: UsageError | None = None) -> None:
        """Hand out no more tasks. The first reason is kept."""
        if not self.is_stopped:
            self.is_stopped, self.stuck, self.error = True, stuck, self.error or error
        self.advance()

    def lacks(self, feature: str) -> None:
        """Stop with a usage error for a feature that is not modelled."""
        error = UsageError(
            f"the test uses {feature}, which sagaproof's stand-in for the Temporal server does not have",
            advice="Explore a test that does without it. docs/guides/engines.md lists what is supported.",
        )
        self.stop(error=error)

    def allow_one(self, kind: str, name: str) -> None:
        """Stop at the second namespace, for example. Tasks are routed by their queue alone."""
        first = self._only.setdefault(kind, name)
        if name != first:
            self.lacks(f"more than one {kind} ({first!r} and {name!r})")

    def check_size(self, size: int, what: str) -> None:
        """Stop at a message that the real server would refuse."""
        if size > _MESSAGE_MAX_MIB * 2**20:
            error = UsageError(
                f"{what} has {size:,} bytes, above Temporal's default limit of {_MESSAGE_MAX_MIB} MiB",
                advice="Pass a reference to the data, or explore a test with less data.",
            )
            self.stop(error=error)

    def fail_task(self, workflow_type: str, error_type: str, text: str) -> None:
        """Stop at a failed workflow task, which the real server would retry forever."""
        if error_type == "NotFoundError":
            advice = "Add it, or a mock of it, to workflows= of the test's Worker."
            self.stop(error=UsageError(f"no worker has the workflow {workflow_type}", advice=advice))
        else:
            self.stop(
                stuck=f"fails a workflow task of {workflow_type}, which Temporal retries forever ({text})"
            )

    def count_task(self) -> None:
        """Stop a workflow that loops forever without making any call."""
        self._tasks += 1
        if self._tasks > _TASKS_MAX:
            self.stop(stuck=f"ran more than {_TASKS_MAX} workflow tasks")
