"""`desk-failure-survives`: an escalation that fails at first is still delivered."""

from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.wording import call_at, call_text, reported, times_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History


class DeskFailureSurvives(Builtin):
    """A failed escalation is retried.

    If an attempt to escalate failed, the escalation must exist in the end. It may come from a retry, from a
    restarted process, or from the extra recovery after the saga finished. A later escalation also counts, as
    does an earlier one with the same content. An exception with the same text is not an escalation. None is
    needed if the saga has since compensated all that was left. Reached when an attempt to escalate did not
    succeed.
    """

    slug = "desk-failure-survives"
    traits = Traits(
        "strict",
        Mistake.LOST_ESCALATION,
        "conduct",
        scope="saga",
        needs_journal=True,
        illustrates=Mistake.LOST_ESCALATION,
    )
    faults_needed = 3

    def applies(self, facts: Facts) -> bool:
        """Applies if any run escalates."""
        return facts.escalates

    def judge(self, history: History) -> Verdict:
        """Check each escalation that had a failed attempt."""
        if history.asserted or history.smooth:
            return NOT_REACHED
        reached = False
        for call in history.calls:
            if not call.operation.escalates or not _failed(call):
                continue
            reached = True
            if not (call.effects or _is_escalated_otherwise(history, call) or _is_moot(history, call)):
                return _lost(history, call)
        return HELD if reached else NOT_REACHED


def _failed(call: Call) -> bool:
    return any(arrival.told is None or not arrival.told.ok for arrival in call.arrivals)


def _is_escalated_otherwise(history: History, call: Call) -> bool:
    return any(_is_later(history, case, call) or _is_the_same(history, case, call) for case in history.cases)


def _is_moot(history: History, call: Call) -> bool:
    """Return whether the saga finished its rollback after the escalation had failed."""
    fates = fates_of(history)
    has_gone_on = any(undo.ok and undo.answered > call.started for undo in history.undo_calls)
    return has_gone_on and not (fates.left or fates.traces or fates.rows)


def _is_later(history: History, case: Effect, call: Call) -> bool:
    return history.applied_at[case.id] > call.started


def _is_the_same(history: History, case: Effect, call: Call) -> bool:
    return history.same_request(history.calls[case.call], call)


def _lost(history: History, call: Call) -> Verdict:
    result = f"{response_text(call.last_told)} after {times_text(len(call.arrivals))}"
    return violated(
        f"{reported(history)}, but the escalation {call_text(call)} was never delivered",
        because=f"{call_at(call)} gave up on {result}, and was not resent later",
        calls=[call.index],
    )
