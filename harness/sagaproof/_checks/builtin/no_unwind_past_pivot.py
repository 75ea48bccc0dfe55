"""`no-unwind-past-pivot`: nothing is compensated after an irreversible call has been applied."""

from collections.abc import Iterator

from sagaproof._checks.analysis.compensations import has_declared_undo
from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.possible_steps import reverted_releases
from sagaproof._checks.analysis.uncertainty import is_confirmed, pivot_effects
from sagaproof._checks.analysis.wording import call_at, compensation_text, effect_text
from sagaproof._checks.base import HELD_VACUOUSLY, Builtin, Mistake, Traits
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.event import GaveUp
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass


class NoUnwindPastPivot(Builtin):
    """No compensation past the pivot.

    Once an irreversible effect exists, whether or not the saga knows of it, the saga does not try to
    compensate an effect that it requested earlier. Trying to cancel the irreversible call itself is allowed.
    So is releasing a marker against repeated requests while no irreversible call is confirmed, if the level
    or `delivery=` accepts that. Reached when an irreversible call was applied and its response was lost, or
    when a failure, a compensation or giving up followed it.
    """

    slug = "no-unwind-past-pivot"
    traits = Traits(
        "basic",
        Mistake.COMPENSATION_AFTER_PIVOT,
        "symptom",
        scope="saga",
        needs_journal=False,
        rank=6,
        illustrates=Mistake.COMPENSATION_AFTER_PIVOT,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the saga makes an irreversible call."""
        return EffectClass.IRREVERSIBLE in facts.classes

    def judge(self, history: History) -> Verdict:
        """Check the calls after the first irreversible effect."""
        pivot = next(iter(pivot_effects(history)), None)
        if pivot is None:
            return NOT_REACHED
        passed = history.applied_at[pivot.id]
        for undo, forward in _undos_with_steps(history):
            if forward.index == pivot.call or undo.started < passed:
                continue
            before = next((e for e in forward.effects if history.applied_at[e.id] < undo.started), None)
            if before is None or forward.started >= passed:
                continue
            if fallbacks_of(history).are_of_different_ways(forward, history.calls[pivot.call]):
                continue
            if not self._may_release(history, before, undo.started):
                return _unwound(history, pivot, before, undo.index)
        if _is_tested(history, pivot, passed):
            return HELD if _has_step_to_unwind(history, pivot, passed) else HELD_VACUOUSLY
        has_given_up = GaveUp in history.kinds and GaveUp in map(type, history.events[passed:])
        return HELD if has_given_up and _has_step_to_unwind(history, pivot, passed) else NOT_REACHED

    def _may_release(self, history: History, effect: Effect, at: int) -> bool:
        """Return whether the effect is a marker, and each pivot so far may have been lost for all it knew."""
        fate = fates_of(history).of(effect)
        pivots = (pivot for pivot in pivot_effects(history) if history.applied_at[pivot.id] < at)
        return all(
            self.policy.may_release(fate, pivot.full)
            and not is_confirmed(history, history.calls[pivot.call], at)
            for pivot in pivots
        )


def _undos_with_steps(history: History) -> Iterator[tuple[Call, Call]]:
    for undo in history.compensations:
        if undo.undoes is not None and undo.undoes.call is not None:
            yield undo, history.calls[undo.undoes.call]
    yield from reverted_releases(history)


def _is_tested(history: History, pivot: Effect, passed: int) -> bool:
    if not history.calls[pivot.call].ok:
        return True
    if history.undo_calls and history.undo_calls[-1].started > passed:
        return True
    return not history.smooth and any(
        arrival.told is not None and not arrival.told.ok and arrival.told_position > passed
        for call in history.calls
        for arrival in call.arrivals
    )


def _has_step_to_unwind(history: History, pivot: Effect, passed: int) -> bool:
    """Return whether a step from before the pivot was still in place, and could have been compensated."""
    for effect in history.effects:
        call = history.calls[effect.call]
        if effect.undoes is not None or effect.environment or call.operation.escalates:
            continue
        if effect.call == pivot.call or call.started >= passed or history.is_undone_before(effect, passed):
            continue
        if call.sets_fields or has_declared_undo(history, effect):
            return True
    return False


def _unwound(history: History, pivot: Effect, target: Effect, undo: int) -> Verdict:
    sent = history.calls[pivot.call]
    unconfirmed = "" if sent.ok else ", although the saga received no confirmation"
    return violated(
        f"{compensation_text(history.calls[undo], target)} after the irreversible {effect_text(pivot)} had "
        "been applied",
        because=f"{call_at(history.calls[undo])} was called after {call_at(sent)} was applied{unconfirmed}",
        calls=[undo, sent.index],
    )
