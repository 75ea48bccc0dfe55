"""Validate, journal and apply a person's decisions.

A decision is journalled before it is acted on. Whichever runner is working on the saga then applies it.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from sagaproof.saga._engine.admission import AdmittedCall, read_before, write_intent
from sagaproof.saga._engine.calls import execute
from sagaproof.saga._engine.compensation import unwind
from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.escalation import close_saga, escalate
from sagaproof.saga._engine.pivot import doubt_reason, succeeded_later, unknown_steps
from sagaproof.saga._engine.summary import (
    case_of,
    completion_problems,
    has_outstanding_work,
    missed_calls,
    owed_steps,
)
from sagaproof.saga._journal.state import Decided, Question, StepState
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga._tools.schema import BadArguments
from sagaproof.saga.decision import Decision, DecisionRefused
from sagaproof.saga.tool import EffectClass


async def record_decision(
    core: Core, decision: Decision, by: str, name: str | None, case: int | None
) -> None:
    """Journal a decision unless it is a repeat. Raise `DecisionRefused`, writing nothing, if invalid."""
    async with core.mutex:
        about = check_decision(core, decision, name, case)
        if about is not None:
            number = len(core.state.decisions) + 1
            body = {"id": name or f"decision-{number}", "number": number, "choice": decision.choice, "by": by}
            body |= {"why": decision.why, "at": core.config.clock(), "anyway": decision.anyway}
            await core.write("decision", {**body, "steps": dict(decision.steps), **about})


def check_decision(
    core: Core, decision: Decision, name: str | None, case: int | None
) -> dict[str, Any] | None:
    """Return the record fields that say what is decided; None for a repeat. May raise `DecisionRefused`."""
    known = next((d for d in core.state.decisions if d.id == name), None) if name else None
    if known is not None:
        if not decision.says(known):
            raise DecisionRefused(
                "double", f"the id {name!r} belongs to another decision ({known.line}). Use a new id"
            )
        return None
    if decision.is_answer:
        return _validate_approval_decision(core, decision)
    return _validate_case_decision(core, decision, case)


def _validate_case_decision(core: Core, decision: Decision, case: int | None) -> dict[str, Any] | None:
    """Return the record fields that name the decided case; None if the decision is a repeat."""
    state = core.state
    if state.case is None:
        if state.status is None:
            raise DecisionRefused("impossible", f"saga {state.id!r} is running and has no case to decide")
        raise DecisionRefused(
            "late", f"saga {state.id!r} has ended ({state.status}) and has no case to decide"
        )
    if decision.steps and decision.steps.items() <= state.handled.items():
        return None  # already recorded for an earlier case, and still valid
    number = state.case_number if case is None else case
    if not 1 <= number <= state.case_number:
        last = state.case_number
        raise DecisionRefused("impossible", f"saga {state.id!r} has no case {number}; the latest is {last}")
    before = next((d for d in reversed(state.decisions) if not d.is_answer and d.case == number), None)
    if before is not None:
        if decision.says(before):
            return None
        raise _already_decided(core, before)
    _check_possible(core, decision)
    return {"case": number}


def _already_decided(core: Core, before: Decided) -> DecisionRefused:
    state = core.state
    if state.settled:
        how = state.settled if state.settled == state.status else f"{state.status}, {state.settled}"
        text = f"saga {state.id!r} is already settled ({how}): {before.line}"
        return DecisionRefused("late", text)
    is_under_way = state.decision is before
    how = "is in progress" if is_under_way else f"was applied, and case {state.case_number} is open now"
    return DecisionRefused("contradictory", f"another decision about saga {state.id!r} {how}: {before.line}")


def _check_possible(core: Core, decision: Decision) -> None:
    case = case_of(core, core.state.cause)
    choice = next(offered for offered in case.choices if offered.name == decision.choice)
    if not choice.is_possible:
        raise DecisionRefused("impossible", f"saga {case.saga!r} cannot {decision.choice}: {choice.note}")
    if choice.needs_anyway and not decision.anyway:
        raise DecisionRefused(
            "impossible",
            f"saga {case.saga!r} is past its pivot. Pass anyway=True (--anyway) to {choice.note}",
        )
    known = {step.call_id for step in case.steps} | {note.body["call_id"] for note in core.state.notes}
    if unknown := sorted(decision.steps.keys() - known):
        raise DecisionRefused("impossible", f"saga {case.saga!r} has no call {', '.join(unknown)}")
    for call_id, done in core.state.handled.items():
        if decision.steps.get(call_id, done) != done:
            raise DecisionRefused("contradictory", f"{call_id} was already handled manually: {done}")


def _validate_approval_decision(core: Core, decision: Decision) -> dict[str, Any] | None:
    """Return the record fields that name the approved or rejected call; None for a repeat."""
    question = _find_question(core, decision.call_id)
    state = core.state
    if question.decision is None:
        if core.is_over:
            how = state.status or "it is ending"
            raise DecisionRefused("late", f"saga {state.id!r} accepts no more calls ({how})")
        return {"call_id": question.call_id}
    if question.is_over(core.config.clock()):
        text = f"the approval of {question.call_id} has expired. Repeating the call requests a new one"
        raise DecisionRefused("late", text)
    if decision.choice == question.decision.choice:
        return None
    raise DecisionRefused("contradictory", f"{question.call_id} is already decided: {question.decision.line}")


def _find_question(core: Core, call_id: str | None) -> Question:
    questions = core.state.questions
    if call_id is not None:
        found = [question for question in questions if question.call_id == call_id][-1:]
    else:
        found = [question for question in questions if question.is_open] or questions[-1:]
    if not found:
        what = "no call" if call_id is None else f"no call {call_id}"
        raise DecisionRefused("impossible", f"{what} of saga {core.state.id!r} waits for approval")
    if len(found) > 1:
        names = ", ".join(question.call_id for question in found)
        raise DecisionRefused("impossible", f"several calls wait for approval: {names}. Pass call_id=")
    return found[0]


async def complete_forward(core: Core) -> None:
    """Make each owed call once and end the saga, escalating again on failure. Crash-safe.

    Unknown calls go first, with their original keys. A call that is known not to have been applied gets a new
    key, because the service may have fenced the original or cached its rejection.
    """
    state = core.state
    assert state.decision is not None
    number = state.decision.number
    made: list[tuple[str, dict[str, Any]]] = []
    for step in sorted(owed_steps(state), key=lambda owed: not owed.is_unsettled):
        if (step.tool, step.args) not in made:
            await _complete_step(core, step, number)
        made.append((step.tool, step.args))
    for note in missed_calls(state):
        body = note.body
        if (body["tool"], body["args"]) not in made:
            await _reissue(core, body["tool"], body["args"], body["call_id"], number)
        made.append((body["tool"], body["args"]))
    if found := await completion_problems(core):
        return await escalate(core, "; ".join(found))
    if state.handled:
        return await close_saga(core, "escalated", "done, in part by hand")
    return await close_saga(core, "completed")


async def _complete_step(core: Core, step: StepState, number: int) -> None:
    tool = core.tool(step)
    if tool is None or (step.partial and step.cls > EffectClass.CONVERGENT):
        return
    if step.is_unsettled:
        try:
            kwargs = tool.schema.restore(step.args)
        except BadArguments:
            return
        core.in_flight.add(step.call_id)
        await execute(core, AdmittedCall(tool, kwargs, step, is_resumed=True))
    if step.outcome is Outcome.FAILED and step.decision != number and not succeeded_later(core.state, step):
        await _reissue(core, step.tool, step.args, step.call_id, number)


async def _reissue(core: Core, name: str, args: dict[str, Any], call_id: str, number: int) -> None:
    tool, new_id = core.config.tools.get(name), f"{call_id}/again-{number}"
    if (
        tool is None
        or new_id in core.state.steps
        or (tool.cls is EffectClass.IRREVERSIBLE and (unknown_steps(core.state) or await doubt_reason(core)))
    ):
        return
    try:
        kwargs = tool.schema.restore(args)
    except BadArguments:
        return
    before, refusal = await read_before(core, tool, args)
    if refusal is not None:
        return
    more = {"again": call_id, "decision": number}
    admitted = await write_intent(core, AdmittedCall(tool, kwargs), args, new_id, before=before, more=more)
    if isinstance(admitted, AdmittedCall):
        await execute(core, admitted)


async def run_ending(core: Core, work: Callable[[], Awaitable[object]]) -> None:
    """Run `work` as the owner of the ending, apply decisions made meanwhile, and release the ending."""
    try:
        await work()
        while not await _release_ending(core):
            await _apply_decision(core)
    except BaseException:
        core.is_ending = False
        raise
    finally:
        core.changed.notify_all()


async def apply_pending_decision(core: Core) -> None:
    """Apply the pending decision, unless another caller owns the ending and will apply it."""
    async with core.mutex:
        if core.state.decision is None or core.is_ending:
            return
        core.is_ending = True
    await run_ending(core, core.in_flight.drain)


async def _release_ending(core: Core) -> bool:
    async with core.mutex:
        if core.state.decision is not None:
            return False
        core.is_ending = False
        return True


async def _apply_decision(core: Core) -> None:
    decision = core.state.decision
    assert decision is not None
    if decision.choice == "retry":
        await unwind(core)
    elif decision.choice == "go on":
        await complete_forward(core)
    elif decision.steps and has_outstanding_work(core):
        await escalate(core)
    else:
        await close_saga(core, "escalated", "accepted" if decision.choice == "accept" else "handled")
