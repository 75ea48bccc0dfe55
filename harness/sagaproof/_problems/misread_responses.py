"""Recognize the responses that code misreads: those that look like a success, or cannot be parsed."""

from typing import Final

from sagaproof._checks.analysis.responses import POOR
from sagaproof._checks.fate.derive import fates_of
from sagaproof._model.claim import PARSE_ERRORS, Claim
from sagaproof._model.fault import Observed
from sagaproof._model.history import Call, History
from sagaproof._model.point import Phase

_LOOKS_SUCCESSFUL: Final = frozenset({Observed.SOFT, Observed.ACCEPTED})
_UNUSABLE: Final = frozenset({Observed.GARBAGE, Observed.EMPTY, *POOR, *_LOOKS_SUCCESSFUL})


def only_looks_successful(history: History, call: Call) -> bool:
    """Return whether the last response to a call had a success status, although work was left undone."""
    if call.arrivals[-1].called.fault == "entries-refused" and call.ok:
        return call.phase is Phase.UNDO or bool(fates_of(history).missing)
    return call.last_told is not None and call.last_told.learnt in _LOOKS_SUCCESSFUL


def unchecked_write(history: History) -> Call | None:
    """Return a write with such a response, after which the saga went on as it does after a success."""
    for call in history.calls:
        if not only_looks_successful(history, call) or not call.operation.writes:
            continue
        if call.phase is Phase.FORWARD and len(call.arrivals) == 1 and _went_on(history, call):
            return call
    return None


def _went_on(history: History, call: Call) -> bool:
    later = [one for one in history.calls[call.index + 1 :] if one.operation.writes]
    return later[0].phase is Phase.FORWARD if later else history.claim is Claim.COMPLETED


def escaped_parse_error(history: History) -> Call | None:
    """Return the last call if the exception from reading its unusable 2xx response ended the saga."""
    if not history.ending.errors or not history.calls:
        return None
    call, error = history.calls[-1], history.ending.errors[0]
    is_unusable = (
        len(call.arrivals) == 1 and call.last_told is not None and call.last_told.learnt in _UNUSABLE
    )
    return call if is_unusable and (error.call == call.index or error.type in PARSE_ERRORS) else None
