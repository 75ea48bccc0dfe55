"""`full-picture`: an escalation tells the person who takes over everything that happened."""

from collections.abc import Iterator
from itertools import combinations

from sagaproof._checks.analysis.escalation_cause import failed_before, is_spoken_of
from sagaproof._checks.analysis.human_decisions import is_known
from sagaproof._checks.analysis.responses import is_nothing_to_undo, response_text
from sagaproof._checks.analysis.uncertainty import in_doubt, pivot_calls
from sagaproof._checks.analysis.wording import accepted_text, any_of_text, call_at, call_text, effect_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Died
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions
from sagaproof._model.operation import EffectClass


class FullPicture(Builtin):
    """Escalations are complete.

    If the saga reports *escalated*, its escalations together name four things: each reversible, compensable
    or irreversible effect of the calls before the last escalation, even a compensated one; the target of each
    failed compensation; any irreversible call with an unknown outcome; and the original error. An effect is
    named by its id or key, or by its operation if it has neither or no response arrived. Effects that a
    successful run also releases are exempt. An escalation that was acknowledged is not opened again with the
    same content, except after a crash, when the process may not have recorded it. Reached when such a saga
    has opened an escalation.
    """

    slug = "full-picture"
    traits = Traits("strict", Mistake.INCOMPLETE_ESCALATION, "conduct", scope="saga", needs_journal=True)

    def applies(self, facts: Facts) -> bool:
        """Applies if any run reports 'escalated', and an operation that escalates exists."""
        return facts.escalates and Claim.ESCALATED in facts.claims

    def judge(self, history: History) -> Verdict:
        """Check the escalations together."""
        if history.claim is not Claim.ESCALATED or not history.cases or history.asserted:
            return NOT_REACHED
        last = max(history.applied_at[case.id] for case in history.cases)
        for effect in _to_be_named(history, last):
            if not is_known(history, effect):
                return _leaves_out(history, effect)
        for call, why in _open_calls(history, last):
            if not _names_call(history, call):
                return _leaves_open(call, why)
        return _judge_cause(history) or _judge_copies(history) or HELD


def _to_be_named(history: History, last: int) -> Iterator[Effect]:
    for effect in history.effects_of_last_attempt:
        if effect.cls < EffectClass.REVERSIBLE or effect.undoes is not None or effect.environment:
            continue
        routine = any(undo.full in history.routine for undo in history.undone_by.get(effect.id, ()))
        known = history.calls[effect.call].started < last
        if known and not routine and not history.is_hollow(effect):
            yield effect


def _open_calls(history: History, last: int) -> Iterator[tuple[Call, str]]:
    """Yield the unresolved calls: those whose undo failed, and pivots with an unknown outcome."""
    for undo in history.undo_calls:
        response = undo.last_told
        target = None if undo.undoes is None else undo.undoes.call
        if undo.started > last or undo.ok or target is None:
            continue
        if response is None or not is_nothing_to_undo(response):
            yield history.calls[target], f"{call_at(undo)} got {response_text(response)}"
    for pivot in pivot_calls(history):
        doubtful = in_doubt(history, pivot, last)
        if doubtful is not None:
            yield pivot, f"{call_at(pivot)} got {response_text(doubtful.told)}"


def _names_call(history: History, call: Call) -> bool:
    words = history.told_words
    names = (*call.keys, *(e.ref for e in call.effects), call.operation.name)
    return any(mentions(words, name) for name in names) or history.is_tool_escalated(call)


def _judge_cause(history: History) -> Verdict | None:
    """Require a mention of an error from before the first compensation or escalation."""
    began = min(history.calls[case.call].started for case in history.cases)
    if 0 <= history.unwind_began < began:
        began = history.unwind_began
    failed = list(failed_before(history, began))
    if not failed or is_spoken_of(history, failed):
        return None
    return violated(
        f"reported 'escalated', but no escalation mentions the original failure of {call_text(failed[-1])}",
        because=f"{call_at(failed[-1])} got {response_text(failed[-1].last_told)}; "
        f"mention the error or {failed[-1].operation.name!r} in an escalation",
        calls=[failed[-1].index, history.cases[0].call],
    )


def _judge_copies(history: History) -> Verdict | None:
    """Report an acknowledged escalation that was opened again."""
    deaths = [at for at, event in enumerate(history.events) if event.__class__ is Died]
    for first, again in combinations(history.cases, 2):
        one, other = history.calls[first.call], history.calls[again.call]
        if not history.same_request(one, other) or not 0 <= one.answered < other.started:
            continue
        if any(one.answered < at < other.started for at in deaths):
            continue
        return violated(
            f"escalation {first.ref or ''} was opened a second time as {again.ref or ''}".replace("  ", " "),
            because=f"{call_at(one)} had already succeeded when {call_at(other)} repeated it",
            calls=[other.index, one.index],
        )
    return None


def _leaves_out(history: History, effect: Effect) -> Verdict:
    call = history.calls[effect.call]
    state = ", which was compensated" if history.is_undone(effect) else ""
    return violated(
        f"reported 'escalated', but no escalation names {effect_text(effect)}{state}",
        because=f"{call_at(call)} was applied; {accepted_text(history, effect)}",
        calls=[call.index, history.cases[0].call],
    )


def _leaves_open(call: Call, why: str) -> Verdict:
    return violated(
        f"reported 'escalated', but no escalation names {call_text(call)}, which is unresolved",
        because=f"{why}; {any_of_text(*call.keys, *(e.ref for e in call.effects), call.operation.name)}",
        calls=[call.index],
    )
