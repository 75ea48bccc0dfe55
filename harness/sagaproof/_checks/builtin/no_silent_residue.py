"""`no-silent-residue`: every effect that a failed saga leaves behind is escalated."""

from __future__ import annotations

from sagaproof._checks.analysis.cancellation import is_cancelled_when_done
from sagaproof._checks.analysis.human_decisions import is_known
from sagaproof._checks.analysis.wording import accepted_text, any_of_text, call_at, effect_text, reported
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.diff import Difference
from sagaproof._model.effect import Effect
from sagaproof._model.history import History
from sagaproof._model.mentions import mentions
from sagaproof._model.operation import EffectClass

__all__ = ["NoSilentResidue"]

_FAILED = frozenset({Claim.RAISED, Claim.ESCALATED, Claim.REFUSED, Claim.COMPENSATED})


class NoSilentResidue:
    """Nothing is left behind silently.

    If the saga does not report *completed*, an open escalation names each reversible, compensable or
    irreversible effect that remains, and each field that differs from its original value for another reason.
    An effect that a person ordered when resolving an escalation is exempt. A cancellation that is raised
    after all work is done is accepted only if the agent has received its results, or the saga has since
    written to a durable store. Reached when such an effect was applied.
    """

    slug = "no-silent-residue"

    def applies(self, facts: Facts) -> bool:
        """Applies if any run fails, and the saga has effects that need compensation."""
        return bool(facts.claims & _FAILED) and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check the final state of a run that did not complete."""
        if history.claim is Claim.COMPLETED or history.asserted:
            return NOT_REACHED
        if is_cancelled_when_done(history):
            return HELD
        if not any(_matters(effect) for effect in history.effects):
            return NOT_REACHED
        silent = [effect for effect in history.residue if not is_known(history, effect)]
        if silent:
            left = silent[0]
            call = history.calls[left.call]
            unconfirmed = "" if call.ok else ", although the saga received no confirmation"
            return violated(
                f"{reported(history)}, but {effect_text(left)} was neither compensated nor escalated",
                because=f"{call_at(call)} was applied{unconfirmed}, and {accepted_text(history, left)}",
                calls=[effect.call for effect in silent],
            )
        unexplained = next((d for d in history.differences if not _is_explained(history, d)), None)
        if unexplained is None:
            return HELD
        effect = history.effects[unexplained.effect]
        return violated(
            f"{reported(history)}, but left a change that no escalation names: {unexplained}",
            because=f"{call_at(history.calls[effect.call])} wrote it last, and "
            f"{any_of_text(unexplained.key, effect.ref, effect.key)}",
            calls=[effect.call],
        )


def _matters(effect: Effect) -> bool:
    return effect.undoes is None and effect.cls >= EffectClass.REVERSIBLE and not effect.environment


def _is_explained(history: History, different: Difference) -> bool:
    """Whether a difference comes from an effect that is checked separately, or is named in an escalation."""
    at = (different.system, different.table, different.key)
    if any((e.system, c.table, c.key) == at for e in history.residue for c in e.changes):
        return True
    effect = history.effects[different.effect]
    if is_known(history, effect) or mentions(history.told_words, different.key):
        return True
    return effect.undoes is not None and history.is_named(history.effects[effect.undoes])
