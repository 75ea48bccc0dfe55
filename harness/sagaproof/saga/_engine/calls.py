"""One turn of the agent: a call, or several at once."""

from __future__ import annotations

from asyncio import CancelledError
from collections.abc import Callable, Sequence
from functools import partial

from sagaproof.saga._engine.admission import AdmittedCall, Call, admit, recorded_result
from sagaproof.saga._engine.attempts import Attempts
from sagaproof.saga._engine.core import CALLING_SAGA, Core, describe_error, json_copy
from sagaproof.saga._engine.outcomes import record_applied, record_outcome, record_partial, resolve
from sagaproof.saga._journal.state import StepState
from sagaproof.saga._tools.result import Outcome, Result, with_redaction
from sagaproof.saga._tools.schema import KEY
from sagaproof.saga.errors import PartialEffect
from sagaproof.saga.tool import EffectClass, Tool

__all__ = ["call", "call_all", "execute"]


async def execute(core: Core, flight: AdmittedCall) -> Result:
    """Send an admitted call. A crash or cancellation passes through and leaves its outcome unknown."""
    step = flight.step
    if step is None:
        return await _execute_read(core, flight)
    inside = CALLING_SAGA.set(core.state.id)
    try:
        await _execute_write(core, flight, step)
        core.unheard.discard(step.call_id)
    finally:
        CALLING_SAGA.reset(inside)
        core.in_flight.remove(step.call_id)  # only that nobody waits for it any more: nothing is written here
    result = recorded_result(step)
    if isinstance(result.value, dict | list):  # the agent may do with it as it likes
        return Result(result.outcome, json_copy(result.value), result.error)
    return result


async def _execute_read(core: Core, flight: AdmittedCall) -> Result:
    attempts = await core.run(_attempts_for(core, flight), "call", flight.tool.name)
    if attempts.error is not None:
        return Result(Outcome.FAILED, error=describe_error(attempts.error))
    return Result(Outcome.OK, attempts.answer)


async def _execute_write(core: Core, flight: AdmittedCall, step: StepState) -> None:
    """Make the call and write down what came of it, also if that is no more than that it was cancelled."""
    attempts = _attempts_for(core, flight, step)
    try:
        await _send_and_record(core, flight, step, attempts)
    except CancelledError:
        if not attempts.count and not flight.is_resumed:
            record_outcome(core, step, Outcome.FAILED, error="it was cancelled before it was sent")
        elif step.outcome is None:
            error = (
                "it was cancelled before it was answered"
                if attempts.error is None
                else describe_error(attempts.error)
            )
            record_outcome(core, step, Outcome.UNKNOWN, error=error)
        raise


async def _send_and_record(core: Core, flight: AdmittedCall, step: StepState, attempts: Attempts) -> None:
    if flight.is_resumed and not _may_send_again(core, flight, step):
        return await resolve(core, step, fence=True, error=step.error or "its answer was lost")
    await core.run(attempts, "call", step.tool)
    if attempts.error is None:
        return await record_applied(core, step, attempts.answer)
    error = describe_error(attempts.error)
    if isinstance(attempts.error, PartialEffect):
        return record_partial(core, step, attempts.error.answer, error)
    if attempts.maybe_applied:
        return await resolve(core, step, fence=True, error=error)
    return record_outcome(core, step, Outcome.FAILED, error=error)


def _may_send_again(core: Core, flight: AdmittedCall, step: StepState) -> bool:
    """Whether a call that may have arrived can be sent again without a second effect."""
    tool = flight.tool
    return tool.cls <= EffectClass.CONVERGENT or (tool.keyed and core.is_key_valid(tool, step.at))


def _key_validity_check(core: Core, tool: Tool, step: StepState | None) -> Callable[[], bool]:
    """Whether the service still knows the key of a step; what may be done twice needs none."""
    if step is None or tool.cls <= EffectClass.CONVERGENT:
        return lambda: True
    return lambda: core.is_key_valid(tool, step.at)


def _attempts_for(core: Core, flight: AdmittedCall, step: StepState | None = None) -> Attempts:
    tool = flight.tool
    send = core.config.port.call if step is None else core.send
    if tool.takes_key:
        key = flight.read_key if step is None else step.key
        attempt = partial(send, tool.call, **flight.kwargs, **{KEY: key})
    else:
        attempt = partial(send, tool.call, **flight.kwargs)
    attempts = Attempts(
        attempt,
        tool.retry,
        core.classifier(tool),
        core.config.clock,
        repeatable=tool.is_repeatable,
        is_key_valid=_key_validity_check(core, tool, step),
    )
    # What the first process sent may still land: a refusal now would say nothing about that.
    attempts.maybe_applied = flight.is_resumed
    return attempts


async def call(core: Core, asked: Call) -> Result:
    """Make one call."""
    flight = await admit(core, asked, alone=True)
    return _finalize_result(
        core, asked, flight, await execute(core, flight) if isinstance(flight, AdmittedCall) else flight
    )


async def call_all(core: Core, asked: Sequence[Call]) -> list[Result]:
    """Make the calls of one turn at the same time; results come in the order of the calls.

    All intents are written before the first call is sent, in the order given: that is the order in which
    they count as made, and its reverse the one in which they are undone.
    """
    alone = sum(_is_write(core, one) for one in asked) < 2
    admitted: list[AdmittedCall | Result] = []
    try:
        for one in asked:
            admitted.append(await admit(core, one, alone=alone))  # noqa: PERF401 - kept if one fails
    except BaseException:
        # None of them will be sent now, so nobody is to wait for them.
        for flight in admitted:
            if isinstance(flight, AdmittedCall) and flight.step is not None:
                core.in_flight.remove(flight.step.call_id)
        raise
    sendable = [flight for flight in admitted if isinstance(flight, AdmittedCall)]
    results = iter(await core.config.port.gather([execute(core, flight) for flight in sendable]))
    told = [next(results) if isinstance(one, AdmittedCall) else one for one in admitted]
    return [_finalize_result(core, *one) for one in zip(asked, admitted, told, strict=True)]


def _finalize_result(core: Core, asked: Call, flight: AdmittedCall | Result, result: Result) -> Result:
    """The result without credentials. The saga remembers what failed last: its agent may give up for it."""
    step = flight.step if isinstance(flight, AdmittedCall) else None
    call_id = asked.call_id if step is None else step.call_id
    name = asked.tool if call_id is None else f"{asked.tool} ({call_id})"
    tool, error = (
        core.config.tools.get(asked.tool),
        result.error and core.redactor.text(result.error, asked.args),
    )
    core.last_failure = None if result.ok else f"{name}: {error}"
    return with_redaction(result, error, core.redactor.names, None if tool is None else tool.ref)


def _is_write(core: Core, asked: Call) -> bool:
    tool = core.config.tools.get(asked.tool)
    return tool is not None and tool.cls is not EffectClass.READ
