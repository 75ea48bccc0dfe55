"""`no-undo-skipped`: a saga that compensates attempts every compensation, or escalates the rest."""

from __future__ import annotations

from sagaproof._checks.analysis.compensations import undos_for
from sagaproof._checks.analysis.wording import accepted_text, call_at, effect_text, reported
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass

__all__ = ["NoUndoSkipped"]

_UNDONE_CLASSES = frozenset({EffectClass.REVERSIBLE, EffectClass.COMPENSABLE})


class NoUndoSkipped:
    """No compensation is skipped.

    Take each reversible or compensable effect that the saga knew had succeeded before compensation began (or,
    without any compensation, before it reported *compensated*). Its compensation is attempted, or the effect
    is gone, or an open escalation names it. Stopping at the first failed compensation is correct if an
    escalation names everything that remains. Not checked after an irreversible effect, or if the saga went on
    to report *completed*. Reached by one such effect.
    """

    slug = "no-undo-skipped"

    def applies(self, facts: Facts) -> bool:
        """Applies if the runs compensate two different operations."""
        return len(facts.undone) >= 2

    def judge(self, history: History) -> Verdict:
        """Check the effects that were known when compensation began."""
        began = _began(history)
        if began < 0 or history.asserted:
            return NOT_REACHED
        known = [effect for effect in history.effects if _is_known(effect, began, history)]
        if not known or any(_is_pivot(effect) for effect in history.effects):
            return NOT_REACHED
        for effect in known:
            if effect not in history.residue or undos_for(history, effect) or history.is_named(effect):
                continue
            call = history.calls[effect.call]
            return violated(
                f"{reported(history)}, but never tried to compensate {effect_text(effect)}",
                because=f"{call_at(call)} had succeeded before compensation began, and "
                f"{accepted_text(history, effect)}",
                calls=[call.index],
            )
        return HELD


def _began(history: History) -> int:
    if history.claim is Claim.COMPLETED:
        return -1
    if history.undo_calls:
        return history.unwind_began
    return history.ended_at if history.claim is Claim.COMPENSATED else -1


def _is_known(effect: Effect, began: int, history: History) -> bool:
    if effect.cls not in _UNDONE_CLASSES or effect.undoes is not None or effect.environment:
        return False
    return 0 <= history.known_since(history.calls[effect.call]) < began


def _is_pivot(effect: Effect) -> bool:
    return effect.cls is EffectClass.IRREVERSIBLE and not effect.environment
