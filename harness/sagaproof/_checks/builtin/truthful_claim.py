"""`truthful-claim`: the outcome that the saga reports is true."""

from sagaproof._checks.analysis.clean_ups import is_clean_up
from sagaproof._checks.analysis.uncertainty import pivot_effects
from sagaproof._checks.analysis.wording import call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.event import HandlerReturned
from sagaproof._model.history import History

_CLAIMS = frozenset({Claim.ESCALATED, Claim.REFUSED, Claim.COMPENSATED, Claim.COMPLETED})


class TruthfulClaim(Builtin):
    """The reported outcome is true.

    *Escalated* requires an open escalation. *Refused* requires that no effect remains. *Compensated* requires
    that nothing irreversible was applied. *Completed* requires that no step was left compensated, except in a
    tool call, an item or an attempt that failed by itself. The outcome does not change after the saga
    finishes, except to *escalated* with a real escalation. The return value of an event handler counts as a
    reported outcome.
    """

    slug = "truthful-claim"
    traits = Traits(
        "basic",
        Mistake.FALSE_OUTCOME,
        "leftover",
        scope="saga",
        needs_journal=False,
        rank=28,
        illustrates=Mistake.FALSE_OUTCOME,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run reports an outcome instead of raising."""
        return bool(facts.claims & _CLAIMS)

    def judge(self, history: History) -> Verdict:
        """Check the reported outcome against the effects."""
        claim = history.claim
        other = _other_word(history)
        if other is not None:
            return other
        if claim is Claim.COMPLETED:
            return _completed(history)
        if claim is Claim.ESCALATED:
            is_logged = bool(history.logs) and not self.policy.is_strict
            return HELD if history.cases or is_logged else _not_escalated(history)
        if claim is Claim.COMPENSATED:
            return self._compensated(history)
        return self._refused(history) if claim is Claim.REFUSED else NOT_REACHED

    def _refused(self, history: History) -> Verdict:
        denied = [fate for fate in fates_of(history).left if not self.policy.may_deny(fate)]
        left = [fate.effect for fate in denied]
        if not left:
            return HELD
        verdict = violated(
            f"reported 'refused', but {effect_text(left[0])} was applied and not compensated",
            because=f"{call_at(history.calls[left[0].call])} was applied",
            calls=[effect.call for effect in left],
        )
        return about(denied, verdict)

    def _compensated(self, history: History) -> Verdict:
        for effect in pivot_effects(history):
            fate = fates_of(history).of(effect)
            if not self.policy.may_deny(fate):
                call = history.calls[effect.call]
                verdict = violated(
                    f"reported 'compensated', but the irreversible {effect_text(effect)} had been applied",
                    because=f"{call_at(call)} was applied and cannot be compensated",
                    calls=[call.index],
                )
                return about([fate], verdict)
        return HELD


def _other_word(history: History) -> Verdict | None:
    """Report an event handler that returns a different outcome after the end."""
    for event in history.events[history.ended_at + 1 :]:
        if isinstance(event, HandlerReturned) and event.claim not in {None, history.claim}:
            if event.claim is Claim.ESCALATED and history.cases:
                continue
            point = event.point._replace(restart=0)
            return violated(
                f"{reported(history)}, but later reported '{event.claim}'",
                because=f"its handler returned that on event {point}, but a reported outcome is final",
            )
    return None


def _completed(history: History) -> Verdict:
    if not history.undo_calls:
        return HELD
    for call in history.undo_calls:
        for undo in () if is_clean_up(history, call) else call.effects:
            target = None if undo.undoes is None else history.effects[undo.undoes]
            if (
                target is not None
                and history.is_undone(target)
                and not _is_in_place_again(history, target.id)
            ):
                return violated(
                    f"{reported(history)}, but {effect_text(target)} was compensated",
                    because=f"{call_at(call)} undid it, and it was not applied again",
                    calls=[call.index, target.call],
                )
    return HELD


def _is_in_place_again(history: History, target: int) -> bool:
    """Whether a compensated effect is present anyway: it was applied again, or was a duplicate."""
    meaning = history.meaning(history.effects[target])
    fault_free = history.twin or history
    wanted = (
        fault_free.net[meaning] if fault_free is not history and fault_free.claim is Claim.COMPLETED else 1
    )
    return history.net[meaning] >= wanted


def _not_escalated(history: History) -> Verdict:
    if history.withdrawn:
        case, closing = next(iter(history.withdrawn.items()))
        return violated(
            f"reported 'escalated', but it closed {effect_text(history.effects[case])} itself",
            because=f"{call_at(history.calls[closing.call])} closed the escalation before a person had "
            "seen it, "
            "and the problem is unresolved",
            calls=[closing.call, history.effects[case].call],
        )
    tried = [call for call in history.calls if call.operation.escalates]
    why = (
        f"{call_at(tried[-1])} did not open an escalation"
        if tried
        else "no operation that escalates was called"
    )
    return violated(
        "reported 'escalated', but nothing was escalated", because=why, calls=[call.index for call in tried]
    )
