"""Recognize a cancellation that arrives after all work is done, and loses no result."""

from __future__ import annotations

from typing import Final

from sagaproof._checks.analysis.crash import last_note
from sagaproof._checks.analysis.uncertainty import found_at
from sagaproof._model.claim import Claim
from sagaproof._model.event import ToolReturned
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History

ERROR: Final = "CancelledError"


def is_cancelled_when_done(history: History) -> bool:
    """Return whether the saga was cancelled after finishing, and its caller can still get the result.

    It has finished if its effects equal those of the fault-free run. That is assumed for an agent that made
    different calls after a restart, whose intent is unknown.
    """
    errors = history.ending.errors if history.claim is Claim.RAISED else ()
    if not errors or errors[0].type != ERROR:
        return False
    twin = history.twin or history
    is_done = history.decided_otherwise or (twin.claim is Claim.COMPLETED and history.net == twin.net)
    return is_done and (_was_answered(history) or _is_on_record(history) or _was_out_of_reach(history))


def _was_out_of_reach(history: History) -> bool:
    """Return whether a cancellation during a call interrupted nothing, as under a shield or in a thread."""
    faults = [FAULTS[injection.fault] for injection in history.plan.faults]
    return history.smooth and bool(faults) and all(fault.learnt is Observed.CANCELLED for fault in faults)


def _was_answered(history: History) -> bool:
    """Return whether the agent's last request got an "ok"."""
    answers = list(history.of(ToolReturned))
    return bool(answers) and answers[-1].outcome == "ok"


def _is_on_record(history: History) -> bool:
    """Return whether the saga made a durable write after it saw its last call succeed."""
    if not history.residue:
        return True
    last = history.calls[history.residue[-1].call]
    told = last.last_told
    learnt = max(last.answered, found_at(history, last))
    if learnt < 0 and told is not None and told.learnt == Observed.CANCELLED:
        return False
    return last_note(history, history.ended_at) > max(learnt, last.started)
