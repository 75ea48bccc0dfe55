"""Tell the compensations that end a part of a saga from those that roll all of it back."""

from sagaproof._checks.analysis.agent_steps import is_of_failed_tool
from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._model.claim import Claim
from sagaproof._model.history import Call, History
from sagaproof._model.loops import failed_calls, loop_of


def is_clean_up(history: History, undo: Call) -> bool:
    """Return whether an undo is for a part that has failed by itself, so that the saga may go on.

    Such a part is a tool call of an agent, an attempt that a fallback follows, or an item of a loop.
    """
    return (
        is_of_failed_tool(history, undo)
        or fallbacks_of(history).cleans_up(undo)
        or _is_of_failed_item(history, undo)
    )


def _is_of_failed_item(history: History, undo: Call) -> bool:
    loop = loop_of(history) if history.skips_failed_items and history.claim is Claim.COMPLETED else None
    if loop is None or loop.items[undo.index] < 0:
        return False
    return any(loop.items[call.index] == loop.items[undo.index] for call in failed_calls(history))
