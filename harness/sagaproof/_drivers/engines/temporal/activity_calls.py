"""Attribute calls to the attempt that makes them, and turn each declared activity into a call of its own."""

# ruff: noqa: A002  # the SDK names the parameters of its interceptors
import asyncio
import contextvars
import inspect
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import takewhile
from typing import Any, Final

from temporalio import activity, worker, workflow
from temporalio.exceptions import ApplicationError

from sagaproof._drivers.engines.temporal.compat import activity_name, dynamic_activity
from sagaproof._drivers.engines.temporal.server.activity import Attempt
from sagaproof._drivers.engines.temporal.server.server import Server
from sagaproof._inject.gate import LATENCY_S, Gate
from sagaproof._intercept.failures import Client
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.function_calls import FunctionCall
from sagaproof._intercept.interceptors import Handler, handler_for
from sagaproof._sandbox.call_sites import caller_site, frames_of, is_of_user, site_of_task, tasks_of_user
from sagaproof._sandbox.interrupts import ProcessDied, SagaStopped
from sagaproof._wire.declarations import ACTIVITIES, ACTIVITY_KEY
from sagaproof._wire.messages import Effect, Failure, Request, Response, Target
from sagaproof.errors import UsageError

_RETRYABLE_STATUSES: Final = frozenset({408, 409, 429})


class ActivityCalls(worker.Interceptor):
    """The innermost interceptor of each worker of one test. `gate` is set during the run.

    `has_calls` says for each activity that has returned whether it is declared or made an intercepted call.
    """

    def __init__(self, server: Server) -> None:
        self.gate: Gate | None = None
        self.has_calls: dict[str, bool] = {}
        self._server = server
        self._sites: dict[tuple[str | None, str], str] = {}
        """The line that last scheduled each activity, by run id and name."""

    def add_to(self, options: dict[str, Any]) -> None:
        """Change the keyword arguments of a new worker."""
        options["interceptors"] = [*options.get("interceptors", ()), self]
        activities = list(options.get("activities") or ())
        if activities and None not in map(activity_name, activities):
            options["activities"] = [*activities, _unregistered]

    def intercept_activity(
        self, next: worker.ActivityInboundInterceptor
    ) -> worker.ActivityInboundInterceptor:
        """Enclose an attempt."""
        return _Inbound(next, self._run_attempt)

    def workflow_interceptor_class(
        self, input: worker.WorkflowInterceptorClassInput
    ) -> type[worker.WorkflowInboundInterceptor]:
        """Have workflows report where they schedule their activities."""
        input.unsafe_extern_functions[__name__] = self._note_site
        return _WorkflowInbound

    def _note_site(self, name: str) -> None:
        stack = frames_of(inspect.currentframe())
        in_task = takewhile(lambda frame: frame.f_globals.get("__name__") != "asyncio.events", stack)
        if any(map(is_of_user, in_task)):
            site = caller_site()
        else:  # `gather` and `shield` start a task of their own, which the workflow's code awaits
            site = max(map(site_of_task, tasks_of_user(asyncio.get_running_loop())), default="")
        self._sites[workflow.info().run_id, name] = site

    async def _run_attempt(
        self, given: worker.ExecuteActivityInput, run: Callable[[], Awaitable[Any]]
    ) -> Any:
        info = activity.info()
        name, attempt = info.activity_type, self._server.attempts[info.task_token]
        if attempt.is_dead:
            raise ProcessDied
        attempt.is_in_thread = given.executor is not None
        target = Target.mock(ACTIVITIES, name, Effect.LOCAL)  # nobody wants it unless it is declared
        handler = None if self.gate is None else handler_for(target, is_mock=True)
        if given.fn is _unregistered:
            self._handle_unregistered(name, is_declared=handler is not None)
        if self.gate is None:
            return await run()
        calls = attempt.calls = self.gate.begin_attempt(f"{name}-{attempt.activity.number}")
        calls.workflow_id = info.workflow_id or ""
        try:
            if handler is None:
                result = await run()
            else:
                calls.site = self._sites.get((info.workflow_run_id, name), "")
                result = await _as_call(handler, target, given, run, attempt)
        except ProcessDied:
            raise
        except SagaStopped as stop:  # the SDK would report it as a failure, to be retried
            self._server.stop(stuck=stop.why)
            raise
        else:
            self.has_calls.setdefault(name, False)
            return result
        finally:
            if calls.count:
                self.has_calls[name] = True

    def _handle_unregistered(self, name: str, *, is_declared: bool) -> None:
        """The worker of a happy-path test often lacks the compensations, which production has."""
        if is_declared and self.gate is not None:
            self.gate.hooks.note(f"the test's worker has no activity {name}, so it returns None", "")
            return
        error = UsageError(
            f"the workflow schedules the activity {name}, which the test's worker does not have",
            advice=f'Add it to activities= of the Worker, or declare it in observed("{ACTIVITIES}", ...).',
        )
        self._server.stop(error=error)
        raise error


@dynamic_activity
async def _unregistered(_args: object) -> None:
    """Receives the activities that a worker does not have."""


async def _as_call(
    handler: Handler,
    target: Target,
    given: worker.ExecuteActivityInput,
    run: Callable[[], Awaitable[Any]],
    attempt: Attempt,
) -> Any:
    """Run an attempt as one call to the observed service of the activities."""
    calls = attempt.calls
    assert calls is not None
    task, context = asyncio.current_task(), contextvars.copy_context()

    async def run_late() -> Any:
        for variable, value in context.items():  # so that `activity.info()` works
            variable.set(value)
        return await run()

    async def forward(*_args: Any) -> Any:
        return await (run() if asyncio.current_task() is task else asyncio.ensure_future(run_late()))

    args, signature_of = tuple(given.args), given.fn
    if activity_name(given.fn) is None:
        args = tuple(activity.payload_converter().from_payload(raw.payload) for raw in args[0])
        signature_of = None  # type: ignore[assignment]
    call = FunctionCall(forward, args, {}, None, None, is_async=True, signature_of=signature_of)
    # The gate need not wait for a missing response, because the server does.
    request = Request(
        target,
        call.send,
        headers=[(ACTIVITY_KEY, calls.activity)],
        timeout_s=LATENCY_S,
        params=call.named_arguments(),
    )
    outcome, number = await handler.handle_async(request)
    if isinstance(outcome, Response) and outcome.returned is not None:
        return outcome.returned.value
    if outcome is Failure.TIMEOUT:
        calls.cut_off()
        return None
    # A workflow that tells rejections by their type lists that type in its retry policy.
    rejection = next(iter(attempt.activity.policy.non_retryable_error_types), "Rejected")
    client = Client(ACTIVITIES, partial(_error, rejection), is_known=True)
    return handler.failing(target, client).fail(outcome, target, number)


def _error(rejection: str, failed: FailedCall) -> Exception:
    """Return what a well-written activity raises for the failure of its service."""
    if failed.failure is not None:
        return ApplicationError(f"connection {failed.failure.value}", type="Unavailable")
    if failed.status < 500 and failed.status not in _RETRYABLE_STATUSES:
        return ApplicationError(f"rejected with {failed.status}", type=rejection, non_retryable=True)
    return ApplicationError(f"failed with {failed.status}", type="Unavailable")


class _Inbound(worker.ActivityInboundInterceptor):
    def __init__(
        self, inner: worker.ActivityInboundInterceptor, around: Callable[..., Awaitable[Any]]
    ) -> None:
        super().__init__(inner)
        self._around = around

    async def execute_activity(self, input: worker.ExecuteActivityInput) -> Any:
        return await self._around(input, partial(self.next.execute_activity, input))


class _WorkflowInbound(worker.WorkflowInboundInterceptor):
    def init(self, outbound: worker.WorkflowOutboundInterceptor) -> None:
        super().init(_WorkflowOutbound(outbound))


class _WorkflowOutbound(worker.WorkflowOutboundInterceptor):
    def start_activity(self, input: worker.StartActivityInput) -> workflow.ActivityHandle[Any]:
        workflow.extern_functions()[__name__](input.activity)
        return super().start_activity(input)

    def start_local_activity(self, input: worker.StartLocalActivityInput) -> workflow.ActivityHandle[Any]:
        workflow.extern_functions()[__name__](input.activity)
        return super().start_local_activity(input)
