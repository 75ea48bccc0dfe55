"""`ambiguous-pivot-is-pivot`: do not compensate while the outcome of an irreversible call is unknown."""

from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.uncertainty import in_doubt, pivot_calls
from sagaproof._checks.analysis.wording import call_at, call_text, compensation_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.certainty import SILENT_FAULTS, is_inconclusive
from sagaproof._model.effect import Effect
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.operation import EffectClass


class AmbiguousPivotIsPivot(Builtin):
    """Treat an irreversible call with an unknown outcome as applied.

    The outcome is unknown after a timeout, a truncated or unreadable response, a 5xx other than 503, or a
    crash. No earlier effect may then be compensated until the outcome is known, even if the call happened not
    to be applied. It becomes known through a success, an acknowledged fence or cancellation, or a read that
    shows applied or failed. A read that finds nothing does not resolve it, because the request may still
    arrive. Neither does the rejection of a retry. A marker against repeated requests may be released, if the
    level or `delivery=` accepts that. Reached when an irreversible call had an unknown outcome.
    """

    slug = "ambiguous-pivot-is-pivot"
    traits = Traits(
        "basic", Mistake.COMPENSATION_AFTER_PIVOT, "symptom", scope="saga", needs_journal=False, is_risk=True
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the saga compensates, and makes an irreversible call whose response can be lost."""
        pivots = EffectClass.IRREVERSIBLE in facts.classes
        return pivots and bool(facts.undos) and bool(facts.faults & SILENT_FAULTS)

    def judge(self, history: History) -> Verdict:
        """Check the compensations made while the outcome of a pivot was unknown."""
        if history.smooth:
            return NOT_REACHED
        reached = False
        for pivot in pivot_calls(history):
            if not any(a.told is None or is_inconclusive(a.told) for a in pivot.arrivals):
                continue
            reached = True
            for undo in history.compensations:
                effect = _taken_back(history, pivot, undo)
                doubtful = None if effect is None else in_doubt(history, pivot, undo.started)
                if effect is None or doubtful is None:
                    continue
                if not self.policy.may_release(fates_of(history).of(effect), pivot.operation.full):
                    return _unwound(effect, pivot, doubtful, undo)
        return HELD if reached else NOT_REACHED


def _taken_back(history: History, pivot: Call, undo: Call) -> Effect | None:
    """Return the effect from before the pivot that a later undo targets."""
    target = None if undo.undoes is None else undo.undoes.call
    if target is None or undo.started < pivot.started:
        return None
    forward = history.calls[target]
    if forward.started >= pivot.started or forward.operation.cls is EffectClass.IRREVERSIBLE:
        return None
    if fallbacks_of(history).are_of_different_ways(forward, pivot):
        return None
    return next((e for e in forward.effects if history.applied_at[e.id] < undo.started), None)


def _unwound(effect: Effect, pivot: Call, doubtful: Arrival, undo: Call) -> Verdict:
    return violated(
        f"{compensation_text(undo, effect)} although the irreversible {call_text(pivot)} may have been "
        "applied",
        because=f"{call_at(undo)} was called after {call_at(pivot)} got "
        f"{response_text(doubtful.told)}, while its outcome was still unknown",
        calls=[undo.index, pivot.index],
    )
