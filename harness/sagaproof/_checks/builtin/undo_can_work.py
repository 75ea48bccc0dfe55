"""`undo-can-work`: a compensation names the object of its step, in a request that the service accepts."""

from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.fields import final_value_text
from sagaproof._checks.fate.ineffective_undos import undo_of_earlier_state
from sagaproof._checks.fate.record import Reason
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.history import History


class UndoCanWork(Builtin):
    """A compensation works when nothing gets in its way.

    No effect remains because its compensation names another object or value, because its code raises before
    it makes the call, or because a fake or a mock rejects that request although no fault and no other write
    has intervened. Escalating does not help, since such a compensation fails every time. Reached when a
    compensation was applied.
    """

    slug = "undo-can-work"
    traits = Traits(
        "basic",
        Mistake.INEFFECTIVE_COMPENSATION,
        "cause",
        scope="saga",
        needs_journal=True,
        rank=9,
        illustrates=Mistake.INEFFECTIVE_COMPENSATION,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs that call a compensation."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check why each effect remains."""
        for fate in fates_of(history).left:
            undo, effect = fate.cause, fate.effect
            if fate.reason is not Reason.UNDO_INEFFECTIVE or undo is None:
                continue
            if any(leftover.call == undo.index for leftover in fate.shown):
                why = "changes something else than its step has"
            elif undo.ok and (ends := final_value_text(history, undo, effect)):
                why = f"does not write the value that the step has replaced: {ends}"
            elif undo.undoes is not None and undo.undoes.call == effect.call:
                why = f"got {response_text(undo.last_told)} without any fault"
            elif undo is undo_of_earlier_state(history, effect):
                why = f"is for an earlier step, and got {response_text(undo.last_told)} without any fault"
            else:
                why = f"does not name {effect.ref or 'its object'}"
            verdict = violated(
                f"tried to compensate {effect_text(effect)} with a request that cannot work",
                because=f"{call_at(undo)} {why}",
                calls=[undo.index, effect.call],
            )
            return about([fate], verdict)
        skipped = [fate for fate in fates_of(history).left if fate.reason is Reason.NEVER_TRIED]
        if skipped and history.rollback_error:
            verdict = violated(
                f"the rollback raised {history.rollback_error}",
                because=f"it did not get as far as compensating {effect_text(skipped[-1].effect)}",
                calls=[skipped[-1].effect.call],
            )
            return about(skipped[-1:], verdict)
        return HELD if history.undone_by else NOT_REACHED
