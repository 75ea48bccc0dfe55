"""What a run looked like to everybody but the fault: two faults with one signature stand for each other."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from itertools import dropwhile, pairwise
from typing import Any

from sagaproof._checks.analysis.failure_account import failed_before
from sagaproof._checks.analysis.responses import POOR
from sagaproof._checks.analysis.uncertainty import pivot_calls
from sagaproof._model.certainty import SILENT_FAULTS, says_not_applied
from sagaproof._model.event import (
    Answered,
    Applied,
    Broke,
    Called,
    Ended,
    Event,
    Heard,
    Landed,
    Meddled,
    Noted,
    Notified,
    Paused,
    Restarted,
    Sent,
    Spoiled,
    Told,
    Woke,
)
from sagaproof._model.fault import Fault, Learnt
from sagaproof._model.faults import FAULTS
from sagaproof._model.history import History, mask
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.point import Phase, Point

__all__ = ["after_crash", "cause", "certainty", "learnt", "signature", "signature_since"]

_NOBODY: frozenset[str] = frozenset()
_SCALARS = frozenset({str, int, bool, type(None)})


def signature(history: History, *, faulted_in: History | None = None, whole: bool = False) -> Hashable:
    """The calls, the answers to calls without a fault, the effects and the ending, as one hashable value.

    Left out: which fault it was, what its own caller was told, classes and texts of errors (also where a
    person was told of them), and all times. `faulted_in` leaves out what was told at the faulted points of
    another history, so that the two can be compared. `whole` leaves in what the callers of faulted calls
    were told: of two runs with the same nobody can tell which is which, but by the time that they took.
    """
    seen: list[Hashable] = []
    faulted = set() if faulted_in is None else _faulted(faulted_in)
    for event in history.events:
        if isinstance(event, Called):
            seen.append((event.call, event.point, event.phase, _said(event), event.key))
            if event.fault is not None and not whole:
                faulted.add((event.call, event.point))
        elif isinstance(event, Told):
            if (event.call, event.point) not in faulted:
                seen.append((event.call, *_heard(event, history)))
        else:
            look = _look_of(event)
            if look is not None:
                seen.append(look)
    return (tuple(seen), _pace(history))


def _pace(history: History) -> Hashable:
    """How long each process took in which calls overlap: there it depends on waits who comes first."""
    paces: list[float] = []
    under_way, began, overlap = 0, 0.0, False
    for event in history.events:
        if isinstance(event, Called):
            under_way += 1
            overlap = overlap or under_way > 1
        elif isinstance(event, Told):
            under_way -= 1
        elif isinstance(event, Restarted):
            if event.at_rest:
                break
            if overlap:
                paces.append(round(event.at - began, 1))
            under_way, began, overlap = 0, event.at, False  # the dead are told nothing
    if overlap:
        paces.append(round(history.events[min(history.ended_at, len(history.events) - 1)].at - began, 1))
    return tuple(paces)


def certainty(history: History) -> Hashable:
    """What the faults of the plan leave the caller in doubt of: it may go on otherwise much later.

    That is whether a write was applied, and how it was refused: to ask again after a 429 is right, after a
    401 once, after a 422 never. And whether an irreversible call ended in silence: nothing may unwind then.
    Timeouts between other calls count as well: an outage that begins at one of those is over by the next.
    """
    return _timeouts_between(history), tuple(
        (one.point, _certainty(FAULTS[one.fault], history.operations[one.point.operation]))
        for one in history.plan
    )


def _timeouts_between(history: History) -> int:
    """How many repetitions ran into a timeout when another call had been made since the attempt before."""
    return sum(
        later.fault is not None and FAULTS[later.fault].learnt is Learnt.TIMEOUT
        for earlier, later in pairwise(history.of(Called))
        if later.point.attempt > 1 and later.call != earlier.call
    )


def _certainty(fault: Fault, operation: Operation) -> Hashable:
    applied = operation.writes and (says_not_applied(fault), fault.learnt in POOR)
    in_doubt = operation.cls is EffectClass.IRREVERSIBLE and fault.name in SILENT_FAULTS
    return (applied, _refusal(fault), in_doubt)


def cause(history: History) -> Hashable:
    """What the calls were told with which the unwind began: a case is searched for the words of that."""
    failed = failed_before(history, history.unwind_began) if history.undo_calls else ()
    return frozenset((told.learnt, told.status) for call in failed if (told := call.last_told) is not None)


def after_crash(history: History) -> Hashable:
    """What the last new process came upon, with what checks remember of the dead; None if that is not known.

    They remember an irreversible call in which a process died, of which the next one may see no trace.
    """
    if history.crash_state is None:
        return None
    unanswered = any(one.told is None for call in pivot_calls(history) for one in call.arrivals)
    return (history.crash_state, unanswered)


def _refusal(fault: Fault) -> int | None:
    """The status with which a call was refused, if it was by one."""
    status = fault.status
    return status if fault.learnt is Learnt.STATUS and status is not None and status < 500 else None


def learnt(history: History) -> tuple[Hashable, ...]:
    """What the callers of faulted calls have in hand: the answer where it was a success, else nothing.

    They may use it only much later, as the reference of what is to be undone.
    """
    faulted = _faulted(history)
    return tuple(
        _heard(event, history) if event.ok else None
        for event in history.of(Told)
        if (event.call, event.point) in faulted
    )


def signature_since(history: History, restart: int) -> Hashable:
    """What happened from a restart on, whatever numbers the calls before it have used up."""
    since = dropwhile(lambda e: not (isinstance(e, Restarted) and e.restart == restart), history.events)
    return tuple(_unnumbered(event, history) for event in since)


def _unnumbered(event: Event, history: History) -> Hashable:
    """What counts of an event when it does not matter the how-manieth call it belongs to."""
    look: Hashable
    match event:
        case Called():
            look = (event.point.operation, event.phase, _said(event), event.key, event.fault)
        case Told():
            look = (event.point.operation, *_heard(event, history))
        case Applied(effect=effect):
            look = (effect.full, effect.ref, effect.amount, effect.undoes is None, event.late)
        case Ended(ending=ending):
            look = (ending.how, ending.claim)
        case Landed():
            look = event.outcome
        case Meddled():
            look = event.kind
        case Paused() | Woke():
            look = event.restart
        case _:
            look = _unnumbered_write(event)
    return look


def _unnumbered_write(event: Event) -> Hashable:
    """The same of a write into a store, and of an event that a system sends."""
    match event:
        case Noted():
            return (event.point.operation, event.kept)
        case Spoiled():
            return (event.point.operation, event.harm)
        case Sent() | Notified():
            return (event.point.operation, event.type)
        case Heard():
            return (event.point.operation, *_look_of_message(event)[1:])
        case _:
            return _look_of(event)


def _said(called: Called) -> Hashable:
    return None if called.phase is Phase.ESCALATE else mask(called.args, _NOBODY)


def _heard(told: Told, history: History) -> tuple[Hashable, ...]:
    """What an answer says; of a case nothing but that it was opened."""
    if history.operations[told.point.operation].escalates:
        return (told.learnt, told.status)
    return (told.learnt, told.status, _timeless(told.body, history.moments))


def _timeless(value: Any, moments: frozenset[str]) -> Hashable:
    """An answer without its moments: the texts in fields that never count as a difference."""
    if isinstance(value, (dict, Mapping)):
        return frozenset(
            [
                (name, inner if inner.__class__ in _SCALARS else _timeless(inner, moments))
                for name, inner in value.items()
                if name not in moments or not isinstance(inner, str)
            ]
        )
    return (
        tuple(_timeless(one, moments) for one in value) if isinstance(value, list) else mask(value, _NOBODY)
    )


def _look_of(event: Event) -> Hashable:
    """What counts of an event that is neither a call nor its answer; None if nothing does."""
    look: Hashable = None
    match event:
        case Applied(effect=effect):
            look = (effect.call, effect.ref, effect.amount, effect.undoes, event.late, event.again)
        case Landed():
            look = (event.call, event.outcome)
        case Meddled():
            look = (event.call, event.kind)
        case Noted() | Spoiled():
            look = (event.point, event.kept if isinstance(event, Noted) else event.harm)
        case Sent() | Notified() | Heard():
            look = _look_of_message(event)
        case Restarted() | Paused() | Woke():
            look = event[1:]
        case Answered():
            look = (event.step, event.outcome)
        case Broke():
            look = (event.system, event.invariant)
        case Ended(ending=ending):
            look = (ending.how, ending.claim, tuple(link.call for link in ending.errors))
        case _:
            pass
    return look


def _look_of_message(event: Sent | Notified | Heard) -> tuple[Hashable, ...]:
    """What counts of an event that a system sends, of its arrival, and of what the saga made of it."""
    if isinstance(event, Heard):
        return (event.point, event.claim, event.error.partition(":")[0])
    late = event.late if isinstance(event, Notified) else None
    return (event.__class__.__name__, event.point, event.type, late)


def _faulted(history: History) -> set[tuple[int, Point]]:
    return {(e.call, e.point) for e in history.events if isinstance(e, Called) and e.fault is not None}
