"""Histories of `world.together`: the plans of its serial orders, and the history of each single saga."""

from collections import Counter
from collections.abc import Iterator
from itertools import permutations
from typing import Final

from sagaproof._model.claim import Claim
from sagaproof._model.event import (
    Applied,
    Blocked,
    Called,
    Choice,
    Ended,
    Finished,
    InvariantFailed,
    Rested,
    StateChanged,
    Switched,
    Together,
    Wrote,
)
from sagaproof._model.fault_table import SWITCH
from sagaproof._model.history import History
from sagaproof._model.parts import OF_A_CALL, Part, part_of
from sagaproof._model.plan import Injection, Plan
from sagaproof._model.point import Point

DEADLOCK: Final = "is in a deadlock"
"""The start of the reason for which such a run was stopped."""


def step_point(saga: int, step: int, attempt: int) -> Point:
    """Return the point before a step of a saga."""
    return Point(f"saga-{saga}.step", step, attempt)


def serial_plans(sagas: int) -> Iterator[Plan]:
    """Yield a plan for each order of the sagas, the empty one first."""
    for order in permutations(range(1, sagas + 1)):
        passed = Counter(later for at, saga in enumerate(order) for later in order[at + 1 :] if later < saga)
        points = (step_point(saga, 1, n) for saga, times in passed.items() for n in range(1, times + 1))
        yield Plan.of(*(Injection(point, SWITCH) for point in points))


def owners(history: History) -> list[int]:
    """Return the number of the saga that each event belongs to, or 0."""
    found, running = [], 0
    of_call: dict[int, int] = {}
    for event in history.events:
        if isinstance(event, Switched):
            running = event.saga
        if isinstance(event, Called):
            found.append(of_call.setdefault(event.call, running))
        elif isinstance(event, (*OF_A_CALL, Applied)):
            found.append(of_call[event.effect.call if isinstance(event, Applied) else event.call])
        elif isinstance(event, StateChanged):
            found.append(0 if event.call is None else of_call[event.call])
        elif isinstance(event, Finished | Blocked):
            found.append(event.saga)
        else:
            found.append(0 if isinstance(event, InvariantFailed | Ended | Rested | Wrote) else running)
    return found


def is_preempted(history: History) -> bool:
    """Return whether a saga was interrupted although it could have gone on."""
    return any(one.preempts and one.fault for one in history.of(Choice))


def completed_sagas(history: History) -> frozenset[int]:
    """Return the numbers of the sagas that reported success."""
    return frozenset(one.saga for one in history.of(Finished) if one.ending.claim is Claim.COMPLETED)


def sagas_of(history: History) -> list[Part]:
    """Split a history by saga. In each part, the effects of the others are changes by another writer.

    A saga that met no fault is compared with itself, and any other with the serial run that demands least,
    because another saga may have done its work.
    """
    sagas = _split(history)
    for number, saga in enumerate(sagas):
        own = saga.history
        own.serial = tuple(_split(one)[number].history for one in history.serial) if own.plan else ()
        own.twin = min(
            own.serial, key=lambda one: (one.claim is not Claim.COMPLETED, len(one.standing)), default=own
        )
        own.twin.twin = own.twin
    return sagas


def _split(history: History) -> list[Part]:
    owned = owners(history)
    return [_part(history, owned, number) for number in range(1, next(history.of(Together)).sagas + 1)]


def _part(history: History, owned: list[int], number: int) -> Part:
    is_own = [
        owner == number and not isinstance(event, Choice | Switched | Together)
        for event, owner in zip(history.events, owned, strict=True)
    ]
    logs = [
        one
        for one in history.logs
        if 0 < one.position <= len(owned) and owned[one.position - 1] in {0, number}
    ]
    part = part_of(history, is_own, logs)
    part.history.saga, part.history.said_anyway = number, {}
    return part
