"""Trying one planted bug by all means: explored, by single errors, and by plans drawn at random."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import median
from typing import Final, NamedTuple

from sagaproof._api.registry import Planted
from sagaproof._checks.protocol import RunCheck
from sagaproof._model.fault import Applied, Fault, Learnt
from sagaproof._model.faults import FAULTS
from sagaproof._search.settings import Exclusion
from sagaproof._search.subject import Subject
from sagaproof._selfcheck.trials import Trial, TrialStatus, run_trial
from sagaproof.errors import InternalError

__all__ = [
    "Comparison",
    "FirstRun",
    "Row",
    "Spread",
    "by_single_errors",
    "compare",
    "is_error",
    "shows_in_a_run",
]


FirstRun = int | None
"""Which run, from 1, was the first with a finding that was meant; None if none was."""


class Spread(NamedTuple):
    """How many bugs were killed, over the seeds."""

    least: int
    median: float
    most: int


@dataclass(frozen=True, slots=True)
class Row:
    """One planted bug or control; `machine` has for each number of examples the first finding by seed.

    Of a control any finding counts, and is a false alarm.
    """

    planted: Planted
    explored: FirstRun
    errors: FirstRun
    machine: Mapping[int, tuple[FirstRun, ...]]

    @property
    def is_silent(self) -> bool:
        """Whether nothing was found by any means."""
        seen = [
            self.explored,
            self.errors,
            *(first for by_seed in self.machine.values() for first in by_seed),
        ]
        return all(first is None for first in seen)


@dataclass(frozen=True, slots=True)
class Comparison:
    """All that was compared. `left_out` are bugs that show in no single run, whatever its faults."""

    rows: Sequence[Row]
    examples: tuple[int, ...]
    seeds: tuple[int, ...]
    left_out: tuple[str, ...] = ()

    @property
    def bugs(self) -> list[Row]:
        """The rows of planted bugs."""
        return [row for row in self.rows if not row.planted.is_control]

    @property
    def controls(self) -> list[Row]:
        """The rows of right sagas."""
        return [row for row in self.rows if row.planted.is_control]

    @property
    def false_alarms(self) -> list[str]:
        """The controls on which anything was found."""
        return [row.planted.id for row in self.controls if not row.is_silent]

    @property
    def explored(self) -> int:
        """How many bugs all plans with up to two faults kill."""
        return _count_killed(row.explored for row in self.bugs)

    @property
    def errors(self) -> int:
        """How many bugs single errors kill."""
        return _count_killed(row.errors for row in self.bugs)

    def by_seed(self, examples: int) -> list[int]:
        """How many bugs so many examples kill, for each seed."""
        return [_count_killed(row.machine[examples][i] for row in self.bugs) for i in range(len(self.seeds))]

    def spread(self, examples: int) -> Spread:
        """The same in short."""
        counts = self.by_seed(examples)
        return Spread(min(counts), median(counts), max(counts))


def _count_killed(firsts: Iterable[FirstRun]) -> int:
    """How many of these found something."""
    return sum(first is not None for first in firsts)


_ERRORS: Final = frozenset({Learnt.STATUS, Learnt.REFUSED, Learnt.TIMEOUT})


def is_error(fault: Fault) -> bool:
    """Whether a fault only ever keeps a call from being made, and says so or says nothing."""
    return fault.applied is Applied.NO and fault.learnt in _ERRORS


def by_single_errors(planted: Planted, subject: Subject) -> Trial:
    """Try a planted bug or a control with every such fault at every call, one in a run."""
    assert planted.scenario is not None
    known = planted.scenario.settings
    others = tuple(Exclusion("*", f.name, "not an error") for f in FAULTS.values() if not is_error(f))
    settings = replace(known, exclude=(*known.exclude, *others))
    scenario = replace(planted.scenario, settings=settings)
    return run_trial(replace(planted, scenario=scenario, faults=min(1, planted.faults)), subject)


_DETECTED = {TrialStatus.KILLED, TrialStatus.FALSE_ALARM}


def shows_in_a_run(planted: Planted, subject: Subject) -> bool:
    """Whether a check that judges single runs is meant to see it, so that drawn runs can show it at all."""
    of_runs = {check.slug for check in subject.checks if isinstance(check, RunCheck)}
    return planted.is_control or not of_runs.isdisjoint(planted.expect)


def compare(trial: Trial, subject: Subject, examples: Sequence[int], seeds: Sequence[int]) -> Row:
    """What the other means find of what was tried. Raises `InternalError` if a check broke."""
    from sagaproof._selfcheck.random_search import random_search  # noqa: PLC0415  # Hypothesis loads slowly

    errors = by_single_errors(trial.planted, subject)
    drawn = random_search(trial.planted, subject, examples, seeds)
    return Row(trial.planted, _first_run(trial), _first_run(errors), drawn)


def _first_run(trial: Trial) -> FirstRun:
    if trial.fate is TrialStatus.BROKEN:
        raise InternalError(f"{trial.planted.id} could not be tried by single errors: {trial.problem}")
    return trial.runs if trial.fate in _DETECTED else None
