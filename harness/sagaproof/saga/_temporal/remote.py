"""Give the engine tools, hooks and a desk that schedule activities instead of doing the work."""

import copy
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, replace
from datetime import timedelta
from functools import partial
from typing import Any, Final

from temporalio import workflow
from temporalio.common import RetryPolicy
from temporalio.exceptions import ActivityError

from sagaproof.saga._cases.case import CallableDesk, Case
from sagaproof.saga._engine.core import Config
from sagaproof.saga._engine.pivot import PivotView
from sagaproof.saga._journal.state import SagaState
from sagaproof.saga._temporal import limits, wire
from sagaproof.saga._tools.classify import Verdict
from sagaproof.saga._tools.schema import BadArguments, Schema
from sagaproof.saga._tools.serialization import is_plain, is_same
from sagaproof.saga.tool import EffectClass, Step, Tool

_CALLBACK_ATTEMPTS: Final = 4
"""The engine does not retry `before_pivot` and `approval`, so Temporal does if their worker dies."""


class Remote:
    """Schedules the activities of one saga. `state` must be set once the saga has started.

    `is_out_of_room` is true once a call was not sent because the history is full.
    """

    state: SagaState

    def __init__(self, name: str, timeout_s: float, run_limits: limits.Limits) -> None:
        self.is_out_of_room = False
        self._limits = run_limits
        self._name = name
        self._timeout = timedelta(seconds=timeout_s)

    def config(self, local: Config) -> Config:
        """Return a configuration in which each of the user's functions is replaced by its activity."""
        return replace(
            local,
            tools={name: self._tool(tool) for name, tool in local.tools.items()},
            desk=CallableDesk(self._open_case),
            before_pivot=None if local.before_pivot is None else partial(self._ask, "before_pivot"),
            approval=partial(self._ask, "approval") if callable(local.approval) else local.approval,
        )

    def close(self) -> None:
        """Note that the saga will schedule nothing more."""
        self._limits.forget(self.state.id)

    def _tool(self, local: Tool) -> Tool:
        remote = copy.copy(local)
        remote.schema = _RequestSchema(local.schema)
        remote.errors = None
        for hook in local.hooks():
            setattr(remote, hook, self._hook(local, hook))
        return remote

    def _hook(self, tool: Tool, hook: str) -> Callable[..., Any]:
        async def schedule(subject: Step | dict[str, Any] | None = None, /, **request: Any) -> Any:
            key = request.get("key")
            if isinstance(subject, Step):
                request["step"], key = asdict(subject), subject.key
            elif subject is not None:
                request["args"] = subject
            activity = wire.tool_activity(self._name, tool, hook)
            demand = _demand_of(tool, hook, request)
            start_within = self._key_time_left(tool, hook, key)
            return await self._execute(activity, request, demand, start_within=start_within)

        schedule.__name__ = tool.named(hook) or hook
        schedule.__doc__ = getattr(tool, hook).__doc__
        return schedule

    def _key_time_left(self, tool: Tool, hook: str, key: str | None) -> timedelta | None:
        """Return how long the service still knows the keys that an activity relies on; None for no limit.

        The engine checks a key when it sends a request, but an activity can wait for a worker for days.
        """
        step = next((step for step in reversed(self.state.steps.values()) if step.key == key), None)
        if step is None or tool.key_lifetime_s is None or tool.cls <= EffectClass.CONVERGENT:
            return None
        sent = []
        if hook in {"call", "fence"} or (hook == "undo" and tool.undo_by_key):
            sent.append(step.at)
        if hook == "undo" and tool.undo_takes_key:
            sent.append(step.undoing_at)
        left = [at + tool.key_lifetime_s - workflow.time() for at in sent]
        return min((timedelta(seconds=seconds) for seconds in left if seconds > 0), default=None)

    async def _open_case(self, case: Case, key: str) -> Any:
        request = {"case": case.to_json(), "key": key}
        if wire.size_of(request) > wire.PAYLOAD_MAX and workflow.patched(limits.PATCH):
            request["case"] = wire.without_data(case).to_json()
        demand = limits.Demand("case", wire.size_of(request), wire.KEPT_MAX)
        return await self._execute(f"{self._name}.desk", request, demand)

    async def _ask(self, callback: str, view: PivotView) -> Any:
        request = asdict(view)
        demand = limits.Demand("call", wire.size_of(request), wire.KEPT_MAX)
        return await self._execute(f"{self._name}.{callback}", request, demand, attempts=_CALLBACK_ATTEMPTS)

    async def _execute(
        self,
        name: str,
        request: dict[str, Any],
        demand: limits.Demand,
        *,
        attempts: int = 1,
        start_within: timedelta | None = None,
    ) -> Any:
        """Run an activity. Temporal must not repeat it: only the engine knows when that is safe."""
        if problem := wire.size_problem(request, wire.PAYLOAD_MAX):
            raise wire.classified("NotApplied", f"the input of {name} has {problem}", Verdict.DEFINITE)
        queued_at = workflow.now()
        if not await self._limits.admit(demand):
            self.is_out_of_room = True
            raise wire.classified("NotApplied", limits.FULL, Verdict.DEFINITE)
        result: dict[str, Any] = {}
        try:
            if start_within is not None:
                start_within -= workflow.now() - queued_at
                if start_within <= timedelta(0):
                    raise wire.key_expired()
            result = await workflow.execute_activity(
                name,
                request,
                start_to_close_timeout=self._timeout,
                schedule_to_start_timeout=start_within,
                retry_policy=RetryPolicy(maximum_attempts=attempts),
            )
        except ActivityError as failure:
            raise wire.decode_error(failure) from None
        finally:
            self._limits.release(demand)
            if demand.is_write:
                # Also after a failure, which may have been applied.
                self._limits.reserve(self.state.id, demand.room(wire.size_of(result)) * demand.repeats)
        return wire.decode_result(result)


def _demand_of(tool: Tool, hook: str, request: dict[str, Any]) -> limits.Demand:
    size = wire.size_of(request)
    if hook not in {"call", "before"}:
        return limits.Demand("ending", size, wire.KEPT_MAX)
    if tool.cls is EffectClass.READ:
        return limits.Demand("call", size, wire.PAYLOAD_MAX)
    repeats = len(tool.hooks().keys() & {"undo", "still_stands"})
    return limits.Demand("call", size, wire.KEPT_MAX, is_write=True, repeats=repeats)


class _RequestSchema(Schema):
    """Validates like a tool's schema, but yields the request of its activity as the keyword arguments."""

    def __init__(self, local: Schema) -> None:
        super().__init__(local.model, {})
        self._local = local

    def check(
        self, args: Mapping[str, Any], *, journalled: bool = True
    ) -> tuple[dict[str, Any], dict[str, Any]]:
        kwargs, plain = self._local.check(args, journalled=journalled)
        if journalled and (problem := wire.size_problem(plain, wire.KEPT_MAX)):
            raise BadArguments(f"the arguments have {problem}. Pass a reference to the data")
        with suppress(BadArguments):
            if is_same(self._local.restore(plain), kwargs):
                return {"args": plain}, plain
        # A validator that converts its input, such as dollars to cents, needs the original input again.
        if not is_plain(dict(args)):
            raise BadArguments("the arguments would reach the activity as other values. Pass plain JSON")
        return {"given": copy.deepcopy(dict(args))}, plain

    def restore(self, plain: dict[str, Any]) -> dict[str, Any]:
        self._local.restore(plain)
        return {"args": plain}
