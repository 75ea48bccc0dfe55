"""`no-silent-undo-failure`: a compensation that fails is raised or escalated."""

from __future__ import annotations

from collections.abc import Iterator

from sagaproof._checks.analysis.responses import is_nothing_to_undo
from sagaproof._checks.analysis.wording import accepted_text, call_at, effect_text, reported
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of

__all__ = ["NoSilentUndoFailure"]


class NoSilentUndoFailure:
    """A failed compensation is not swallowed.

    If a compensation fails and its target remains, an open escalation names that effect, or the
    compensation's error reaches the caller. Reached when a compensation failed in this way, unless the saga
    went on to complete with exactly the effects of its fault-free run. In that case the effect is wanted, and
    the undo only served to find out whether it had been applied.
    """

    slug = "no-silent-undo-failure"
    faults_needed = 2

    def applies(self, facts: Facts) -> bool:
        """Applies if any run compensates."""
        return bool(facts.undone)

    def judge(self, history: History) -> Verdict:
        """Check each undo that failed."""
        if not history.undo_calls or history.asserted or _is_wanted(history):
            return NOT_REACHED
        reached = False
        for undo, effect in _failed(history):
            reached = True
            if history.is_named(effect) or _reached_caller(history, undo, effect):
                continue
            return violated(
                f"{reported(history)}, but the compensation of {effect_text(effect)} failed unreported",
                because=f"the error of {call_at(undo)} did not reach the caller, and "
                f"{accepted_text(history, effect)}",
                calls=[undo.index, effect.call],
            )
        return HELD if reached else NOT_REACHED


def _is_wanted(history: History) -> bool:
    """Whether the run completed with the effects of the fault-free run, so that no undo was needed.

    This is assumed if the agent made different calls after a restart.
    """
    if history.claim is not Claim.COMPLETED:
        return False
    twin = history.twin
    return history.decided_otherwise or (twin is not None and history.net == twin.net)


def _failed(history: History) -> Iterator[tuple[Call, Effect]]:
    """Yield each failed undo, with the effect that it left behind."""
    for undo in history.undo_calls:
        if undo.ok or undo.undoes is None or undo.undoes.call is None:
            continue
        told = undo.last_told
        if told is not None and is_nothing_to_undo(told):
            continue
        for effect in history.calls[undo.undoes.call].effects:
            if effect in history.residue:
                yield undo, effect


def _reached_caller(history: History, undo: Call, effect: Effect) -> bool:
    """Whether a raised error came from the undo, or mentions it."""
    undos = {call.index for call in history.undos_of.get(effect.call, ())} | {undo.index}
    for link in history.ending.errors:
        if link.call in undos:
            return True
        words = words_of(link.text)
        if any(mentions(words, name) for name in (effect.ref, effect.key, undo.operation.name)):
            return True
    return False
