"""From unknown to known: what a lookup saw, what a fence shut out, and the outcome that follows."""

from __future__ import annotations

from functools import partial as bound
from typing import Any

from sagaproof.saga.answer import kept_answer
from sagaproof.saga.core import Core
from sagaproof.saga.journal import JournalError
from sagaproof.saga.record import NotJson
from sagaproof.saga.result import Outcome
from sagaproof.saga.sighting import ABSENT, Found, Unseen
from sagaproof.saga.state import StepState
from sagaproof.saga.tool import Hook, Tool
from sagaproof.saga.trial import Trial

__all__ = ["applied", "ask", "conclude", "partly_applied", "resolve"]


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
        sighting: Found | Unseen | None = await _look(core, tool, step)
        if sighting is ABSENT and fence and not step.partial and core.is_remembered(tool, step.at):
            sighting = await _fence(core, tool, step)
        if isinstance(sighting, Found):
            return await applied(core, step, sighting.answer, looked=True)
        if sighting is None:
            why = f"{error or step.error or 'its answer was lost'}; fenced off, so it never arrives"
            return conclude(core, step, Outcome.FAILED, error=why, untold=untold)
    if error is not None:
        conclude(core, step, Outcome.UNKNOWN, error=error)
    return None


async def _look(core: Core, tool: Tool, step: StepState) -> Found | Unseen:
    """What the lookup sees. Without one nothing is seen, which a fence can still make certain."""
    if tool.lookup is None:
        return ABSENT
    seen = await ask(core, tool, tool.lookup, step)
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
    shut = await ask(core, tool, tool.fence, step)
    if shut.error is not None:
        return Unseen.IN_FLIGHT
    if isinstance(shut.answer, Found):
        return shut.answer
    if shut.answer is None or shut.answer is True:
        return None
    core.log_error(f"the fence of {tool.name} gave {shut.answer!r}: it is to give None or Found")
    return Unseen.IN_FLIGHT


async def ask(core: Core, tool: Tool, hook: Hook, step: StepState) -> Trial:
    """Ask a hook that may be asked again."""
    attempt = bound(core.send, hook, core.view(step))
    # What an unwind needs to know is asked as often as an undo is tried.
    retry = tool.undo_retry if core.state.is_unwinding else tool.retry
    return await core.run(Trial(attempt, retry, core.judge(tool), core.setup.clock), "hook", step.call_id)


async def applied(core: Core, step: StepState, answer: Any, *, looked: bool = False) -> None:
    """Write down that the effect is there, with the reference by which it will be undone."""
    tool = core.tool(step)
    value, ref, error = kept_answer(answer, None if tool is None else tool.ref)
    if tool is None or tool.ref is None:
        return conclude(core, step, Outcome.OK, answer=value, error=error)
    if ref is None and not looked and tool.lookup is not None:
        seen = await ask(core, tool, tool.lookup, step)
        if seen.error is None and isinstance(seen.answer, Found):
            ref = kept_answer(seen.answer.answer, tool.ref).ref
    if ref is not None or tool.undo_by_key or not tool.cls.is_undone:
        return conclude(core, step, Outcome.OK, answer=value, ref=ref, error=error)
    missing = f"the answer has no {tool.ref!r}, by which it would be undone"
    return conclude(
        core, step, Outcome.UNKNOWN, answer=value, error=f"{missing}; {error}" if error else missing
    )


def partly_applied(core: Core, step: StepState, answer: object, error: str) -> None:
    """Write down that a part of the work is done: unknown to the agent, an effect to the unwind."""
    tool = core.tool(step)
    value, ref, _ = kept_answer(answer, None if tool is None else tool.ref)
    conclude(core, step, Outcome.UNKNOWN, answer=value, ref=ref, error=error, partial=True)


def conclude(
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
        _write(core, body)
    except JournalError:
        if outcome is not Outcome.OK:
            step.error = error and core.redactor.text(
                error
            )  # no outcome, but this process has heard it, and a case can say it
        raise
    if outcome is Outcome.OK:
        core.unheard.add(step.call_id)  # until somebody is told


def _write(core: Core, body: dict[str, Any]) -> None:
    try:
        core.write("outcome", body)
    except NotJson as unfit:
        kept = f"its answer cannot be kept: {unfit}"
        core.write("outcome", {**body, "answer": None, "error": body["error"] or kept})
