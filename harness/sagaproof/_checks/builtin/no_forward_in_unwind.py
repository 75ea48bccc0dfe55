"""`no-forward-in-unwind`: a saga makes no forward calls once compensation has begun."""

from collections.abc import Iterator

from sagaproof._checks.analysis.clean_ups import is_clean_up
from sagaproof._checks.analysis.uncertainty import is_found
from sagaproof._checks.analysis.unusual_steps import unusual_steps
from sagaproof._checks.analysis.wording import call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase


class NoForwardInUnwind(Builtin):
    """Compensation does not mix with forward progress.

    Once the saga starts to compensate a call that had succeeded, it makes no other reversible, compensable or
    irreversible call whose effect remains, unless an escalation names it. A saga may also redo everything
    that it compensated and report *completed*. Undoing a call with an unknown outcome in order to repeat it
    does not count as compensation, and neither does the clean-up of a failed tool call, of a failed item of a
    loop, or of an attempt that a fallback follows. Reached when a forward call was made after compensation
    had begun.
    """

    slug = "no-forward-in-unwind"
    traits = Traits(
        "basic",
        Mistake.RESUMED_AFTER_ROLLBACK,
        "symptom",
        scope="saga",
        needs_journal=False,
        rank=7,
        illustrates=Mistake.RESUMED_AFTER_ROLLBACK,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs that make a forward call after a compensation."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check what was done after the first undo."""
        undo = next((call for call in history.undo_calls if _unwinds(history, call)), None)
        if undo is None or history.asserted:
            return NOT_REACHED
        onward = list(_forward_since(history, undo.started))
        if not onward:
            return NOT_REACHED
        if history.claim is Claim.COMPLETED and _is_all_done_again(history):
            return HELD
        for call in onward:
            for effect in _left_by(history, call, undo.started):
                if not self.policy.accepts(fates_of(history).of(effect)):
                    return _turned_round(history, undo, call, effect)
        return HELD


def _unwinds(history: History, undo: Call) -> bool:
    """Whether an undo is for something that was known to have happened."""
    if undo.undoes is None or undo.undoes.call is None or is_clean_up(history, undo):
        return False
    target = history.calls[undo.undoes.call]
    return 0 <= target.answered < undo.started or is_found(history, target, undo.started)


def _forward_since(history: History, began: int) -> Iterator[Call]:
    """Yield the forward calls that were made or retried between this position and the end."""
    for call in history.calls:
        if call.phase is not Phase.FORWARD or call.operation.cls < EffectClass.REVERSIBLE:
            continue
        if call.operation.undoes:
            continue  # an undo, even if its target is not the saga's
        if any(began < arrival.position < history.ended_at for arrival in call.arrivals):
            yield call


def _is_all_done_again(history: History) -> bool:
    taken_back = [e for e in history.effects if e.undoes is None and history.is_undone(e)]
    # `charge(card) -> 422; charge(wallet); refund(wallet); charge(card)` no longer needs its fallback.
    has_usual_effects = not (history.twin or history).net - history.net
    needless = {step.index for step in unusual_steps(history)} if has_usual_effects else set()
    return all(history.net[history.meaning(effect)] for effect in taken_back if effect.call not in needless)


def _left_by(history: History, call: Call, began: int) -> Iterator[Effect]:
    """Yield the remaining effects of the attempts after this position."""
    late = {event.effect.id for event in history.of(Applied) if event.late} if call.effects else set()
    for effect in call.effects:
        applied = history.applied_at[effect.id]
        was_sent = any(began < arrival.position < applied for arrival in call.arrivals)
        if was_sent and effect.id not in late and effect in history.residue:
            yield effect


def _turned_round(history: History, undo: Call, call: Call, effect: Effect) -> Verdict:
    return violated(
        f"{reported(history)}, but {effect_text(effect)} was applied after a compensation and remains",
        because=f"{call_at(call)} was called after the compensation {call_at(undo)}",
        calls=[call.index, undo.index],
    )
