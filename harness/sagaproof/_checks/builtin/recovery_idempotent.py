"""`recovery-idempotent`: recovering a finished saga changes nothing."""

from sagaproof._checks.analysis.crash import CRASHES
from sagaproof._checks.analysis.human_decisions import is_ordered
from sagaproof._checks.analysis.wording import call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Restarted
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass


class RecoveryIdempotent(Builtin):
    """Recovery is idempotent.

    If a finished saga is recovered again, no reversible, compensable or irreversible effect is added or
    compensated. Recovery may still handle a request that arrived after the end, send an escalation that had
    failed, and carry out a person's decision on one. A saga that raised has not finished, and may continue.
    Reached when a finished saga was recovered.
    """

    slug = "recovery-idempotent"
    traits = Traits(
        "basic",
        Mistake.REPEATED_RECOVERY,
        "cause",
        scope="saga",
        needs_journal=False,
        illustrates=Mistake.REPEATED_RECOVERY,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the saga is recovered after a crash, and has effects that need compensation."""
        is_recovered = bool(facts.faults & CRASHES) and not facts.redelivered
        return is_recovered and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check the effects of the extra recovery after the end."""
        if history.claim is None or history.asserted:
            return NOT_REACHED
        reached = False
        for event in history.events[history.ended_at :]:
            if isinstance(event, Restarted):
                reached = reached or event.at_rest
            elif reached and isinstance(event, Applied) and _is_new(history, event):
                return NOT_REACHED if history.claim is Claim.RAISED else _stirs(history, event.effect)
        return HELD if reached else NOT_REACHED


def _is_new(history: History, applied: Applied) -> bool:
    effect = applied.effect
    if effect.cls < EffectClass.REVERSIBLE or applied.late or effect.environment or history.is_hollow(effect):
        return False
    if is_ordered(history, effect):
        return False
    target = effect.undoes
    return target is None or history.applied_at[target] < history.ended_at


def _stirs(history: History, effect: Effect) -> Verdict:
    call = history.calls[effect.call]
    target = None if effect.undoes is None else history.effects[effect.undoes]
    did = f"applied {effect_text(effect)}" if target is None else f"compensated {effect_text(target)}"
    return violated(
        f"{reported(history)}, but running recovery again {did}",
        because=f"{call_at(call)} was called by the recovery of a saga that had already finished",
        calls=[call.index] if target is None else [call.index, target.call],
    )
