"""Keep the order of undos right when a call of unknown outcome is sent again after a later call.

Its first request may have been applied before the later call, or the new one is applied after it. An undo
that restores the value from its response is only right in the true order.
"""

from __future__ import annotations

from collections.abc import Iterator

from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.outcomes import is_absent
from sagaproof.saga._journal.state import SagaState, StepState, UndoState
from sagaproof.saga._tools.result import Outcome
from sagaproof.saga.tool import EffectClass, Tool


async def record_order(core: Core, tool: Tool, step: StepState) -> None:
    """Before a step is sent again, journal whether it comes after the later steps, or that nobody knows."""
    if not step.cls.is_undone or not _is_overtaken(core, step):
        return
    if not core.config.port.patched("order-of-resumed-calls"):
        return
    # No fence is needed: whichever request arrives from now on, it arrives after the later steps.
    # A call that is found proves no order, since it may have arrived late.
    order = "last" if await is_absent(core, tool, step) else "unknown"
    if order == "unknown" and tool.before is not None:
        return  # its value was read ahead of the later steps, so the first order restores it either way
    # Earlier releases read this as a call that was repeated under its own id, which changes nothing.
    await core.write("note", {"call_id": step.call_id, "same_as": step.call_id, "order": order})


def _is_overtaken(core: Core, step: StepState) -> bool:
    """Return whether a later step has returned, and may have an effect to undo."""
    for other in list(core.state.steps.values()):  # a copy: other threads add to it
        needs_undo = other.cls.is_undone and other.outcome is not Outcome.FAILED
        if needs_undo and other.place > step.place and other.call_id not in core.in_flight:
            return True
    return False


def doubtful_restores(state: SagaState) -> Iterator[str]:
    """Yield an instruction for each step whose undo may have restored a value that a later step had set."""
    restored = [
        step
        for step in state.ordered_steps()
        if step.cls is EffectClass.REVERSIBLE and step.undo_state is UndoState.UNDONE
    ]
    for step in restored:
        others = [other.call_id for other in restored if step.place < other.place < step.unordered_until]
        if others and not step.handled:
            yield (
                f"{step.call_id}: check the value that the undo of {step.tool} has restored. The call may "
                f"have been applied after {', '.join(others)}, so a field that both set may be wrong."
            )
