"""Say in a violation what the state of `state=` shows of the effects to which it objects."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from fractions import Fraction
from typing import Final

from sagaproof._checks.analysis.wording import call_at, reported
from sagaproof._checks.fate.record import Reason
from sagaproof._checks.protocol import Verdict
from sagaproof._model.event import Shift
from sagaproof._model.history import History
from sagaproof._model.shown_state import Leftover, LeftoverKind, without
from sagaproof._model.state_wording import mismatch_text, without_secrets

_PATHS_MAX: Final = 3
_BECAUSE: Final = {
    LeftoverKind.STEP: "{} did not take back all that its step had changed",
    LeftoverKind.TOO_MUCH: "{} took back more than its step had changed",
    LeftoverKind.STRAY_UNDO: "{} changed it, but no step that it compensates had",
    LeftoverKind.NO_EFFECT: "{} changed it, although that call counts as a read or as refused",
    LeftoverKind.OWN_CODE: "code outside the declared calls changed it, around {}",
}


def with_shown_state(verdict: Verdict, history: History, secret_names: Collection[str]) -> Verdict:
    """Return a violation with the values that are wrong, if the state shows any."""
    fates = verdict.fates
    if not fates or not fates[0].shown:
        return verdict
    own = fates[0].shown
    others = [leftover for fate in fates[1:] for leftover in fate.shown if leftover not in own]
    shifts = (without_secrets(_in_total(one.shift, others), secret_names) for one in own[:_PATHS_MAX])
    text = "; ".join(map(mismatch_text, shifts))
    if len(own) > _PATHS_MAX:
        text += f" (and {len(own) - _PATHS_MAX} more)"
    call = history.calls[own[0].call]
    if own[0].cause is LeftoverKind.STEP:
        if fates[0].reason is not Reason.UNDO_INCOMPLETE or fates[0].cause is None:
            return replace(verdict, claim=f"{verdict.claim}: {text}")
        call = fates[0].cause
    because = _BECAUSE[own[0].cause].format(call_at(call))
    return replace(verdict, claim=f"{reported(history)}, but {text}", because=because)


def _in_total(shift: Shift, others: Sequence[Leftover]) -> Shift:
    """Return the value that a counter would have without the other leftovers either."""
    for other in (leftover.shift for leftover in others):
        values = (shift.before, other.before, other.after)
        if other[:2] == shift[:2] and not any(isinstance(value, str) for value in values):
            share = Fraction(other.after or 0) - Fraction(other.before or 0)
            shift = shift._replace(before=without(shift.before, share))
    return shift
