"""Running lists of plans as far as the budget goes, and counting what each of them showed."""

from __future__ import annotations

import time
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import closing
from itertools import islice
from typing import Final, NamedTuple

from sagaproof._model.history import History
from sagaproof._model.script import Script
from sagaproof._run.runner import Runner
from sagaproof._search.book import Book
from sagaproof._search.campaign import Campaign, Level
from sagaproof._search.carried import Evidence
from sagaproof._search.hands import Hands
from sagaproof._search.order import Order
from sagaproof._search.portion import Returned
from sagaproof._search.record import Record
from sagaproof._search.reduce import is_inert
from sagaproof._search.shown import Errand, Shown
from sagaproof._search.size import Size
from sagaproof._search.task import Lot, Task, in_turns
from sagaproof._search.watch import Watch

__all__ = ["Progress", "Sweep"]

_TURN: Final = 200
"""How many plans a script has run before another one gets its turn, where the budget is short."""


class Progress(NamedTuple):
    """How far a campaign is: runs made, runs known to be left at this size, findings so far."""

    k: int
    runs: int
    left: int
    findings: int


class Sweep:
    """All that a campaign runs goes through here: it keeps to the budget and gives each plan its number.

    It ends with the first finding of a check named in `enough`. `baselines` are the fault-free runs by name
    of script.
    """

    def __init__(  # noqa: PLR0917  # what runs, what looks on, and when to stop
        self,
        campaign: Campaign,
        watch: Watch,
        runner: Runner,
        hands: Hands,
        baselines: Mapping[str, History],
        on_progress: Callable[[Progress], None] | None,
        enough: frozenset[str],
    ) -> None:
        self._campaign = campaign
        self._settings = campaign.settings
        self._watch = watch
        self._judge = watch.judge
        self._runner = runner
        self._hands = hands
        self._baselines = baselines
        self._on_progress = on_progress
        self._enough = enough
        self._has_enough = False
        self._is_short = False
        self._turn: int | None = None
        self._deadline = float("inf")
        self._number = 0
        self._runs = 0
        self._orders: dict[str, Order] = {}

    def begin(self, now: float) -> None:
        """Count the seconds of the budget from `now`, a time of `time.perf_counter`."""
        if self._settings.seconds_max is not None:
            self._deadline = now + self._settings.seconds_max

    def is_spent(self) -> bool:
        """Whether nothing more is to be run."""
        return (
            self._has_enough or self._runs >= self._settings.runs_max or time.perf_counter() > self._deadline
        )

    def limit(self, scripts: int, plans: int) -> None:
        """Begin a size of which so many plans are known: the budget is short if there may be more."""
        left = self._settings.runs_max - self._runs
        self._is_short = self._settings.seconds_max is not None or plans > left
        self._turn = _TURN if self._is_short and scripts > 1 else None

    def run(
        self, script: Script, lots: list[Lot], size: Size, evidence: Evidence | None = None
    ) -> Generator[None, None, None]:
        """Run plans as far as the budget goes; what they look like is kept as `evidence`.

        If it may not reach for all, what is likely to find something comes first, and other scripts get their
        turn each time that this yields.
        """
        if self._is_short and not self.is_spent():
            lots = self._in_order(script, lots)
        if self._turn is None:
            self.run_turn(script, lots, size, evidence)
            return
        for turn in in_turns(lots, self._turn):
            if self.is_spent():
                return
            self.run_turn(script, turn, size, evidence)
            yield

    def run_turn(self, script: Script, lots: list[Lot], size: Size, evidence: Evidence | None = None) -> None:
        """Run plans in the order given, as far as the budget goes."""
        placed = [(self._count_off(len(lot.parent.extensions)), lot) for lot in lots]
        if evidence is None and size.last:
            placed = [(place, lot) for place, lot in placed if size.owns(lot.parent.plan)]
        count = min(sum(len(lot.numbers) for _, lot in placed), self._settings.runs_max - self._runs)
        if count <= 0:
            return
        errands = (Errand(task.plan, task.injection, evidence is not None) for _, task in _tasks(placed))
        with closing(self._hands.run(script, islice(errands, count), count)) as coming:
            for shown, (place, task) in zip(self._shown(script, coming), _tasks(placed), strict=False):
                self._take_one(script, shown, task, size, place)
                if evidence is not None and shown.look is not None:
                    evidence.add(task, shown.look, shown.record)

    def _count_off(self, plans: int) -> int:
        """Give plans their places in the campaign, also those that other shards run; returns the first."""
        self._number += plans
        return self._number - plans + 1

    def _shown(self, script: Script, coming: Iterator[Returned]) -> Iterator[Shown]:
        """What comes of the runs, for as long as there is time."""
        while not self.is_spent() and (returned := next(coming, None)) is not None:
            yield from returned.shown
            if returned.portion is not None:
                self._watch.join(returned.portion, self._baselines[script.name])
                self._runner.hear(returned.portion.said)
            if returned.error is not None:
                raise returned.error

    def _take_one(self, script: Script, shown: Shown, task: Task, size: Size, place: int) -> None:
        self._tell_progress(size.level.k, size.left_to_do)
        shown.record.inert = self._settings.reduce and is_inert(shown.record, task.parent)
        size.enter(task, shown.record)  # first: a finding needs its run in the book, whenever Ctrl-C comes
        self._count(shown, script, size.book, size.level if size.owns(task.parent.plan) else None, place)

    def take(self, shown: Shown, script: Script, book: Book, level: Level, *, counts: bool = True) -> Record:
        """Count a run that extends no other, unless another shard does, and keep its record."""
        book.add(shown.record)
        self._count(shown, script, book, level if counts else None, self._count_off(1))
        return shown.record

    def _count(self, shown: Shown, script: Script, book: Book, level: Level | None, place: int) -> None:
        """Count a run in its level; without one it is another shard's."""
        self._has_enough = self._has_enough or not self._enough.isdisjoint(shown.violated)
        self._runs += 1
        if level is None:
            return
        if level.k >= self._settings.faults:
            self._campaign.levels[-1].skipped += shown.extensions
        self._judge.count(shown, script, book, number=place)
        level.run += 1

    def _in_order(self, script: Script, lots: list[Lot]) -> list[Lot]:
        """What is likely to find something first."""
        if script.name not in self._orders:
            self._orders[script.name] = Order(self._baselines[script.name])
        return self._orders[script.name].of(lots, self._watch.facts.facts().undos)

    def _tell_progress(self, k: int, left: int) -> None:
        if self._on_progress is not None and self._runs % 50 == 0:
            self._on_progress(Progress(k, self._runs, left, len(self._judge.findings())))


def _tasks(placed: Iterable[tuple[int, Lot]]) -> Iterator[tuple[int, Task]]:
    """Each task with its place in the campaign, from that of the first extension of each parent."""
    for first, (parent, numbers) in placed:
        for number in numbers:
            yield first + number, Task(parent, number)
