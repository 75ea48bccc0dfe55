"""End a saga exactly once, by completing or compensating it, and describe how it ended."""

from asyncio import CancelledError
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from inspect import CO_ASYNC_GENERATOR, CO_GENERATOR
from sys import is_finalizing
from types import TracebackType
from typing import Final

from sagaproof.saga._cases.case import Case
from sagaproof.saga._cases.steps import CaseStep
from sagaproof.saga._engine.compensation import unwind
from sagaproof.saga._engine.core import CALLING_SAGA, Core, describe_error
from sagaproof.saga._engine.decisions import run_ending
from sagaproof.saga._engine.escalation import close_saga, escalate
from sagaproof.saga._engine.outcomes import resolve
from sagaproof.saga._engine.pivot import unknown_steps
from sagaproof.saga._engine.summary import completion_problems, steps_of
from sagaproof.saga._journal.state import Decided
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.errors import SagaMisuse

_GENERATOR: Final = CO_GENERATOR | CO_ASYNC_GENERATOR

_READS_MAX: Final = 3


class Status(StrEnum):
    """How a saga ended: all work done, all work undone, or handed to a person."""

    COMPLETED = "completed"
    COMPENSATED = "compensated"
    ESCALATED = "escalated"


@dataclass(frozen=True, slots=True)
class Ending:
    """The final state of a saga.

    Attributes:
        status: Completed, compensated or escalated.
        cause: The original error, as text.
        case: The latest case, if the saga was escalated.
        steps: The journalled calls, in call order.
        case_sent: Whether the desk has accepted the case. If not, `send_cases` and `recover` send it again.
        settled: How a person settled the case; empty while it is open.
        decisions: All decisions about the saga.
        error: The original exception, if it was raised in this process.
    """

    status: Status
    cause: str | None
    case: Case | None
    steps: tuple[CaseStep, ...]
    case_sent: bool = False
    settled: str = ""
    decisions: tuple[Decided, ...] = ()
    error: BaseException | None = None


def ending_of(core: Core) -> Ending | None:
    """Return the ending of a saga; None while it is running."""
    state = core.state
    if state.status is None:
        return None
    case = None if state.case is None else core.redactor.case(state.case)
    return Ending(
        Status(state.status),
        state.cause,
        case,
        steps_of(core),
        state.case_sent,
        state.settled,
        tuple(state.decisions),
        core.original_error,
    )


def require_ending(core: Core) -> Ending:
    """Return the ending of a saga that has ended."""
    ending = ending_of(core)
    assert ending is not None
    return ending


def should_give_up(error: BaseException, trace: TracebackType | None) -> bool:
    """Return whether an exception that leaves a saga's `with` block should trigger compensation.

    An unrecognized `BaseException`, such as a simulated crash, means that the process is dying and the saga
    is left to recovery. So does a group that contains one. `GeneratorExit` counts as giving up when a
    consumer closes a generator early, as when a client disconnects.
    """
    if isinstance(error, BaseExceptionGroup):
        return all(should_give_up(member, trace) for member in error.exceptions)
    if isinstance(error, GeneratorExit):
        return trace is not None and bool(trace.tb_frame.f_code.co_flags & _GENERATOR) and not is_finalizing()
    return isinstance(error, Exception | CancelledError | KeyboardInterrupt | SystemExit)


async def give_up(core: Core, cause: BaseException | str | None) -> None:
    """Compensate the saga, unless it has ended or is already being escalated."""
    if await _acquire_ending(core):
        await run_ending(core, partial(_give_up, core, cause))


async def finish(core: Core) -> None:
    """Complete the saga if all outcomes are known. If compensation has begun, continue that instead."""
    if await _acquire_ending(core):
        await run_ending(core, partial(_finish, core))


async def hand_over(core: Core, cause: str) -> None:
    """Escalate the saga with its effects in place, unless it has ended."""

    async def work() -> None:
        await core.in_flight.drain()
        await escalate(core, cause)

    if await _acquire_ending(core):
        await run_ending(core, work)


async def resume_ending(core: Core) -> None:
    """Continue an ending that has begun, unless another caller completes it."""
    if await _acquire_ending(core):
        await run_ending(core, partial(_continue_ending, core))


async def _give_up(core: Core, cause: BaseException | str | None) -> None:
    state = core.state
    if not state.is_unwinding and state.case is None:
        core.original_error = cause if isinstance(cause, BaseException) else None
        text = describe_error(cause) if isinstance(cause, BaseException) else cause or last_error(core)
        await core.write("unwinding", {"cause": text or "the agent gave up"})
    await core.in_flight.drain()
    await _continue_ending(core)


async def _continue_ending(core: Core) -> bool:
    """Continue an escalation or compensation that has begun, and return whether the saga has ended."""
    state = core.state
    if state.status is None and state.case is not None:
        await escalate(core)
    elif state.status is None and state.is_unwinding:
        await unwind(core)
    return state.status is not None


async def _finish(core: Core) -> None:
    await core.in_flight.drain()
    if await _continue_ending(core):
        return None
    for step in unknown_steps(core.state):
        await resolve(core, step, fence=True, is_late=True)
    found = await completion_problems(core)
    if found:
        return await escalate(core, "; ".join(found))
    return await close_saga(core, "completed")


def last_error(core: Core) -> str | None:
    """Infer why the agent gave up from the results that it received; None if no call has failed.

    A failed read appears nowhere else in a case, so it is named even if another call returned after it.
    """
    with core.lock:
        reads = list(core.failed_reads.values())[-_READS_MAX:]
    failures = [failure for failure in (_last_failure(core), *reads) if failure]
    return "; ".join(dict.fromkeys(failures)) or None


def _last_failure(core: Core) -> str | None:
    if core.last_failure is not None:
        return core.last_failure
    for step in reversed(list(core.state.steps.values())):
        if step.outcome is not Outcome.OK:
            return f"{step.tool} ({step.call_id}): {step.error or 'no response was recorded'}"
    return None


async def _acquire_ending(core: Core) -> bool:
    """Become the owner of the ending, waiting for any current owner. Return False if the saga has ended."""
    if CALLING_SAGA.get() == core.state.id:
        raise SagaMisuse(
            f"saga {core.state.id!r} cannot be ended inside one of its own calls, which would deadlock. End "
            "it after the call returns"
        )
    while True:
        async with core.mutex:
            if core.state.status is not None:
                return False
            if not core.is_ending:
                core.is_ending = True
                return True
            latch = core.changed.subscribe()
        await latch.wait()
