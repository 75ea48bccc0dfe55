"""`no-undo-skipped`: a saga that compensates attempts every compensation, or escalates the rest."""

from sagaproof._checks.analysis.uncertainty import pivot_effects
from sagaproof._checks.analysis.wording import accepted_text, call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Reason
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass

_UNDONE_CLASSES = frozenset({EffectClass.REVERSIBLE, EffectClass.COMPENSABLE})


class NoUndoSkipped(Builtin):
    """No compensation is skipped.

    Take each reversible or compensable effect that the saga knew had succeeded before compensation began (or,
    without any compensation, before it reported *compensated*). Its compensation is attempted, or the effect
    is gone, or an open escalation names it. Stopping at the first failed compensation is correct if an
    escalation names everything that remains. Not checked after an irreversible effect, or if the saga went on
    to report *completed*. Reached by one such effect.
    """

    slug = "no-undo-skipped"
    traits = Traits(
        "basic",
        Mistake.MISSING_COMPENSATION,
        "leftover",
        scope="saga",
        needs_journal=True,
        rank=18,
        illustrates=Mistake.ROLLBACK_STOPS,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the runs compensate two different operations."""
        return len(facts.undone) >= 2

    def judge(self, history: History) -> Verdict:
        """Check the effects that were known when compensation began."""
        began = _began(history)
        if began < 0 or history.asserted:
            return NOT_REACHED
        known = [effect for effect in history.effects if _is_known(effect, began, history)]
        if not known or pivot_effects(history):
            return NOT_REACHED
        for fate in self.policy.refused(fates_of(history).left):
            effect = fate.effect
            if effect not in known or fate.was_compensation_tried or fate.reason is Reason.AFTER_THE_END:
                continue
            call = history.calls[effect.call]
            verdict = violated(
                f"{reported(history)}, but never tried to compensate {effect_text(effect)}",
                because=f"{call_at(call)} had succeeded before compensation began, and "
                f"{accepted_text(history, effect)}",
                calls=[call.index],
            )
            return about([fate], verdict)
        return HELD


def _began(history: History) -> int:
    if history.claim is Claim.COMPLETED:
        return -1
    if history.undo_calls:
        return history.unwind_began
    return history.script_ended_at if history.claim is Claim.COMPENSATED else -1


def _is_known(effect: Effect, began: int, history: History) -> bool:
    if effect.cls not in _UNDONE_CLASSES or effect.undoes is not None or effect.environment:
        return False
    return 0 <= history.known_since(history.calls[effect.call]) < began
