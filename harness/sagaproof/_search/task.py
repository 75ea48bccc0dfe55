"""What is to be run: extensions of records, by their numbers. A plan is only made when its turn has come."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from sagaproof._model.plan import Injection, Plan
from sagaproof._search.record import Record

__all__ = ["Lot", "Task", "in_turns"]


class Task(NamedTuple):
    """A plan to run: a record, and which of its extensions is added to its plan."""

    parent: Record
    number: int

    @property
    def injection(self) -> Injection:
        """The fault that is added."""
        return self.parent.extensions[self.number]

    @property
    def plan(self) -> Plan:
        """The plan of this run."""
        return self.parent.plan.plus(self.injection)


class Lot(NamedTuple):
    """Tasks of one parent."""

    parent: Record
    numbers: Sequence[int]


def in_turns(lots: Iterable[Lot], tasks: int) -> Iterator[list[Lot]]:
    """The same tasks in the same order, so many at a time; the last turn may have fewer."""
    turn: list[Lot] = []
    room = tasks
    for lot in lots:
        numbers = lot.numbers
        while len(numbers) >= room:
            yield [*turn, Lot(lot.parent, numbers[:room])]
            turn, numbers, room = [], numbers[room:], tasks
        if numbers:
            turn.append(Lot(lot.parent, numbers))
            room -= len(numbers)
    if turn:
        yield turn
