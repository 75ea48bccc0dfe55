"""`original-error-kept`: the error that started the compensation is not lost."""

from sagaproof._checks.analysis.escalation_cause import failed_before, is_spoken_of
from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.wording import call_at, call_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.history import Call, History
from sagaproof._model.point import Phase


class OriginalErrorKept(Builtin):
    """The original error is kept.

    If compensation began because a call failed, that failure is in the chain of the exception that the saga
    raises, or an escalation mentions it. A chain that ends in an exception of unknown origin passes, because
    that may be the original. Your own `raise ... from None` ends the chain; one inside a library does not.
    Reached when such a run raised, or reported *escalated* and opened an escalation.
    """

    slug = "original-error-kept"
    traits = Traits(
        "strict",
        Mistake.ORIGINAL_ERROR_LOST,
        "conduct",
        scope="saga",
        needs_journal=True,
        rank=21,
        illustrates=Mistake.ORIGINAL_ERROR_LOST,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs that raise or escalate after compensating."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check the exception if there is one, otherwise the escalations."""
        raised = history.ending.how == "raised"
        escalated = history.claim is Claim.ESCALATED and bool(history.cases)
        if not history.undo_calls or not (raised or escalated):
            return NOT_REACHED
        failed = list(failed_before(history, history.unwind_began))
        if not failed:
            return NOT_REACHED
        original = failed[-1]
        if raised:
            return _judge_errors(history, original, {call.index for call in failed})
        return HELD if is_spoken_of(history, failed) else _unspoken(history, original)


def _judge_errors(history: History, original: Call, failed: set[int]) -> Verdict:
    links = history.ending.errors
    by_undo = next((link for link in links if link.call is not None and _is_undo(history, link.call)), None)
    if by_undo is None or links[-1].call is None or any(link.call in failed for link in links):
        return HELD
    assert by_undo.call is not None
    undo = history.calls[by_undo.call]
    return violated(
        f"raised {by_undo.type} from {call_text(undo)}, "
        f"and lost the original error from {call_text(original)}",
        because=f"{call_at(original)} got {response_text(original.last_told)}, which started the "
        "compensation, but that error is not in the exception chain",
        calls=[original.index, undo.index],
    )


def _is_undo(history: History, call: int) -> bool:
    return history.calls[call].phase is Phase.UNDO


def _unspoken(history: History, original: Call) -> Verdict:
    case = history.cases[0]
    return violated(
        f"escalation {case.ref or ''} does not say why compensation began".replace("  ", " "),
        because=f"{call_at(original)} got {response_text(original.last_told)}; "
        f"mention the error or {original.operation.name!r} in an escalation",
        calls=[original.index, case.call],
    )
