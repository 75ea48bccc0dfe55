"""`compensated-is-clean`: a saga that reports 'compensated' leaves no effect behind."""

from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.history import History


class CompensatedIsClean(Builtin):
    """Semantic atomicity.

    If the saga reports *compensated*, every reversible effect has been compensated, as the service defines
    it, no irreversible effect exists, and the rows that the run touched are back in their original state.
    """

    slug = "compensated-is-clean"
    traits = Traits(
        "basic",
        Mistake.FALSE_OUTCOME,
        "leftover",
        scope="saga",
        needs_journal=False,
        rank=25,
        illustrates=Mistake.UNKNOWN_OUTCOME,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run reports 'compensated'."""
        return Claim.COMPENSATED in facts.claims

    def judge(self, history: History) -> Verdict:
        """Check the final state of a run that reports 'compensated'."""
        if history.claim is not Claim.COMPENSATED:
            return NOT_REACHED
        fates = fates_of(history)
        denied = [fate for fate in fates.left if not self.policy.may_deny(fate)]
        if left := [fate.effect for fate in denied]:
            what = f"{effect_text(left[0])} was not compensated"
            if denied[0].trace is not None:
                what = f"left a change behind: {denied[0].trace}"
            verdict = violated(
                f"reported 'compensated', but {what}",
                because=f"{call_at(history.calls[left[0].call])} was applied and never undone",
                calls=[effect.call for effect in left],
            )
            return about(denied, verdict)
        traces = [fate for fate in fates.traces if not self.policy.tolerates(fate)]
        for fate in traces:
            call = history.calls[fate.effect.call]
            verdict = violated(
                f"reported 'compensated', but left a change behind: {fate.trace}",
                because=f"{call_at(call)} wrote it last, and no compensation restored it",
                calls=[call.index],
            )
            return about(traces, verdict)
        return HELD
