"""Handle a repeat that another write has overtaken, as in: set A (outcome unknown), set B, set A.

The repeat keeps the key of the first call, so that nothing is applied twice. If that call had arrived, the
service only replays its response, and B remains. If not, A is applied after B, and must be undone before it.

So the order of requests, and what is known about the order of effects, are journalled, and an ending that
depends on an unknown order is escalated. A convergent call can avoid that, since it is safe to apply twice:
once the first key is used up, so that its request cannot arrive late, the call is sent anew.
"""

from collections.abc import Iterator
from typing import Final

from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.outcomes import is_absent
from sagaproof.saga._journal.state import SagaState, StepState, UndoState
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.tool import EffectClass, Tool

PATCH: Final = "overtaken-repeats"


def must_be_sent_anew(core: Core, step: StepState) -> bool:
    """Return whether a call with the arguments of this unconfirmed step needs a step and a key of its own."""
    if step.cls is not EffectClass.CONVERGENT:
        return False
    return bool(_later_writes(core.state, step)) and core.config.port.patched(PATCH)


async def record_repeated_id(core: Core, step: StepState, *, is_generated: bool) -> None:
    """Journal that a step is requested again under its id, if that changes which request is the latest.

    A late duplicate of a call that the agent has seen succeed asks for nothing. It counts only if it follows
    a repeat, or a call of a later process: a handler that runs again expects its calls to apply in order.
    """
    state = core.state
    may_be_wanted = is_generated or step.is_unsettled or step.call_id in core.unreported
    for other in state.steps.values():
        if other.requested <= step.requested:
            continue
        is_replay = step.is_repeated or other.is_repeated or step.requested < core.loaded <= other.requested
        if (may_be_wanted or is_replay) and _is_same_kind(step, other) and not _began_together(step, other):
            return await core.write("note", {"call_id": step.call_id, "same_as": step.call_id})
    return None


async def record_order(core: Core, tool: Tool, step: StepState) -> None:
    """Before a step is sent again, journal whether it comes after the later steps, or that nobody knows."""
    later = [other for other in _later_writes(core.state, step) if other.call_id not in core.in_flight]
    if step.cls.is_undone and any(other.cls.is_undone and other.place > step.place for other in later):
        patch = "order-of-resumed-calls"  # the order of the undos depends on it
    elif any(_is_same_kind(step, other) for other in later):
        patch = PATCH
    else:
        return
    if not core.config.port.patched(patch):
        return
    # No fence is needed: whichever request arrives from now on, it arrives after the later steps.
    # A call that is found proves no order, since it may have arrived late.
    order = "last" if await is_absent(core, tool, step) else "unknown"
    # Earlier releases read this as a call that was repeated under its own id, which changes nothing.
    await core.write("note", {"call_id": step.call_id, "same_as": step.call_id, "order": order})


def doubtful_repeats(state: SagaState) -> Iterator[str]:
    """Yield an instruction for each repeat that a call which was requested before it may have overwritten."""
    for step in state.ordered_steps():
        stands = step.outcome is Outcome.OK and step.undo_state is not UndoState.UNDONE
        if not step.is_repeated or not stands or step.handled:
            continue
        others = [
            other.call_id
            for other in _later_writes(state, step)
            if other.requested < step.requested and _may_overlap(step, other)
        ]
        if others and not _was_made_again(state, step):
            yield (
                f"{step.call_id}: check that the effect of {step.tool} is in place. The call was repeated "
                f"after {', '.join(others)} but may have been applied earlier, so a field that both set may "
                "be wrong."
            )


def _was_made_again(state: SagaState, step: StepState) -> bool:
    return any(
        other.requested > step.requested and other.outcome is Outcome.OK
        for other in state.ordered_steps()
        if (other.tool, other.args) == (step.tool, step.args)
    )


def doubtful_restores(core: Core) -> Iterator[str]:
    """Yield an instruction for each step whose undo may have restored a value that a later step had set."""
    for step, others in _unordered_undos(core):
        yield (
            f"{step.call_id}: check the value that the undo of {step.tool} has restored. The call may "
            f"have been applied after {', '.join(other.call_id for other in others)}, so a field that both "
            "set may be wrong."
        )


def is_compensation_in_doubt(core: Core) -> bool:
    """Return whether the undos, although they have succeeded, may have left a wrong value."""
    pairs = [(step, other) for step, others in _unordered_undos(core) for other in others]
    if any(_are_reversible(*pair) for pair in pairs):
        return True  # as before the patch
    return bool(pairs) and core.config.port.patched(PATCH)


def _unordered_undos(core: Core) -> Iterator[tuple[StepState, list[StepState]]]:
    """Yield each undone step with the steps that were undone before it, but may have been applied first."""
    undone = [step for step in core.state.ordered_steps() if step.undo_state is UndoState.UNDONE]
    for step in undone:
        tool = core.tool(step)
        # A `before` value was read ahead of the later steps, so it is the right one in either order.
        if not step.unordered_until or step.handled or (tool is not None and tool.before is not None):
            continue
        between = [other for other in undone if step.place < other.place < step.unordered_until]
        others = [other for other in between if _are_reversible(step, other) or _may_overlap(step, other)]
        if others:
            yield step, others


def _later_writes(state: SagaState, step: StepState) -> list[StepState]:
    """Return the steps that may have been applied after this one."""
    return [
        other
        for other in list(state.steps.values())  # a copy: other threads add to it
        if other is not step
        and other.outcome is not Outcome.FAILED
        and max(other.place, other.unordered_until) > step.place
    ]


def _may_overlap(step: StepState, other: StepState) -> bool:
    """Return whether two steps may have set the same field. Two charges with their own ids have not."""
    if not _is_same_kind(step, other):
        return False
    if step.ref == other.ref or (step.before is not None and other.before is not None):
        return True  # beside a value to restore, `ref` may be a revision of one object
    if step.ref is not None and other.ref is not None:
        return False
    # Only one names its object: the other changes it too if it is given that name, as in close(ticket=7).
    return step.ref in other.args.values() if other.ref is None else other.ref in step.args.values()


def _is_same_kind(step: StepState, other: StepState) -> bool:
    """Return whether the tools of two steps can write to the same place."""
    if step.tool == other.tool or (step.undo is not None and step.undo == other.undo):
        return True
    # These classes set a state. An agent that calls two such tools at once relies on their independence.
    return max(step.cls, other.cls) <= EffectClass.REVERSIBLE and not _began_together(step, other)


def _began_together(step: StepState, other: StepState) -> bool:
    first, second = sorted((step, other), key=lambda one: one.index)
    return second.index - first.index <= second.beside


def _are_reversible(step: StepState, other: StepState) -> bool:
    return step.cls is other.cls is EffectClass.REVERSIBLE
