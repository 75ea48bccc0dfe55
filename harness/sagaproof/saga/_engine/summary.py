"""Derive the case of a saga and its outstanding work from its state."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import islice
from typing import Any

from sagaproof.saga._cases.case import Case, UndoFailure, build_case
from sagaproof.saga._cases.steps import CaseStep, StepOutcome, UndoOutcome
from sagaproof.saga._engine.core import Core, json_copy
from sagaproof.saga._engine.doubts import instructions, unsettled_overwrites
from sagaproof.saga._engine.pivot import is_successful_call, succeeded_later, unknown_steps
from sagaproof.saga._journal.state import Note, SagaState, StepState, UndoState
from sagaproof.saga._tools.result import Outcome


def case_of(core: Core, cause: str | None) -> Case:
    """Build the next case of a saga, redacted."""
    state, redactor = core.state, core.redactor
    case = build_case(
        saga=state.id,
        goal=state.goal,
        cause=cause,
        gave_up=state.is_unwinding,
        steps=redactor.steps(steps_of(core)),
        pivot=None if state.pivot is None else state.pivot.call_id,
        undo_failures=[
            UndoFailure(
                call_id=step.call_id,
                undo=step.undo or "",
                error=step.undo_error or "",
                attempts=step.undo_attempts,
            )
            for step in state.steps.values()
            if step.undo_state in {UndoState.FAILED, UndoState.UNKNOWN} and not step.handled
        ],
        notes=[note.body["text"] for note in state.notes],
        number=state.case_number + 1,
        decisions=[decided.line for decided in state.decisions],
        missed=[redactor.fields(note.body) for note in missed_calls(state)],
    )
    case = replace(case, todo=(*_inherited_warnings(state), *case.todo, *instructions(core)))
    return redactor.case(case.to_json())


def _inherited_warnings(state: SagaState) -> Iterator[str]:
    """Yield a warning for each effect that may be a deleted run's. Any case can lead to its undo."""
    for step in state.steps.values():
        may_stand = step.outcome is not Outcome.FAILED and step.undo_state is not UndoState.UNDONE
        if step.is_inherited and may_stand and not step.handled:
            yield (
                f"{step.call_id}: first check whether the effect of {step.tool} (key {step.key}) belongs to "
                "an earlier, deleted run of this saga, which kept it and may have completed. If so, do not "
                'undo it as described below, and decide "accept". Deciding "retry" undoes it.'
            )


def steps_of(core: Core) -> tuple[CaseStep, ...]:
    """Return all steps in call order. One that was applied only when it was resumed counts from then."""
    debts = {step.call_id for step in owed_steps(core.state)}
    return tuple(_case_step(core, step, step.call_id in debts) for step in core.state.ordered_steps())


def owed_steps(state: SagaState) -> Iterator[StepState]:
    """Yield the calls that must still be completed.

    These are the unsuccessful calls after the pivot; unknown calls, unless the saga is being compensated; and
    calls found to have failed too late to report it to the agent. Calls that a person has handled or had
    reissued are excluded.
    """
    pivot = state.pivot
    is_past = False
    unknown = {step.call_id for step in unknown_steps(state)}
    for step in state.steps.values():
        if step.handled or step.is_replaced:
            pass
        elif step.call_id in unknown:
            if is_past or not state.is_unwinding:
                yield step
        elif (
            (is_past or step.is_resolved_late)
            and step.outcome is Outcome.FAILED
            and not succeeded_later(state, step)
        ):
            yield step
        is_past = is_past or step is pivot


def missed_calls(state: SagaState) -> list[Note]:
    """Return the calls that were refused after the pivot and never made.

    Identical refused calls count as one request: the first represents it, and handling any of them settles
    it. Once a person has had it made, it is an ordinary step.
    """
    refused = [
        n for n in state.notes if n.body["pivot"] in state.irreversible and not _was_made_later(state, n)
    ]
    seen = [_requested_call(note) for note in refused if note.body["call_id"] in state.handled]
    seen += [(step.tool, step.args) for step in state.steps.values() if step.again is not None]
    found: dict[str, Note] = {}
    for note in refused:
        if _requested_call(note) not in seen:
            found.setdefault(note.body["call_id"], note)
            seen.append(_requested_call(note))
    return list(found.values())


def _requested_call(note: Note) -> tuple[str, dict[str, Any]]:
    return note.body["tool"], note.body["args"]


def _was_made_later(state: SagaState, note: Note) -> bool:
    return any(
        is_successful_call(step, *_requested_call(note))
        for step in islice(state.steps.values(), note.after, None)
    )


async def completion_problems(core: Core) -> list[str]:
    """Return the reasons why the saga cannot be reported as completed."""
    state = core.state
    found = [
        f"{step.tool} ({step.call_id}) {'has an unknown outcome' if step.is_unsettled else 'failed'}: "
        f"{step.error or 'no response was recorded'}"
        for step in owed_steps(state)
    ]
    if await unsettled_overwrites(core, is_ending=True) and not found:
        found.append("a call may have been overwritten by an earlier one")
    return found + [note.body["text"] for note in missed_calls(state)]


def has_outstanding_work(core: Core) -> bool:
    """Return whether any unhandled call is unknown, owed, missed or failed to be undone."""
    steps = [step for step in steps_of(core) if not step.handled]
    return bool(missed_calls(core.state)) or any(s.owed or s.is_unknown or s.undo == "failed" for s in steps)


def _case_step(core: Core, step: StepState, is_owed: bool) -> CaseStep:  # noqa: FBT001 - one caller
    tool = core.tool(step)
    return CaseStep(
        call_id=step.call_id,
        tool=step.tool,
        cls=int(step.cls),
        args=json_copy(step.args),
        key=step.key,
        outcome=_step_outcome(step),
        ref=json_copy(step.ref),
        before=json_copy(step.before),
        answer=json_copy(step.response),
        error=step.error,
        undo=_undo_outcome(step),
        undo_name=step.undo,
        undo_key=step.undo_key if step.undo else None,
        undo_error=step.undo_error,
        undo_attempts=step.undo_attempts,
        undo_how=step.how,
        lookup_name=tool.named("lookup") if tool else None,
        owed=is_owed,
        note="" if tool else "no tool",
        handled=step.handled,
    )


def _step_outcome(step: StepState) -> StepOutcome:
    if step.partial:
        return "partial"
    if step.outcome is Outcome.OK:
        return "ok"
    return "failed, not applied" if step.outcome is Outcome.FAILED else "unknown"


def _undo_outcome(step: StepState) -> UndoOutcome:
    if step.undo_state is UndoState.UNDONE:
        return "undone"
    if step.undo_state is UndoState.FAILED:
        return "failed"
    if step.undo_state is not UndoState.NONE:
        return "unknown"
    return "not tried" if step.cls.is_undone and step.outcome is not Outcome.FAILED else "not needed"
