"""How a saga ends: finished, or given up and unwound, each once, whoever asks and how often."""

from __future__ import annotations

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

__all__ = [
    "Ending",
    "Status",
    "ending_of",
    "finish",
    "give_up",
    "require_ending",
    "resume_ending",
    "should_give_up",
]


_GENERATOR: Final = CO_GENERATOR | CO_ASYNC_GENERATOR


class Status(StrEnum):
    """The three ways in which a saga ends."""

    COMPLETED = "completed"
    COMPENSATED = "compensated"
    ESCALATED = "escalated"


@dataclass(frozen=True, slots=True)
class Ending:
    """How a saga ended.

    `cause` is the original error in words, `error` the exception itself where it is still at hand. An
    escalated saga has a `case`; `case_sent` is False while the desk could not be reached, and the case is
    kept for `send_cases()` and `recover()`. `settled` says how a person has settled it, and is empty while
    the case is open; `decisions` are all that were taken.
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
    """The ending of a saga, None while it has none."""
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
    """The ending of a saga that has one."""
    ending = ending_of(core)
    assert ending is not None
    return ending


def should_give_up(error: BaseException, trace: TracebackType | None) -> bool:
    """Whether an exception that leaves the block of a saga means that it is given up.

    The process is at its end with anything else, as with a crash that a test plays: the journal knows more
    than it. A generator is closed by those who have read enough of it, such as a client that hangs up. A
    group of errors is the end of the process if one of them is.
    """
    if isinstance(error, BaseExceptionGroup):
        return all(should_give_up(one, trace) for one in error.exceptions)
    if isinstance(error, GeneratorExit):
        return trace is not None and bool(trace.tb_frame.f_code.co_flags & _GENERATOR) and not is_finalizing()
    return isinstance(error, Exception | CancelledError | KeyboardInterrupt | SystemExit)


async def give_up(core: Core, cause: BaseException | str | None) -> None:
    """Unwind, unless the saga has ended or is finishing with a case."""
    if await _acquire_ending(core):
        await run_ending(core, partial(_give_up, core, cause))


async def finish(core: Core) -> None:
    """End well, if all that was done is known to be done; goes on unwinding if that had begun."""
    if await _acquire_ending(core):
        await run_ending(core, partial(_finish, core))


async def resume_ending(core: Core) -> None:
    """Do what is left of an ending that has begun, unless another does."""
    if await _acquire_ending(core):
        await run_ending(core, partial(_continue_ending, core))


async def _give_up(core: Core, cause: BaseException | str | None) -> None:
    state = core.state
    if not state.is_unwinding and state.case is None:
        core.original_error = cause if isinstance(cause, BaseException) else None
        text = describe_error(cause) if isinstance(cause, BaseException) else cause or _last_error(core)
        core.write("unwinding", {"cause": text})
    await core.in_flight.drain()
    await _continue_ending(core)


async def _continue_ending(core: Core) -> bool:
    """Whether the saga has ended by now."""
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
        await resolve(core, step, fence=True, untold=True)
    found = completion_problems(core.state)
    if found:
        return await escalate(core, "; ".join(found))
    return close_saga(core, "completed")


def _last_error(core: Core) -> str:
    """Why the agent gives up, as far as that can be told from what it was told itself."""
    if core.last_failure is not None:
        return core.last_failure
    for step in reversed(list(core.state.steps.values())):
        if step.outcome is not Outcome.OK:
            return f"{step.tool} ({step.call_id}): {step.error or 'nothing was heard of it'}"
    return "the agent gave up"


async def _acquire_ending(core: Core) -> bool:
    """Be the one who ends the saga, after waiting for another who does; False if it has ended by then."""
    if CALLING_SAGA.get() == core.state.id:
        raise SagaMisuse(
            f"saga {core.state.id!r} is ended inside one of its own calls, for which it would wait for ever. "
            "End it where the call returns"
        )
    while True:
        with core.lock:
            if core.state.status is not None:
                return False
            if not core.is_ending:
                core.is_ending = True
                return True
            latch = core.changed.subscribe()
        await latch.wait()
