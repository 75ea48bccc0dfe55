"""Find the work that a crash left unfinished, and whether a later process resumed it."""

from collections.abc import Iterator
from typing import Final

from sagaproof._checks.analysis.responses import is_poor
from sagaproof._checks.analysis.uncertainty import found_at, looked_up_at
from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Applied, Died, Restarted, ToolRequested, ToolReturned
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase

CRASHES: Final = frozenset(name for name, fault in FAULTS.items() if fault.learnt is Observed.DEATH)
"""The faults that crash the process."""


def deaths(history: History) -> list[int]:
    """The positions at which a process died."""
    return [at for at, event in enumerate(history.events) if event.__class__ is Died]


def crash_after(history: History, position: int) -> int | None:
    """Return the position of the first crash after this one, or None."""
    return next((death for death in deaths(history) if death > position), None)


def has_died(history: History, since: int, until: int) -> bool:
    """Whether the process was replaced between two positions."""
    return any(isinstance(event, Died | Restarted) for event in history.events[since:until])


def steps_forward(history: History) -> Iterator[Call]:
    """Return the forward calls that are reversible, compensable or irreversible."""
    return (
        call
        for call in history.calls
        if call.operation.cls >= EffectClass.REVERSIBLE and call.phase is Phase.FORWARD
    )


def last_note(history: History, before: int) -> int:
    """Return the position of the last stored durable write before this position, or -1."""
    return next((at for at, _ in reversed(history.records) if at < before), -1)


def came_back(history: History, call: Call, death: int, *, by_agent: bool) -> bool:
    """Return whether a later process retried a call with its key, undid it, or looked it up.

    A read counts if it shares the call's key, its object or any string argument. Calls that the agent
    requests count only with `by_agent`, but an undo always counts.
    """
    fed = () if by_agent else _fed(history)
    for other in history.calls:
        for arrival in other.arrivals:
            if arrival.position < death:
                continue
            if other.undoes is not None and other.undoes.call == call.index:
                return True
            if any(begun < arrival.position < returned for begun, returned in fed):
                continue
            if other is call and arrival.called.key == call.first.key:
                return True
            if _asks_about(other, call):
                return True
    return False


def death_after(history: History, effect: Effect) -> int | None:
    """Return the first crash after an effect, or after its call if the effect arrived late."""
    at = history.applied_at[effect.id]
    applied = history.events[at]
    if isinstance(applied, Applied) and applied.late:
        at = history.calls[effect.call].started
    return crash_after(history, at)


def is_adopted(history: History, effect: Effect, death: int) -> bool:
    """Return whether a saga that completed after the crash knew that it has this effect."""
    if history.claim is not Claim.COMPLETED:
        return False
    call = history.calls[effect.call]
    known_at = call.answered
    if not call.ok:
        known_at = max(_incomplete_response_at(call), found_at(history, call), looked_up_at(history, effect))
    restart_at = _restart_after(history, death)
    if 0 <= known_at < last_note(history, restart_at):
        return True
    restart = history.events[restart_at]
    if known_at >= 0 and isinstance(restart, Restarted) and effect.id in restart.on_disk:
        return True
    return came_back(history, call, death, by_agent=True)


def _restart_after(history: History, death: int) -> int:
    """Return where the next process starts. Calls from threads of the crashed one arrive before that."""
    later = enumerate(history.events[death:], start=death)
    return next((at for at, event in later if isinstance(event, Restarted)), death)


def _incomplete_response_at(call: Call) -> int:
    """Return the position of a success response that lacked data, or -1."""
    poor = (one.told_position for one in call.arrivals if one.told is not None and is_poor(one.told))
    return next(poor, -1)


def is_named_in_escalation(history: History, call: Call) -> bool:
    """Return whether an open escalation names a call by its key, operation or effect."""
    if not history.cases:
        return False
    names = {*call.keys, call.operation.name, call.operation.full, *(e.ref for e in call.effects)}
    return any(mentions(history.told_words, name) for name in names)


def _asks_about(other: Call, call: Call) -> bool:
    if other.operation.cls is not EffectClass.READ or other.operation.system != call.operation.system:
        return False
    theirs = {text for text in other.first.args.values() if isinstance(text, str)}
    ours = {text for text in call.first.args.values() if isinstance(text, str)}
    return not theirs.isdisjoint({*ours, *call.keys, *(effect.ref for effect in call.effects)})


def _fed(history: History) -> list[tuple[int, int]]:
    """Return the ranges of the history in which a request of the agent is pending."""
    found: list[tuple[int, int]] = []
    open_since: dict[int, int] = {}
    for at, event in enumerate(history.events):
        if isinstance(event, ToolRequested):
            open_since[event.step] = at
        elif isinstance(event, ToolReturned):
            found.append((open_since.pop(event.step, at), at))
        elif isinstance(event, Died | Restarted):
            found.extend((begun, at) for begun in open_since.values())
            open_since.clear()
    return [*found, *((begun, len(history.events)) for begun in open_since.values())]
