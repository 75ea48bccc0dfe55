"""`no-silent-undo-failure`: a compensation that fails is raised or escalated."""

from sagaproof._checks.analysis.wording import accepted_text, call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Reason
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.history import History


class NoSilentUndoFailure(Builtin):
    """A failed compensation is not swallowed.

    If a compensation fails and its target remains, an open escalation names that effect, or the
    compensation's error reaches the caller. Reached when a compensation failed in this way, unless the saga
    went on to complete with exactly the effects of its fault-free run. In that case the effect is wanted, and
    the undo only served to find out whether it had been applied.
    """

    slug = "no-silent-undo-failure"
    traits = Traits(
        "basic",
        Mistake.SILENT_COMPENSATION_FAILURE,
        "leftover",
        scope="saga",
        needs_journal=True,
        rank=11,
        illustrates=Mistake.SILENT_COMPENSATION_FAILURE,
    )
    faults_needed = 2

    def applies(self, facts: Facts) -> bool:
        """Applies if any run compensates."""
        return bool(facts.undone)

    def judge(self, history: History) -> Verdict:
        """Check each undo that failed."""
        failed = [fate for fate in fates_of(history).left if fate.reason is Reason.UNDO_FAILED]
        if not failed or history.asserted:
            return NOT_REACHED
        for fate in self.policy.refused(failed):
            if fate.cause is not None and not fate.is_raised:
                effect = fate.effect
                verdict = violated(
                    f"{reported(history)}, but the compensation of {effect_text(effect)} failed unreported",
                    because=f"the error of {call_at(fate.cause)} did not reach the caller, and "
                    f"{accepted_text(history, effect)}",
                    calls=[fate.cause.index, effect.call],
                )
                return about([fate], verdict)
        return HELD
