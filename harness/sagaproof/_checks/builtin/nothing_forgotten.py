"""`nothing-forgotten`: recovery accounts for every effect from before a crash."""

from sagaproof._checks.analysis.crash import (
    CRASHES,
    came_back,
    crash_after,
    death_after,
    is_adopted,
    steps_forward,
)
from sagaproof._checks.analysis.wording import accepted_text, call_at, effect_text, reported
from sagaproof._checks.base import Builtin, Mistake, Traits, about
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.effect import Effect
from sagaproof._model.event import Died
from sagaproof._model.history import Call, History
from sagaproof._model.operation import EffectClass


class NothingForgotten(Builtin):
    """No effect is lost in a crash.

    Each reversible, compensable or irreversible effect that a process requested before it crashed, even one
    that is applied later, ends up as part of a saga that reports *completed*, compensated, or named in an
    open escalation. It is part of a completed saga if the fault-free run has it too and the agent has not
    changed its calls since. Otherwise a later process must have returned to it, or its success must have been
    recorded, in a declared store or by its id in a file below `world.path`. Reached when a process
    crashed after such a call.
    """

    slug = "nothing-forgotten"
    traits = Traits(
        "basic",
        Mistake.FORGOTTEN_AFTER_CRASH,
        "leftover",
        scope="saga",
        needs_journal=True,
        illustrates=Mistake.FORGOTTEN_AFTER_CRASH,
    )

    def applies(self, facts: Facts) -> bool:
        """Applies if the saga can be restarted, and has effects that need compensation."""
        return bool(facts.faults & CRASHES) and any(c >= EffectClass.REVERSIBLE for c in facts.classes)

    def judge(self, history: History) -> Verdict:
        """Check the effects that crashed processes left behind."""
        if not history.restarted or history.claim is None or history.asserted:
            return NOT_REACHED
        for fate in self.policy.refused(fates_of(history).left):
            death = death_after(history, fate.effect)
            if death is not None and not is_adopted(history, fate.effect, death):
                return about([fate], _forgotten(history, fate.effect, death))
        is_reached = any(crash_after(history, call.started) is not None for call in steps_forward(history))
        return HELD if is_reached else NOT_REACHED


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
