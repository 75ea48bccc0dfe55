"""`completed-is-complete`: a saga that reports 'completed' has every effect of the fault-free run."""

from sagaproof._checks.analysis.clean_ups import is_clean_up
from sagaproof._checks.analysis.fallbacks import fallbacks_of
from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.wording import call_at, effect_text, intent_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.record import Fate
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.history import History


class CompletedIsComplete(Builtin):
    """A completed saga has done all of its work.

    If the saga reports *completed*, as its fault-free run does, then it has every effect of the fault-free
    run, ignoring ids, and none was partly compensated. A fallback may replace an effect, with the same
    operation or with one that `fallbacks=` declares. Apart from that, the fault-free run itself must not
    compensate. Extra effects are left to `applied-once`. If a person resolved an escalation, steps that the
    agent never requested are not required. Neither is the work of a background task that escalated: the saga
    had already returned, so it could not report *escalated*. Nothing is missing while an outbox row is still
    pending.
    """

    slug = "completed-is-complete"
    traits = Traits(
        "basic",
        Mistake.FALSE_OUTCOME,
        "symptom",
        scope="saga",
        needs_journal=False,
        rank=26,
        illustrates=Mistake.UNCHECKED_RESPONSE,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if any run reports 'completed'."""
        return Claim.COMPLETED in facts.claims

    def judge(self, history: History) -> Verdict:
        """Check the final state of a run that reports 'completed'."""
        fault_free = history.twin or history
        if history.claim is not Claim.COMPLETED or fault_free.claim is not Claim.COMPLETED:
            return NOT_REACHED
        if history.decided_otherwise:
            return NOT_REACHED
        if history.undo_calls and history.undone_by:
            verdict = _judge_undone(history, of_its_own=fault_free is history)
            if verdict is not None:
                return verdict
        missing = self.policy.refused(fates_of(history).missing)
        return (
            about(missing, _lacks(history, fault_free, _most_telling(history, missing))) if missing else HELD
        )


def _judge_undone(history: History, *, of_its_own: bool) -> Verdict | None:
    """Report a step that was partly compensated or, in the fault-free run, compensated at all."""
    for call in history.undo_calls:
        if call.undoes is not None and call.undoes.call in fallbacks_of(history).abandoned:
            continue  # its fate says what is left of it
        for undo in call.effects:
            if undo.undoes is None:
                continue
            target = history.effects[undo.undoes]
            whole = history.is_undone(target)
            if of_its_own or not whole:
                part = "" if whole else "partly "
                return violated(
                    f"{reported(history)}, but {effect_text(target)} was {part}compensated",
                    because=f"{call_at(call)} undid it",
                    calls=[target.call, call.index],
                )
    return None


def _most_telling(history: History, missing: list[Fate]) -> Fate:
    """Choose a missing effect. If a part has failed and was cleaned up, its failed step explains the rest."""
    if history.undo_calls and all(is_clean_up(history, undo) for undo in history.undo_calls):
        return next((fate for fate in missing if fate.cause is not None), missing[0])
    return missing[0]


def _lacks(history: History, fault_free: History, missing: Fate) -> Verdict:
    wanted, call = missing.effect, missing.cause
    meaning = fault_free.meaning(wanted)
    name = intent_text(wanted, fault_free)
    for effect in history.effects:
        if effect.undoes is None and history.meaning(effect) == meaning and history.is_undone(effect):
            undo = history.calls[history.undone_by[effect.id][0].call]
            return violated(
                f"{reported(history)}, but {effect_text(effect)} was compensated",
                because=f"{call_at(undo)} undid it",
                calls=[effect.call, undo.index],
            )
    if call is None:
        return _another_instead(history, fault_free, wanted, name)
    return violated(
        f"{reported(history)}, but {name} was never applied",
        because=f"{call_at(call)} got {response_text(call.last_told)} and had no effect",
        calls=[call.index],
    )


def _another_instead(history: History, fault_free: History, wanted: Effect, name: str) -> Verdict:
    """Report a missing effect for which no call failed: the call had a different effect, or was not made."""
    for effect in history.standing:
        if effect.full == wanted.full and history.meaning(effect) not in fault_free.net:
            return violated(
                f"{reported(history)}, but {name} of the fault-free run is missing",
                because=f"{call_at(history.calls[effect.call])} applied {effect_text(effect)} instead",
                calls=[effect.call],
            )
    claim = f"{reported(history)}, but {name} was never applied"
    return violated(claim, because=f"{wanted.full} was never called for it")
