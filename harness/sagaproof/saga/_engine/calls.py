"""Execute the agent's calls, singly or concurrently, and record their outcomes."""

from asyncio import CancelledError
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from sagaproof.saga._engine.access import checkpoint, then_checkpoint
from sagaproof.saga._engine.admission import AdmittedCall, Call, admit, recorded_result
from sagaproof.saga._engine.attempts import Attempts
from sagaproof.saga._engine.core import CALLING_SAGA, Core, describe_error, json_copy
from sagaproof.saga._engine.delivery import await_abandoned, delivering
from sagaproof.saga._engine.driver import Driver
from sagaproof.saga._engine.in_flight import Delivery
from sagaproof.saga._engine.order import record_order
from sagaproof.saga._engine.outcomes import (
    record_applied,
    record_open,
    record_outcome,
    record_partial,
    record_rejection,
    resolve,
)
from sagaproof.saga._journal.state import StepState
from sagaproof.saga._tools.classify import Verdict, classify
from sagaproof.saga._tools.control_flow import Flow, is_parent_command
from sagaproof.saga._tools.key_parameter import KEY
from sagaproof.saga._tools.result import Outcome, Result, with_redaction
from sagaproof.saga._tools.traffic import hides_a_write, is_incomplete
from sagaproof.saga.errors import NotApplied, PartialEffect
from sagaproof.saga.tool import EffectClass, Tool

_NOT_SENT: Final = "it was cancelled before it was sent"


async def execute(core: Core, admitted: AdmittedCall) -> Result:
    """Send an admitted call. A crash, a cancellation and a framework's control flow propagate."""
    step = admitted.step
    if step is None:
        return await _execute_read(core, admitted)
    token = CALLING_SAGA.set(core.state.id)
    try:
        response = await _execute_write(core, admitted, step)
        await checkpoint()
    finally:
        with suppress(ValueError):  # the garbage collector closes an abandoned call in another context
            CALLING_SAGA.reset(token)
        core.in_flight.remove(step.call_id)  # only wakes waiters; nothing is journalled
    result = recorded_result(step)
    if result.ok and is_parent_command(response):
        return Result(Outcome.OK, response)
    if isinstance(result.value, dict | list):  # copy it, since the agent may modify it
        return Result(result.outcome, json_copy(result.value), result.error)
    return result


async def _execute_read(core: Core, admitted: AdmittedCall) -> Result:
    attempts = await core.run(_attempts_for(core, admitted), "call", admitted.tool.name, admitted.read_id)
    if attempts.error is not None:
        return Result(Outcome.FAILED, error=describe_error(attempts.error))
    return Result(Outcome.OK, attempts.response)


async def _execute_write(core: Core, admitted: AdmittedCall, step: StepState) -> object:
    """Send a write and journal its outcome, even if it is cancelled. Return what the tool returned."""
    attempts = _attempts_for(core, admitted, step)
    try:
        await checkpoint()
        await _send_and_record(core, admitted, step, attempts)
    except CancelledError:
        if not attempts.count and not admitted.is_resumed:
            await record_outcome(core, step, Outcome.FAILED, error=_NOT_SENT)
        elif step.outcome is None:
            error = (
                "it was cancelled before a response arrived"
                if attempts.error is None
                else describe_error(attempts.error)
            )
            await record_outcome(core, step, Outcome.UNKNOWN, error=error)
        raise
    return attempts.response


async def _send_and_record(core: Core, admitted: AdmittedCall, step: StepState, attempts: Attempts) -> None:
    if admitted.is_resumed and _may_send_again(core, admitted, step):
        await record_order(core, admitted.tool, step)  # the key may expire meanwhile, so it is checked again
    if admitted.is_resumed and not _may_send_again(core, admitted, step):
        why = "its key expired while it was paused" if step.is_paused else step.error
        return await resolve(core, step, fence=True, error=why or "its response was lost")
    was_paused = step.is_paused
    if was_paused:
        await record_open(core, step, None)  # a crash from here on must not look like a pause
    try:
        await core.run(attempts, "call", step.tool, step.call_id)
    except Exception as signal:
        if core.flow_of(signal) is not None:
            is_in_doubt = _is_in_doubt(attempts, was_paused=was_paused)
            await _record_control_flow(core, admitted.tool, step, signal, is_in_doubt=is_in_doubt)
        raise
    return await _record_attempts(core, admitted.tool, step, attempts, was_paused=was_paused)


def _is_in_doubt(attempts: Attempts, *, was_paused: bool) -> bool:
    """Return whether an earlier attempt may have arrived. A pause does not count as a lost response."""
    return attempts.count > 1 if was_paused else attempts.maybe_applied


async def _record_attempts(
    core: Core, tool: Tool, step: StepState, attempts: Attempts, *, was_paused: bool
) -> None:
    if attempts.error is None:
        is_in_doubt = _is_in_doubt(attempts, was_paused=was_paused)
        return await record_applied(core, step, attempts.response, is_unanswered=is_in_doubt)
    error = describe_error(attempts.error)
    if isinstance(attempts.error, PartialEffect):
        return await record_partial(core, step, attempts.error.answer, error)
    if was_paused and attempts.count == 1 and isinstance(attempts.error, NotApplied):
        # Unlike a service's refusal, this speaks for the whole call, including the part before the pause.
        return await record_rejection(core, tool, step, error)
    if attempts.maybe_applied:
        if is_incomplete(attempts.error):
            await record_outcome(core, step, Outcome.UNKNOWN, error=error, flag="incomplete")
        return await resolve(core, step, fence=True, error=error)
    return await record_outcome(core, step, Outcome.FAILED, error=error)


async def _record_control_flow(
    core: Core, tool: Tool, step: StepState, signal: Exception, *, is_in_doubt: bool
) -> None:
    """Journal a call that has raised control flow. `is_in_doubt` if an earlier attempt may have arrived."""
    flow, name = core.flow_of(signal), type(signal).__name__
    handled = signal.__cause__ or signal.__context__
    if isinstance(handled, Exception) and core.flow_of(handled) is None:
        # As in `except Timeout: raise ModelRetry(...)`.
        default = (lambda _: Verdict.AMBIGUOUS) if hides_a_write(signal, handled) else classify
        is_ambiguous = core.classifier(tool, default)(handled) is Verdict.AMBIGUOUS
        is_in_doubt = is_in_doubt or is_ambiguous or isinstance(handled, PartialEffect)
    if flow is Flow.PAUSE:
        await record_open(core, step, f"it paused with {name} and was not resumed", paused=not is_in_doubt)
    elif flow is Flow.LEAVE:
        await record_open(core, step, f"it raised {name} instead of returning")
    elif is_in_doubt:
        await resolve(core, step, fence=True, error=describe_error(signal))
    else:
        await record_rejection(core, tool, step, describe_error(signal))


def _may_send_again(core: Core, admitted: AdmittedCall, step: StepState) -> bool:
    """Return whether a call that may have arrived can be sent again without a second effect."""
    tool = admitted.tool
    if step.is_paused and not tool.keyed:
        return True  # frameworks require that the code before a pause can be repeated
    return tool.cls <= EffectClass.CONVERGENT or (tool.keyed and core.is_key_valid(tool, step.at))


def _key_validity_check(core: Core, tool: Tool, step: StepState | None) -> Callable[[], bool]:
    """Return a check that the step's key has not expired. Reads and convergent calls always pass."""
    if step is None or tool.cls <= EffectClass.CONVERGENT:
        return lambda: True
    return lambda: core.is_key_valid(tool, step.at)


def _attempts_for(core: Core, admitted: AdmittedCall, step: StepState | None = None) -> Attempts:
    tool = admitted.tool
    send = core.config.port.call if step is None else core.send_write
    if tool.takes_key:
        key = admitted.read_key if step is None else step.key
        attempt = partial(send, tool.call, **admitted.kwargs, **{KEY: key})
    else:
        attempt = partial(send, tool.call, **admitted.kwargs)
    attempts = Attempts(
        attempt,
        tool.retry,
        core.forward_classifier(tool, writes=step is not None),
        core.config.clock,
        repeatable=tool.is_repeatable,
        is_key_valid=_key_validity_check(core, tool, step),
    )
    # The original request may still be applied, so a rejection now would prove nothing.
    attempts.maybe_applied = admitted.is_resumed
    return attempts


async def call(core: Core, requested: Call, *, alone: bool = True) -> Result:
    """Admit and execute one call. `alone` is false if its turn contains another write."""
    (result,) = await call_all(core, [requested], alone=alone)
    return result


async def call_all(core: Core, requested: Sequence[Call], *, alone: bool = True) -> list[Result]:
    """Execute the calls of one turn concurrently, and return their results in order.

    All intents are journalled, in the given order, before any call is sent. They are undone in reverse order.
    """
    tools = written_tools(core, requested)
    for request in requested:  # from here on, a cancellation may keep it from being sent
        _remember(core, request, request.call_id)
    if CALLING_SAGA.get() != core.state.id:  # a tool must not wait for its own call
        await await_abandoned(core, tools)
    with delivering(core, tools) as delivery:
        return await serve(core, requested, delivery, alone=alone)


async def serve(
    core: Core, requested: Sequence[Call], delivery: Delivery, *, alone: bool = True
) -> list[Result]:
    """Run a request of the agent, whose results `delivery` reports.

    A driver that has resumed a saga twice may have passed it to two handlers. The second then waits for a
    call that the first is making, because it would give the saga up if it received "unknown".
    """
    driver = core.driver = core.driver or Driver()  # there is none after `saga`, `decide` or `close`
    driver.record_call()
    work = partial(
        _run_turn, core, requested, delivery, alone=alone and len(written_tools(core, requested)) < 2
    )
    if core.shared_requests is None or CALLING_SAGA.get() == core.state.id:
        return await then_checkpoint(work())
    call_ids = [request.call_id for request in requested if isinstance(request.call_id, str)]
    async with core.shared_requests.reserved(call_ids):
        return await then_checkpoint(work())


async def _run_turn(
    core: Core, requested: Sequence[Call], delivery: Delivery, *, alone: bool
) -> list[Result]:
    admitted: list[AdmittedCall | Result] = []
    call_ids = []
    try:
        for request in requested:
            call_id = core.next_call_id() if request.call_id is None else request.call_id
            call_ids.append(call_id)
            if isinstance(call_id, str):  # any other is refused
                delivery.call_ids.append(call_id)
            _remember(core, request, call_id)
            admitted.append(await admit(core, request, call_id, alone=alone))
        await checkpoint()
    except BaseException as error:
        await _withdraw(core, admitted, is_cancelled=isinstance(error, CancelledError))
        raise
    sendable = [entry for entry in admitted if isinstance(entry, AdmittedCall)]
    results = iter(await core.config.port.gather([execute(core, entry) for entry in sendable]))
    finalized = []
    for request, call_id, admission in zip(requested, call_ids, admitted, strict=True):
        entry = admission
        result = next(results) if isinstance(entry, AdmittedCall) else entry
        while isinstance(entry, AdmittedCall) and entry.is_overtaken and result.ok:
            entry = await admit(core, request, call_id, alone=alone)
            result = await execute(core, entry) if isinstance(entry, AdmittedCall) else entry
        if result.ok:
            delivery.successes.append(call_id)
        finalized.append(_finalize_result(core, request, entry, result))
    return finalized


def _remember(core: Core, request: Call, call_id: str | None) -> None:
    if call_id is not None and written_tools(core, [request]):
        core.unsent.add(call_id)


async def _withdraw(core: Core, admitted: Sequence[AdmittedCall | Result], *, is_cancelled: bool) -> None:
    """Withdraw the writes of a turn that will not be sent, so that nothing waits for them."""
    writes = [(entry, entry.step) for entry in admitted if isinstance(entry, AdmittedCall) and entry.step]
    try:
        for entry, step in writes:
            if is_cancelled and not entry.is_resumed:
                await record_outcome(core, step, Outcome.FAILED, error=_NOT_SENT)
    finally:
        for _, step in writes:
            core.in_flight.remove(step.call_id)


def _finalize_result(core: Core, requested: Call, entry: AdmittedCall | Result, result: Result) -> Result:
    """Redact a result, and remember a failure as the default cause for `give_up`."""
    step = entry.step if isinstance(entry, AdmittedCall) else None
    call_id = requested.call_id if step is None else step.call_id
    name = requested.tool if call_id is None else f"{requested.tool} ({call_id})"
    tool = core.config.tools.get(requested.tool)
    error = result.error and core.redactor.text(result.error, requested.args)
    failure = core.last_failure = None if result.ok else f"{name}: {error}"
    if isinstance(entry, AdmittedCall) and step is None:
        request = repr((requested.tool, requested.args))
        with core.lock:
            core.failed_reads.pop(request, None)  # so that a repeated failure becomes the newest
            if failure is not None:
                core.failed_reads[request] = failure
    return with_redaction(result, error, core.redactor.names, None if tool is None else tool.ref)


def written_tools(core: Core, requested: Sequence[Call]) -> list[str]:
    """Return the name of the tool for each call that writes."""
    tools = (core.config.tools.get(request.tool) for request in requested)
    return [tool.name for tool in tools if tool is not None and tool.cls is not EffectClass.READ]
