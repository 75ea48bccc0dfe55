"""`TemporalRuntime`: one declaration for the worker's activities and the workflow's sagas."""

import math
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from temporalio import workflow

from sagaproof.saga._cases.case import Desk
from sagaproof.saga._engine.attempts import RateLimits
from sagaproof.saga._engine.coordinator import DESK_RETRY, Coordinator, build_config
from sagaproof.saga._engine.pivot import PivotView
from sagaproof.saga._engine.ports import run_sync
from sagaproof.saga._temporal.activities import activities_of
from sagaproof.saga._temporal.handlers import Handlers, Hosted
from sagaproof.saga._temporal.port import WorkflowJournal, WorkflowPort
from sagaproof.saga._temporal.remote import Remote
from sagaproof.saga._temporal.saga import WorkflowSaga
from sagaproof.saga.aio import AsyncSaga
from sagaproof.saga.errors import SagaMisuse
from sagaproof.saga.tool import Retry, Tool


class TemporalRuntime:
    """Runs sagas inside Temporal workflows, with tools, hooks and the desk as activities.

    Create it in the module of the tools, and import that module passed through Temporal's sandbox. The
    parameters that are not listed here are those of `Runtime`.

    Args:
        timeout_s: The start-to-close timeout of each activity. After it, the attempt's outcome is unknown.
        decision_timeout_s: How long a saga waits for a person once the desk has its case; None for no limit.
        name: The prefix of the activity types. Runtimes that share a task queue need different names.
    """

    def __init__(
        self,
        tools: Iterable[Tool],
        *,
        desk: Desk | None = None,
        desk_retry: Retry = DESK_RETRY,
        before_pivot: Callable[..., Any] | None = None,
        approval: bool | Callable[[PivotView], Any] = False,
        approval_lifetime_s: float | None = None,
        redact: Iterable[str] = (),
        timeout_s: float = 60.0,
        decision_timeout_s: float | None = None,
        name: str = "saga",
    ) -> None:
        if workflow.unsafe.in_sandbox() and not workflow.unsafe.is_imports_passed_through():
            raise SagaMisuse(
                "TemporalRuntime is created inside Temporal's sandbox. Create it in the module of the tools, "
                "and import that under `with workflow.unsafe.imports_passed_through():`"
            )
        if not _is_duration(timeout_s) or timeout_s == 0:
            raise SagaMisuse(f"timeout_s={timeout_s!r}: pass a number of seconds above 0")
        if decision_timeout_s is not None and not _is_duration(decision_timeout_s):
            raise SagaMisuse(f"decision_timeout_s={decision_timeout_s!r}: pass 0 or more seconds, or None")
        if not _is_name(name):
            raise SagaMisuse(f"name={name!r}: pass a prefix for the activity types, such as 'orders'")
        self._config = build_config(
            tools,
            WorkflowJournal(),
            WorkflowPort(),
            desk=desk,
            desk_retry=desk_retry,
            before_pivot=before_pivot,
            clock=workflow.time,
            approval=approval,
            approval_lifetime_s=approval_lifetime_s,
            redact=redact,
        )
        self._timeout_s = timeout_s
        self._decision_timeout_s = decision_timeout_s
        self._name = name

    @property
    def tools(self) -> tuple[Tool, ...]:
        """The registered tools, to pass to a model."""
        return tuple(self._config.tools.values())

    @property
    def activities(self) -> list[Callable[..., Any]]:
        """The activities to register: `Worker(..., activities=runtime.activities)`."""
        return list(activities_of(self._config, self._name))

    def start(self, *, goal: str | None = None) -> AsyncSaga:
        """Start a saga in the current workflow, for use with `async with`.

        Its calls wait for their approval, and if it is escalated, its ending waits for a person's decision.
        The workflow does not close while the saga is open: the saga is first undone or escalated.
        """
        if not workflow.in_workflow():
            raise SagaMisuse("TemporalRuntime.start() is called outside a workflow. Call it in @workflow.run")
        handlers = Handlers.of_this_run()
        remote = Remote(self._name, self._timeout_s, handlers.limits)
        # Nothing mutable may be shared with other runs, or a replay would differ from the original.
        own = replace(
            self._config, journal=WorkflowJournal(), rate_limits=RateLimits(), rejected_by_desk=set()
        )
        coordinator = Coordinator(remote.config(own))
        core = run_sync(coordinator.start(handlers.next_id(), goal))
        remote.state = core.state
        hosted = handlers.sagas[core.state.id] = Hosted(coordinator, core)
        saga = WorkflowSaga(hosted, remote, handlers.guard, self._decision_timeout_s)
        handlers.guard.sagas.append(saga)
        return saga


def _is_duration(seconds: object) -> bool:
    return isinstance(seconds, int | float) and 0 <= seconds < math.inf


def _is_name(name: object) -> bool:
    return isinstance(name, str) and bool(name.strip())
