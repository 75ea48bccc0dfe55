"""`nothing-forgotten`: recovery accounts for every effect from before a crash."""

from __future__ import annotations

from collections.abc import Iterator

from sagaproof._checks.analysis.cancellation import is_cancelled_when_done
from sagaproof._checks.analysis.crash import CRASHES, came_back, deaths, is_wanted, last_note, steps_forward
from sagaproof._checks.analysis.responses import is_poor
from sagaproof._checks.analysis.uncertainty import found_at, looked_up_at
from sagaproof._checks.analysis.wording import accepted_text, call_at, effect_text, reported
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Died, Restarted
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass

__all__ = ["NothingForgotten"]


class NothingForgotten:
    """No effect is lost in a crash.

    Each reversible, compensable or irreversible effect that a process requested before it crashed, even one
    that is applied later, ends up as part of a saga that reports *completed*, compensated, or named in an
    open escalation. It is part of a completed saga if the fault-free run has it too and the agent has not
    changed its calls since. Otherwise a later process must have returned to it, or its success must have been
    recorded. Reached when a process crashed after such a call.
    """

    slug = "nothing-forgotten"

    def applies(self, facts: Facts) -> bool:
        """Applies if the saga can be restarted, and has effects that need compensation."""
        return bool(facts.faults & CRASHES) and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check the effects that crashed processes left behind."""
        if not history.restarted or history.claim is None or history.asserted:
            return NOT_REACHED
        if is_cancelled_when_done(history):
            return HELD
        dead = deaths(history)
        reached = False
        for call in steps_forward(history):
            since = [at for at in dead if at > call.started]
            reached = reached or bool(since)
            for effect, death in _left_by(history, call, since):
                if not _is_accounted_for(history, effect, death):
                    return _forgotten(history, effect, death)
        return HELD if reached else NOT_REACHED


def _left_by(history: History, call: Call, dead: list[int]) -> Iterator[tuple[Effect, int]]:
    """Yield the remaining effects of a call with the next crash, or the first crash for a late effect."""
    late = {event.effect.id for event in history.of(Applied) if event.late} if call.effects else set()
    for effect in call.effects:
        death = next((at for at in dead if history.applied_at[effect.id] < at or effect.id in late), None)
        if death is not None and effect in history.residue:
            yield effect, death


def _is_accounted_for(history: History, effect: Effect, death: int) -> bool:
    if history.is_named(effect):
        return True
    if history.claim is not Claim.COMPLETED:
        return False
    call = history.calls[effect.call]
    known_at = call.answered
    if not call.ok:
        known_at = max(_poorly_answered(call), found_at(history, call), looked_up_at(history, effect))
    if 0 <= known_at < last_note(history, _restart_after(history, death)):
        return True
    return is_wanted(history, effect) or came_back(history, call, death, by_agent=True)


def _restart_after(history: History, death: int) -> int:
    """Return where the next process starts. Calls from threads of the crashed one arrive before that."""
    later = enumerate(history.events[death:], start=death)
    return next((at for at, event in later if isinstance(event, Restarted)), death)


def _poorly_answered(call: Call) -> int:
    """Return the position of a success response that lacked data, or -1."""
    poor = (one.told_position for one in call.arrivals if one.told is not None and is_poor(one.told))
    return next(poor, -1)


def _forgotten(history: History, effect: Effect, death: int) -> Verdict:
    died = history.events[death]
    assert isinstance(died, Died)
    call = history.calls[effect.call]
    undos = history.undos_of.get(call.index, [])
    return violated(
        f"{reported(history)}, but {effect_text(effect)} from before the crash was neither compensated nor "
        "escalated",
        because=f"{call_at(call)} {_state(call, undos, death)} when the process crashed at {died.point}, "
        f"and {_recovery_text(history, call, death)}; {accepted_text(history, effect)}",
        calls=[call.index, *(undo.index for undo in undos)],
    )


def _state(call: Call, undos: list[Call], death: int) -> str:
    if any(undo.started < death for undo in undos):
        return "was being compensated"
    return "had succeeded" if 0 <= call.answered < death else "was in flight"


def _recovery_text(history: History, call: Call, death: int) -> str:
    if came_back(history, call, death, by_agent=True):
        return "recovery left it in place"
    return "recovery never returned to it"
