"""All figures of a campaign counted anew, from the events of its runs and by code of its own.

It shares nothing with the counting of the harness: a check that sees each run writes down what it needs.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from typing import NamedTuple

from sagaproof import History, Verdict
from sagaproof._checks.campaign_check import Check
from sagaproof._checks.protocol import HELD, Facts, RunCheck
from sagaproof._model.event import Called, Sent, StoreWrite
from sagaproof._model.fault_table import simplicity
from sagaproof._model.operation import EffectClass
from sagaproof._model.plan import ALL

__all__ = ["Cell", "Found", "Recount", "Run"]


class Cell(NamedTuple):
    """What is faulted: a row of the grid, and its column."""

    operation: str
    phase: str
    attempt: str
    position: str
    fault: str


class Found(NamedTuple):
    """What tells findings apart."""

    check: str
    where: tuple[str, ...]
    claim: str | None


class Run(NamedTuple):
    """A run as it is counted. `faults` has each fault of the plan with its place, simplest of all first."""

    script: str
    plan: str
    cost: tuple[object, ...]
    cells: tuple[Cell, ...]
    claim: str | None
    verdicts: dict[str, str]

    @property
    def violated(self) -> set[str]:
        """The checks that it violates."""
        return {slug for slug, state in self.verdicts.items() if state == "violated"}

    @property
    def smaller(self) -> set[tuple[str, str]]:
        """The names of the runs with some of its faults."""
        faults = self.plan.split(",") if self.plan else []
        parts = (some for size in range(len(faults)) for some in combinations(faults, size))
        return {(self.script, ",".join(some)) for some in parts}


@dataclass
class Recount:
    """A check that holds always, and writes down what the `checks` say of each run."""

    checks: Sequence[Check]
    slug: str = "recount"
    runs: dict[tuple[str, str], Run] = field(default_factory=dict)

    def applies(self, facts: Facts) -> bool:
        """Whatever is declared."""
        return bool(facts)

    def judge(self, history: History) -> Verdict:
        """Write a run down; one that was made twice counts once."""
        verdicts = {
            one.slug: one.judge(history).state.value for one in self.checks if isinstance(one, RunCheck)
        }
        run = Run(
            history.script.name,
            str(history.plan),
            _cost(history),
            tuple(_cells(history)),
            None if history.claim is None else history.claim.value,
            verdicts,
        )
        self.runs[run.script, run.plan] = run
        return HELD

    def by_size(self) -> Counter[int]:
        """How many plans of each size were run."""
        return Counter(len(run.cells) for run in self.runs.values())

    def cells(self) -> dict[Cell, tuple[int, int]]:
        """For each cell how many runs had it, and how many of those violated a check."""
        runs = Counter(cell for run in self.runs.values() for cell in run.cells)
        bad = Counter(cell for run in self.runs.values() if run.violated for cell in run.cells)
        return {cell: (count, bad[cell]) for cell, count in runs.items()}

    def verdicts(self) -> dict[str, Counter[str]]:
        """For each check how often it said what."""
        found: dict[str, Counter[str]] = {}
        for run in self.runs.values():
            for slug, state in run.verdicts.items():
                found.setdefault(slug, Counter())[state] += 1
        return found

    def findings(self) -> dict[Found, list[Run]]:
        """The runs that show each finding and have no fault too many, the smallest plan first."""
        found: dict[Found, list[Run]] = {}
        for run in self.runs.values():
            for slug in run.violated:
                if not any(slug in self.runs[name].violated for name in run.smaller if name in self.runs):
                    where = tuple("/".join(cell[:4]) for cell in run.cells)
                    found.setdefault(Found(slug, where, run.claim), []).append(run)
        return {name: sorted(runs, key=lambda run: run.cost) for name, runs in found.items()}


def _cells(history: History) -> Iterable[Cell]:
    """The cell of each fault of the plan, in its order, as its first arrival was met."""
    met: dict[str, Cell] = {}
    pivoted = False
    for event in history.events:
        if not isinstance(event, Called | StoreWrite | Sent):
            continue
        final = history.operations[event.point.operation].cls is EffectClass.IRREVERSIBLE
        if event.fault is not None:
            position = "pivot" if final else "after-pivot" if pivoted else "before-pivot"
            attempt = "retry" if event.point.attempt > 1 else "first"
            cell = Cell(event.point.operation, event.phase.value, attempt, position, event.fault)
            met.setdefault(str(event.point), cell)
        pivoted = pivoted or final
    return [met[text.partition("=")[0]] for text in str(history.plan).split(",") if text]


def _cost(history: History) -> tuple[object, ...]:
    """What makes a plan the smaller one: fewer faults, then earlier, simpler and shorter ones."""
    plan = history.plan
    costs = [(one.point.attempt, simplicity(one.fault), one.times == ALL, one.times) for one in plan]
    return (len(plan), costs, tuple(plan))
