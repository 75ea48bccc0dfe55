"""Find the work that a crash left unfinished, and whether a later process resumed it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from sagaproof._model.claim import Claim
from sagaproof._model.effect import Effect
from sagaproof._model.event import Died, Restarted, ToolRequested, ToolReturned
from sagaproof._model.fault import Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions
from sagaproof._model.operation import EffectClass
from sagaproof._model.point import Phase

__all__ = [
    "CRASHES",
    "came_back",
    "deaths",
    "has_died",
    "is_wanted",
    "last_note",
    "named_to_a_person",
    "steps_forward",
]

CRASHES: Final = frozenset(name for name, fault in FAULTS.items() if fault.learnt is Observed.DEATH)
"""The faults that crash the process."""


def deaths(history: History) -> list[int]:
    """The positions at which a process died."""
    return [at for at, event in enumerate(history.events) if event.__class__ is Died]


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
            if any(begun < arrival.position < answered for begun, answered in fed):
                continue
            if other is call and arrival.called.key == call.first.key:
                return True
            if _asks_about(other, call):
                return True
    return False


def is_wanted(history: History, effect: Effect) -> bool:
    """Return whether a completed saga also has this effect."""
    twin = history.twin
    if twin is None or twin.claim is not Claim.COMPLETED or isinstance(history.script.after_restart, tuple):
        return False
    meaning = history.meaning(effect)
    return history.net[meaning] <= twin.net[meaning]


def named_to_a_person(history: History, call: Call) -> bool:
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
