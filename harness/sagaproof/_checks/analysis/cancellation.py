"""Recognize a cancellation that arrives after all work is done, and loses no result."""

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
    fault_free = history.twin or history
    is_done = history.decided_otherwise or (
        fault_free.claim is Claim.COMPLETED and history.net == fault_free.net
    )
    return is_done and (
        _last_request_succeeded(history) or _is_on_record(history) or _was_out_of_reach(history)
    )


def _was_out_of_reach(history: History) -> bool:
    """Return whether a cancellation during a call interrupted nothing, as under a shield or in a thread."""
    faults = [FAULTS[injection.fault] for injection in history.plan.faults]
    return history.smooth and bool(faults) and all(fault.learnt is Observed.CANCELLED for fault in faults)


def _last_request_succeeded(history: History) -> bool:
    """Return whether the agent's last request got an "ok"."""
    results = list(history.of(ToolReturned))
    return bool(results) and results[-1].outcome == "ok"


def _is_on_record(history: History) -> bool:
    """Return whether the saga made a durable write after it saw its last call succeed."""
    if not history.residue:
        return True
    last = history.calls[history.residue[-1].call]
    response = last.last_told
    known_at = max(last.answered, found_at(history, last))
    if known_at < 0 and response is not None and response.learnt == Observed.CANCELLED:
        return False
    return last_note(history, history.ended_at) > max(known_at, last.started)
