"""`late-effect-fenced`: a delayed request does not take effect after its compensation."""

from sagaproof._checks.analysis.wording import call_at, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.event import Landed
from sagaproof._model.history import History


class LateEffectFenced(Builtin):
    """No effect after its own compensation.

    Once the compensation of a call was acknowledged, a delayed delivery of that call leaves no effect, unless
    that effect is compensated too or named in an open escalation. Reached when a request arrived after its
    compensation was acknowledged.
    """

    slug = "late-effect-fenced"
    traits = Traits("basic", Mistake.LATE_EFFECT, "leftover", scope="saga", needs_journal=True, rank=12)
    faults_needed = 2

    def applies(self, facts: Facts) -> bool:
        """Applies if some run compensates by key, and a request can be delayed until the saga finishes."""
        return facts.undone_by_key and "late-end" in facts.faults

    def judge(self, history: History) -> Verdict:
        """Check each delayed request."""
        if not history.undos_of:
            return NOT_REACHED
        reached = False
        for position, event in enumerate(history.events):
            if not isinstance(event, Landed):
                continue
            undo = next((u for u in history.undos_of.get(event.call, ()) if 0 <= u.answered < position), None)
            if undo is None:
                continue
            reached = True
            call = history.calls[event.call]
            for effect in call.effects:
                late = history.applied_at[effect.id] > undo.answered
                fate = fates_of(history).of(effect)
                if late and effect in history.residue and not self.policy.accepts(fate):
                    verdict = violated(
                        f"{effect_text(effect)} was applied after its compensation, and remains",
                        because=f"{call_at(undo)} succeeded before the delayed request of "
                        f"{call_at(call)} arrived",
                        calls=[call.index, undo.index],
                    )
                    return about([fate], verdict)
        return HELD if reached else NOT_REACHED
