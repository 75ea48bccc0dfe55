"""From unknown to known: what a lookup saw, what a fence shut out, and the outcome that follows."""

from __future__ import annotations

from functools import partial as bound
from typing import Any

from sagaproof.saga._engine.attempts import Attempts
from sagaproof.saga._engine.core import Core
from sagaproof.saga._journal.state import StepState
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga._tools.serialization import serialize_answer
from sagaproof.saga.journal import JournalError, NotJson
from sagaproof.saga.tool import ABSENT, Found, Hook, Tool, Unseen

__all__ = ["call_hook", "record_applied", "record_outcome", "record_partial", "resolve"]


async def resolve(
    core: Core, step: StepState, *, fence: bool, error: str | None = None, untold: bool = False
) -> None:
    """Find out whether an unsettled step was applied, and write it down if that is known now.

    Only with `fence` may "not there" become "never will be": without it the call may still be on its way.
    `error` is what went wrong, to be written down if nothing can be found out; `untold` says that the agent
    will not be told.
    """
    tool = core.tool(step)
    if tool is not None and (not step.partial or core.state.is_unwinding):
        sighting: Found | Unseen | None = await _lookup(core, tool, step)
        if sighting is ABSENT and fence and not step.partial and core.is_key_valid(tool, step.at):
            sighting = await _fence(core, tool, step)
        if isinstance(sighting, Found):
            return await record_applied(core, step, sighting.answer, looked=True)
        if sighting is None:
            why = f"{error or step.error or 'its answer was lost'}; fenced off, so it never arrives"
            return record_outcome(core, step, Outcome.FAILED, error=why, untold=untold)
    if error is not None:
        record_outcome(core, step, Outcome.UNKNOWN, error=error)
    return None


async def _lookup(core: Core, tool: Tool, step: StepState) -> Found | Unseen:
    """What the lookup sees. Without one nothing is seen, which a fence can still make certain."""
    if tool.lookup is None:
        return ABSENT
    seen = await call_hook(core, tool, tool.lookup, step)
    if seen.error is None and isinstance(seen.answer, Found | Unseen):
        return seen.answer
    if seen.error is None:
        core.log_error(
            f"the lookup of {tool.name} gave {seen.answer!r}: it is to give Found, ABSENT or IN_FLIGHT"
        )
    return Unseen.IN_FLIGHT


async def _fence(core: Core, tool: Tool, step: StepState) -> Found | Unseen | None:
    """None: the call had not arrived and will be refused from now on."""
    if tool.fence is None:
        return ABSENT
    shut = await call_hook(core, tool, tool.fence, step)
    if shut.error is not None:
        return Unseen.IN_FLIGHT
    if isinstance(shut.answer, Found):
        return shut.answer
    if shut.answer is None or shut.answer is True:
        return None
    core.log_error(f"the fence of {tool.name} gave {shut.answer!r}: it is to give None or Found")
    return Unseen.IN_FLIGHT


async def call_hook(core: Core, tool: Tool, hook: Hook, step: StepState) -> Attempts:
    """Ask a hook that may be asked again."""
    attempt = bound(core.send, hook, core.step_view(step))
    # What an unwind needs to know is asked as often as an undo is tried.
    retry = tool.undo_retry if core.state.is_unwinding else tool.retry
    return await core.run(
        Attempts(attempt, retry, core.classifier(tool), core.config.clock), "hook", step.call_id
    )


async def record_applied(core: Core, step: StepState, answer: Any, *, looked: bool = False) -> None:
    """Write down that the effect is there, with the reference by which it will be undone."""
    tool = core.tool(step)
    value, ref, error = serialize_answer(answer, None if tool is None else tool.ref)
    if tool is None or tool.ref is None:
        return record_outcome(core, step, Outcome.OK, answer=value, error=error)
    if ref is None and not looked and tool.lookup is not None:
        seen = await call_hook(core, tool, tool.lookup, step)
        if seen.error is None and isinstance(seen.answer, Found):
            ref = serialize_answer(seen.answer.answer, tool.ref).ref
    if ref is not None or tool.undo_by_key or not tool.cls.is_undone:
        return record_outcome(core, step, Outcome.OK, answer=value, ref=ref, error=error)
    missing = f"the answer has no {tool.ref!r}, by which it would be undone"
    return record_outcome(
        core, step, Outcome.UNKNOWN, answer=value, error=f"{missing}; {error}" if error else missing
    )


def record_partial(core: Core, step: StepState, answer: object, error: str) -> None:
    """Write down that a part of the work is done: unknown to the agent, an effect to the unwind."""
    tool = core.tool(step)
    value, ref, _ = serialize_answer(answer, None if tool is None else tool.ref)
    record_outcome(core, step, Outcome.UNKNOWN, answer=value, ref=ref, error=error, partial=True)


def record_outcome(
    core: Core,
    step: StepState,
    outcome: Outcome,
    *,
    answer: Any = None,
    ref: Any = None,
    error: str | None = None,
    partial: bool = False,
    untold: bool = False,
) -> None:
    """Write the outcome of a step down."""
    body: dict[str, Any] = {
        "call_id": step.call_id,
        "outcome": outcome.value,
        "answer": answer,
        "ref": ref,
        "error": error,
    }
    body |= {name: True for name, is_so in (("partial", partial), ("untold", untold)) if is_so}
    try:
        _write_outcome(core, body)
    except JournalError:
        if outcome is not Outcome.OK:
            step.error = error and core.redactor.text(
                error
            )  # no outcome, but this process has heard it, and a case can say it
        raise
    if outcome is Outcome.OK:
        core.unheard.add(step.call_id)  # until somebody is told


def _write_outcome(core: Core, body: dict[str, Any]) -> None:
    try:
        core.write("outcome", body)
    except NotJson as unfit:
        kept = f"its answer cannot be kept: {unfit}"
        core.write("outcome", {**body, "answer": None, "error": body["error"] or kept})
