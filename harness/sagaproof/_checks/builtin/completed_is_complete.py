"""`completed-is-complete`: a saga that reports 'completed' has every effect of the fault-free run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable

from sagaproof._checks.analysis.committed_rows import has_pending_outbox
from sagaproof._checks.analysis.human_decisions import left_unasked
from sagaproof._checks.analysis.responses import told_text
from sagaproof._checks.analysis.wording import call_at, effect_text, intent_text
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import ConcurrentWrite
from sagaproof._model.history import History, mask

__all__ = ["CompletedIsComplete"]


class CompletedIsComplete:
    """A completed saga has done all of its work.

    If the saga reports *completed*, as its fault-free run does, then it has every effect of the fault-free
    run, ignoring ids, and none was partly compensated. The fault-free run itself must not compensate. Extra
    effects are left to `applied-once`. If a person resolved an escalation, steps that the agent never
    requested are not required. Neither is the work of a background task that escalated: the saga had already
    returned, so it could not report *escalated*. Nothing is missing while an outbox row is still pending.
    """

    slug = "completed-is-complete"

    def applies(self, facts: Facts) -> bool:
        """Applies if any run reports 'completed'."""
        return Claim.COMPLETED in facts.claims

    def judge(self, history: History) -> Verdict:
        """Check the final state of a run that reports 'completed'."""
        twin = history.twin or history
        if history.claim is not Claim.COMPLETED or twin.claim is not Claim.COMPLETED:
            return NOT_REACHED
        if history.decided_otherwise:
            return NOT_REACHED
        if history.undo_calls and history.undone_by:
            verdict = _judge_undone(history, of_its_own=twin is history)
            if verdict is not None:
                return verdict
        if twin is history or history.is_like_twin or has_pending_outbox(history):
            return HELD
        missing = twin.net - history.net - left_unasked(history, twin) - _escalated_later(history, twin)
        if missing:
            missing -= _done_by_another_writer(history, twin) + _done_in_parts(history, twin)
        return _lacks(history, twin, next(iter(missing))) if missing else HELD


def _escalated_later(history: History, twin: History) -> Counter[Hashable]:
    """Return the background effects of the fault-free run, if this run escalated after returning."""
    here, there = history.ending.background, twin.ending.background
    if here is None or there is None or all(history.applied_at[case.id] < here for case in history.cases):
        return Counter()
    return Counter(twin.meaning(effect) for effect in twin.standing if twin.applied_at[effect.id] >= there)


def _done_by_another_writer(history: History, twin: History) -> Counter[Hashable]:
    """Return the fault-free effects whose calls succeeded here, but found the change already made."""
    done: Counter[Hashable] = Counter()
    since = next((at for at, event in enumerate(history.events) if isinstance(event, ConcurrentWrite)), None)
    if since is None:
        return done
    for call in history.calls:
        last = call.arrivals[-1]
        if call.ok and not call.effects and last.position > since and last.called.fault is None:
            same = (e for e in twin.standing if e.full == call.operation.full)
            done.update({twin.meaning(e) for e in same if twin.calls[e.call].first.args == call.first.args})
    return done


def _done_in_parts(history: History, twin: History) -> Counter[Hashable]:
    """Return the fault-free bulk effects at a vendor whose items were applied here by several calls."""
    done: Counter[Hashable] = Counter()
    for effect in twin.standing:
        operation = twin.operations[effect.full]
        if operation.vendor is not None and (bulk := operation.bulk) is not None:
            rest = mask({**effect.args, bulk: None}, twin.created)
            same = (e for e in history.standing if e.full == effect.full)
            items = [
                i for e in same if mask({**e.args, bulk: None}, history.created) == rest for i in e.args[bulk]
            ]
            done[twin.meaning(effect)] += sorted(items) == sorted(effect.args[bulk])
    return done


def _judge_undone(history: History, *, of_its_own: bool) -> Verdict | None:
    """Report a step that was partly compensated or, in the fault-free run, compensated at all."""
    for call in history.undo_calls:
        for undo in call.effects:
            if undo.undoes is None:
                continue
            target = history.effects[undo.undoes]
            whole = history.is_undone(target)
            if of_its_own or not whole:
                part = "" if whole else "partly "
                return violated(
                    f"reported 'completed', but {effect_text(target)} was {part}compensated",
                    because=f"{call_at(call)} undid it",
                    calls=[target.call, call.index],
                )
    return None


def _lacks(history: History, twin: History, meaning: Hashable) -> Verdict:
    wanted = next(e for e in twin.standing if twin.meaning(e) == meaning)
    name = intent_text(wanted, twin)
    for effect in history.effects:
        if effect.undoes is None and history.meaning(effect) == meaning and history.is_undone(effect):
            undo = history.calls[history.undone_by[effect.id][0].call]
            return violated(
                f"reported 'completed', but {effect_text(effect)} was compensated",
                because=f"{call_at(undo)} undid it",
                calls=[effect.call, undo.index],
            )
    tried = [c for c in history.calls if c.operation.full == wanted.full and not c.effects]
    if not tried:
        return _another_instead(history, twin, wanted, name)
    call = next((c for c in tried if c.first.args == wanted.args), tried[0])
    return violated(
        f"reported 'completed', but {name} was never applied",
        because=f"{call_at(call)} got {told_text(call.last_told)} and had no effect",
        calls=[call.index],
    )


def _another_instead(history: History, twin: History, wanted: Effect, name: str) -> Verdict:
    """Report a missing effect for which no call failed: the call had a different effect, or was not made."""
    claim = f"reported 'completed', but {name} was never applied"
    for effect in history.standing:
        if effect.full == wanted.full and history.meaning(effect) not in twin.net:
            because = f"{call_at(history.calls[effect.call])} applied {effect_text(effect)} instead"
            return violated(claim, because=because, calls=[effect.call])
    return violated(claim, because=f"{wanted.full} was never called for it")
