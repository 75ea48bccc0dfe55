"""Journal the order of requests and effects around a repeat, as in: set A (outcome unknown), set B, set A.

The repeat keeps the key of the first call, so that nothing is applied twice. If that call had arrived, the
service only replays its response, and B remains. If not, A is applied after B, and must be undone before it.

`doubts` finds the endings that depend on an unknown order. A convergent call can avoid that, since it is safe
to apply twice: once the first key is used up, so that its request cannot arrive late, it is sent anew.
"""

from typing import Final

from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.outcomes import is_absent
from sagaproof.saga._engine.shared_fields import ANY_TOOLS, are_concurrent, is_same_kind
from sagaproof.saga._journal.state import SagaState, StepState
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.tool import EffectClass, Tool

PATCH: Final = "overtaken-repeats"


def must_be_sent_anew(core: Core, step: StepState) -> bool:
    """Return whether a call with the arguments of this unconfirmed step needs a step and a key of its own."""
    if step.cls is not EffectClass.CONVERGENT:
        return False
    return bool(later_writes(core.state, step)) and core.config.port.patched(PATCH)


async def record_repeated_id(core: Core, step: StepState, *, is_generated: bool) -> None:
    """Journal that a step is requested again under its id, if that changes which request is the latest.

    A late duplicate of a call that the agent has seen succeed asks for nothing. It counts only if it follows
    a repeat, or a call of a later process: a handler that runs again expects its calls to apply in order.
    """
    state = core.state
    may_be_wanted = is_generated or step.is_unsettled or step.call_id in core.unreported
    for other in state.steps.values():
        if other.requested <= step.requested or are_concurrent(step, other):
            continue
        is_replay = step.is_repeated or other.is_repeated or step.requested < core.loaded <= other.requested
        if (may_be_wanted or is_replay) and (
            is_same_kind(step, other) or core.config.port.patched(ANY_TOOLS)
        ):
            return await core.write("note", {"call_id": step.call_id, "same_as": step.call_id})
    return None


async def record_order(core: Core, tool: Tool, step: StepState) -> None:
    """Before a step is sent again, journal whether it comes after the later steps, or that nobody knows."""
    later = [other for other in later_writes(core.state, step) if other.call_id not in core.in_flight]
    if step.cls.is_undone and any(other.cls.is_undone and other.place > step.place for other in later):
        patch = "order-of-resumed-calls"  # the order of the undos depends on it
    elif any(is_same_kind(step, other) for other in later):
        patch = PATCH
    elif not all(are_concurrent(step, other) for other in later):
        patch = ANY_TOOLS
    else:
        return
    if core.config.port.patched(patch):
        await _look_up_order(core, tool, step)


async def record_order_of_undo(core: Core, tool: Tool, step: StepState) -> None:
    """Before an unknown step is undone by its key, journal whether it can have replaced a later value."""
    later = [other for other in later_writes(core.state, step) if not are_concurrent(step, other)]
    if any(other.cls.is_undone for other in later) and core.config.port.patched(ANY_TOOLS):
        await _look_up_order(core, tool, step)


async def _look_up_order(core: Core, tool: Tool, step: StepState) -> None:
    # No fence is needed: whichever request arrives from now on, it arrives after the later steps.
    # A call that is found proves no order, since it may have arrived late.
    order = "last" if await is_absent(core, tool, step) else "unknown"
    # Earlier releases read this as a call that was repeated under its own id, which changes nothing.
    await core.write("note", {"call_id": step.call_id, "same_as": step.call_id, "order": order})


def later_writes(state: SagaState, step: StepState) -> list[StepState]:
    """Return the steps that were sent after this one, for the first time or again."""
    return [
        other
        for other in list(state.steps.values())  # a copy: other threads add to it
        if other is not step
        and other.outcome is not Outcome.FAILED
        and max(other.place, other.unordered_until) > step.place
    ]
