"""`rejected-pivot-unwinds`: a saga compensates when its irreversible call is permanently rejected."""

from typing import Final

from sagaproof._checks.analysis.compensations import has_declared_undo
from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.uncertainty import pivot_calls, pivot_effects
from sagaproof._checks.analysis.wording import call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Fate
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.certainty import is_definite, says_not_applied
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Died, Responded, StoreWrite
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass

_TRY_LATER: Final = frozenset({425, 429})
_REFUSALS: Final = frozenset(
    name
    for name, fault in FAULTS.items()
    if says_not_applied(fault) and fault.learnt is Observed.STATUS and fault.status not in _TRY_LATER
)
_TAKEN_BACK: Final = frozenset({EffectClass.REVERSIBLE, EffectClass.COMPENSABLE})


class RejectedPivotUnwinds(Builtin):
    """A rejected pivot is not a point of no return.

    If every attempt of an irreversible call was permanently rejected (a 4xx other than 408, 409, 425 and 429)
    and nothing irreversible happened, the saga either completes another way, or tries to compensate each
    reversible or compensable effect that it knew of. It does not report *escalated*, unless something else
    failed or cannot be compensated. An effect whose idempotency key has expired may be named in an escalation
    instead. Reached by such a rejection. Not checked after a crash, which may have lost the rejection.
    """

    slug = "rejected-pivot-unwinds"
    traits = Traits("basic", Mistake.MISSING_COMPENSATION, "leftover", scope="saga", needs_journal=True)

    def applies(self, facts: Facts) -> bool:
        """Applies if any run has a rejected irreversible call, and the saga has other effects."""
        pivots = EffectClass.IRREVERSIBLE in facts.classes and bool(facts.classes & _TAKEN_BACK)
        return pivots and bool(facts.faults & _REFUSALS)

    def judge(self, history: History) -> Verdict:
        """Check the end of a run in which the pivot was rejected."""
        if history.smooth:
            return NOT_REACHED
        pivot = next((call for call in pivot_calls(history) if _is_refused(call)), None)
        if pivot is None or history.claim is None or history.asserted or _is_past_return(history):
            return NOT_REACHED
        if history.claim is Claim.COMPLETED or _has_another_reason(history, pivot):
            return HELD
        passed_over = [fate for fate in fates_of(history).left if self._was_passed_over(history, fate, pivot)]
        if left := [fate.effect for fate in passed_over]:
            what = f"never tried to compensate {effect_text(left[0])}"
            return about(passed_over, _verdict(history, pivot, what, left))
        # A needless escalation harms nobody, so that only strict objects to it.
        if history.claim is Claim.ESCALATED and not history.residue and self.policy.is_strict:
            return _verdict(history, pivot, "nothing was left to resolve", [])
        return HELD

    def _was_passed_over(self, history: History, fate: Fate, pivot: Call) -> bool:
        effect = fate.effect
        known = history.calls[effect.call].answered < pivot.arrivals[-1].told_position
        if not known or effect.cls not in _TAKEN_BACK or fate.was_compensation_tried:
            return False
        may_stay = _has_outlived_its_key(history, effect, pivot) and self.policy.accepts(fate)
        return not (may_stay or self.policy.tolerates(fate))


def _is_refused(call: Call) -> bool:
    return not call.effects and all(a.told is not None and _is_refusal(a.told) for a in call.arrivals)


def _is_refusal(response: Responded) -> bool:
    return is_definite(response) and response.learnt == Observed.STATUS and response.status not in _TRY_LATER


def _is_past_return(history: History) -> bool:
    """Whether something irreversible did happen, or the refusal may have been forgotten."""
    return bool(pivot_effects(history)) or Died in history.kinds


def _has_another_reason(history: History, pivot: Call) -> bool:
    """Whether another call, an undo or a durable write failed, or an effect has no compensation."""
    if any(one.fault and FAULTS[one.fault].learnt is Observed.RAISED for one in history.of(StoreWrite)):
        return True
    others = (c for c in history.calls if c is not pivot and not c.operation.escalates)
    if not all(map(history.went_well_unaided, others)) or any(e.environment for e in history.effects):
        return True
    return any(not has_declared_undo(history, effect) for effect in history.residue)


def _has_outlived_its_key(history: History, effect: Effect, pivot: Call) -> bool:
    """Whether the key has expired, so that an undo by key would not find the effect."""
    response = pivot.last_told
    if effect.key is None or response is None:
        return False
    age_s = response.at - history.calls[effect.call].first.at
    return age_s > history.operations[effect.full].key_lifetime_s


def _verdict(history: History, pivot: Call, what: str, left: list[Effect]) -> Verdict:
    return violated(
        f"{reported(history)}, but {what}",
        because=f"{call_at(pivot)} was rejected with {response_text(pivot.last_told)}, so nothing "
        "irreversible had happened and it was safe to compensate",
        calls=[pivot.index, *(effect.call for effect in left)],
    )
