"""The activations of one workflow run: deliver them one at a time, record them, and replay them."""

from collections.abc import Callable, Sequence
from copy import deepcopy
from typing import Any, Final, NamedTuple, Protocol

from temporalio.bridge.proto.workflow_activation import (
    InitializeWorkflow,
    WorkflowActivation,
    WorkflowActivationJob,
)
from temporalio.bridge.proto.workflow_commands import WorkflowCommand
from temporalio.bridge.proto.workflow_completion import Success, WorkflowActivationCompletion

from sagaproof._drivers.engines.temporal.server.retries import summary
from sagaproof._drivers.engines.temporal.server.timers import Timers

_EVENTS_PER_TASK: Final = 3
"""A workflow task is scheduled, started and completed."""


class _Record(NamedTuple):
    """An activation as it is replayed, and the commands that it has to produce again."""

    activation: WorkflowActivation
    commands: list[str]


class WorkflowWorker(Protocol):
    """A worker, as the receiver of activations."""

    activations: list[WorkflowActivation]
    has_cache: bool
    is_stopping: bool


class WorkflowTasks:
    """Replaces the event history. `worker` is the one that has the workflow in its cache."""

    def __init__(
        self,
        run_id: str,
        workflow_type: str,
        timers: Timers,
        *,
        is_open: Callable[[], bool],
        fail_task: Callable[[str, str, str], None],
    ) -> None:
        self.worker: WorkflowWorker | None = None
        self.history_length = 0
        self.must_evict = False
        self._run_id = run_id
        self._workflow_type = workflow_type
        self._timers = timers
        self._is_open = is_open
        self._fail_task = fail_task
        self._jobs: list[WorkflowActivationJob] = []
        self._queries: list[WorkflowActivationJob] = []
        self._records: list[_Record] = []
        self._seen = 0
        """How many of the records the cached workflow has processed."""
        self._flags: set[int] = set()
        self._outstanding: WorkflowActivation | None = None

    @property
    def is_running(self) -> bool:
        """Whether a worker is processing an activation."""
        return self._outstanding is not None

    @property
    def needs_worker(self) -> bool:
        """Whether something waits to be delivered."""
        return bool(self._queries) or (bool(self._jobs) and self._is_open())

    def add(self, **variant: Any) -> None:
        """Add a job to the next activation."""
        job = WorkflowActivationJob(**variant)
        (self._queries if job.HasField("query_workflow") else self._jobs).append(job)

    def add_start(self, start: InitializeWorkflow) -> None:
        """Add the job that starts the workflow."""
        self.add(initialize_workflow=start)

    def dispatch(self, available: WorkflowWorker | None) -> None:
        """Send the next activation, if there is one."""
        if self.is_running:
            return
        activation = WorkflowActivation(run_id=self._run_id)
        if self.worker is not None and (self.must_evict or self.worker.is_stopping):
            activation.jobs.add().remove_from_cache.SetInParent()
        elif not self.needs_worker or available is None:
            return
        elif self._seen < len(self._records):
            activation = self._records[self._seen].activation
        else:
            self._fill(activation)
        self.worker = self.worker or available
        assert self.worker is not None
        self._outstanding = activation
        self.worker.activations.append(deepcopy(activation))  # a codec decodes the payloads in place

    def _fill(self, activation: WorkflowActivation) -> None:
        if self._jobs and (self._is_open() or not self._records):
            activation.jobs.extend(self._jobs)
            self.history_length += len(self._jobs) + _EVENTS_PER_TASK
            self._jobs.clear()
        else:
            activation.jobs.append(self._queries.pop(0))
        activation.timestamp.CopyFrom(self._timers.timestamp())
        activation.history_length = self.history_length
        activation.available_internal_flags.extend(sorted(self._flags))

    def complete(self, completion: WorkflowActivationCompletion) -> Sequence[WorkflowCommand]:
        """Take the completion of the outstanding activation, and return the commands to carry out."""
        activation, self._outstanding = self._outstanding, None
        assert activation is not None
        assert self.worker is not None
        name, commands = self._workflow_type, completion.successful.commands
        if activation.jobs[0].HasField("remove_from_cache"):
            self.worker, self._seen, self.must_evict = None, 0, False
            return ()
        if completion.HasField("failed"):
            self._fail_task(
                name,
                completion.failed.failure.application_failure_info.type,
                summary(completion.failed.failure),
            )
            return ()
        if activation.is_replaying:
            recorded, replayed = self._records[self._seen].commands, _described(commands)
            self._seen += 1
            if replayed != recorded:
                difference = f"NondeterminismError: the replay gives {replayed} instead of {recorded}"
                self._fail_task(name, "NondeterminismError", difference)
            return ()
        if not activation.jobs[0].HasField("query_workflow"):
            self._record(activation, completion.successful)
        self.must_evict |= not self.worker.has_cache
        return commands

    def _record(self, activation: WorkflowActivation, success: Success) -> None:
        self.history_length += len(success.commands)
        self._flags.update(success.used_internal_flags)
        activation.is_replaying = True
        activation.available_internal_flags[:] = sorted(self._flags)
        accepted = set()
        for command in success.commands:
            if command.HasField("set_patch_marker"):
                activation.jobs.add().notify_has_patch.patch_id = command.set_patch_marker.patch_id
            elif command.update_response.HasField("accepted"):
                accepted.add(command.update_response.protocol_instance_id)
        for job in list(activation.jobs):
            if job.do_update.protocol_instance_id in accepted:
                job.do_update.run_validator = False
            elif job.HasField("do_update"):
                activation.jobs.remove(job)  # a rejected update leaves no trace in the history
        if activation.jobs:
            self._records.append(_Record(activation, _described(success.commands)))
            self._seen += 1


def _described(commands: Sequence[WorkflowCommand]) -> list[str]:
    """Return what Temporal compares in a replay: the kinds of the commands and their types, not arguments."""
    described = []
    for command in commands:
        kind = str(command.WhichOneof("variant"))
        if kind != "update_response":
            details = getattr(command, kind)
            name = getattr(details, "activity_type", "") or getattr(details, "workflow_type", "")
            described.append(f"{kind} {name}".strip())
    return described
