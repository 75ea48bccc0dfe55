"""Recognize a rollback that does not wait for concurrent calls, which needs a fix of its own."""

from enum import Enum, auto
from typing import Final

from sagaproof._checks.mistakes import Mistake
from sagaproof._model.history import Call, History
from sagaproof._model.overlap import are_concurrent, is_sent_during, was_left_running
from sagaproof._model.point import Phase


class Haste(Enum):
    """What a rollback did not wait for."""

    STEP = auto()
    CANCELLED_STEP = auto()
    UNDO = auto()


HASTE_ADVICE: Final = {
    Haste.STEP: """
        Before the first compensation, wait until each concurrent call has ended, and record the result of
        each that succeeded. Use asyncio.gather(..., return_exceptions=True), or wait() for all tasks or
        futures. A plain gather, as_completed or result() raises while other calls are still under way.""",
    Haste.CANCELLED_STEP: """
        If {operations} is cancelled because a concurrent call has failed, as in an asyncio.TaskGroup, it may
        have been applied. Let it finish and compensate it, or report that its outcome is unknown.
        {report}""",
    Haste.UNDO: """
        Compensate the most recent step first, and wait for the response before you compensate an earlier one.
        Only steps that ran concurrently, or that are listed in independent=, may be compensated at once.""",
}


def haste_behind(history: History, mistake: str, call: Call) -> Haste | None:
    """Return what the rollback did not wait for, if that explains a mistake at a call."""
    if mistake in {Mistake.MISSING_COMPENSATION, Mistake.RESUMED_AFTER_ROLLBACK}:
        return Haste.STEP if was_left_running(history, call) else None
    if mistake == Mistake.UNKNOWN_OUTCOME:
        return Haste.CANCELLED_STEP if _is_cancelled_by_sibling(history, call) else None
    if mistake != Mistake.WRONG_ORDER:
        return None
    if any(step.phase is Phase.FORWARD and was_left_running(history, step) for step in history.calls):
        return Haste.STEP
    is_at_once = any(
        is_sent_during(call, undo) or are_concurrent(history, call, undo) for undo in history.compensations
    )
    return Haste.UNDO if is_at_once else None


def _is_cancelled_by_sibling(history: History, call: Call) -> bool:
    last = call.arrivals[-1]
    if last.told is not None or last.called.fault is not None or history.restarted:
        return False
    failed = (other for other in history.calls if other.last_told is not None and not other.ok)
    return any(are_concurrent(history, call, other) for other in failed)
