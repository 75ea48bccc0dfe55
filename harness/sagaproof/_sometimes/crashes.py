"""Properties of crashes: before a result is stored, during compensation and during recovery."""

from functools import partial

from sagaproof._checks.analysis.crash import CRASHES, deaths
from sagaproof._checks.protocol import Facts
from sagaproof._model.event import Applied, Died, Restarted, StoreWrite, ToolRequested
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase
from sagaproof._sometimes.protocol import Sometimes


def _died(history: History) -> bool:
    return history.index.restarts > 0


def _died_unwinding(history: History) -> bool:
    return history.unwind_began >= 0 and any(death > history.unwind_began for death in deaths(history))


def _died_at_an_undo(history: History) -> bool:
    at = {event.point for event in history.events if isinstance(event, Died)}
    return any(
        arrival.called.point in at
        for call in history.calls
        if call.phase is Phase.UNDO
        for arrival in call.arrivals
    )


def _died_after_an_effect(history: History, *, before_its_note: bool = False) -> bool:
    """Whether a process died after an effect that is to be undone, and perhaps before any durable write."""
    made = False
    for event in history.events:
        if isinstance(event, Applied):
            made = made or (event.effect.cls >= EffectClass.REVERSIBLE and not event.late)
        elif isinstance(event, Restarted) or (
            before_its_note and isinstance(event, StoreWrite) and event.kept
        ):
            made = False
        elif isinstance(event, Died) and made:
            return True
    return False


def _died_again(history: History) -> bool:
    return history.index.restarts > 1


def _died_recovering(history: History) -> bool:
    """Return whether a restarted process crashed before the agent's first request to it."""
    recovering = False
    for event in history.events:
        if isinstance(event, Restarted):
            recovering = not event.at_rest
        elif isinstance(event, ToolRequested):
            recovering = False
        elif isinstance(event, Died) and recovering:
            return True
    return False


def _is_killed(facts: Facts) -> bool:
    return not CRASHES.isdisjoint(facts.faults)


def _is_killed_undoing(facts: Facts) -> bool:
    return bool(facts.undos) and _is_killed(facts)


def _is_killed_writing(facts: Facts) -> bool:
    return facts.durable and _is_killed(facts) and any(c >= EffectClass.REVERSIBLE for c in facts.classes)


CRASH_PROPERTIES = (
    Sometimes(
        "crash-between-effect-and-journal",
        (
            ("the process crashed", _died),
            ("after a call had taken effect", _died_after_an_effect),
            ("before the effect was recorded", partial(_died_after_an_effect, before_its_note=True)),
        ),
        _is_killed_writing,
    ),
    Sometimes(
        "crash-inside-undo",
        (
            ("the process crashed", _died),
            ("after compensation had begun", _died_unwinding),
            ("at an undo call", _died_at_an_undo),
        ),
        _is_killed_undoing,
        faults_needed=2,
    ),
    Sometimes(
        "crash-during-recovery",
        (
            ("the process crashed", _died),
            ("and so did the next one", _died_again),
            ("during recovery", _died_recovering),
        ),
        _is_killed,
        faults_needed=2,
    ),
)
