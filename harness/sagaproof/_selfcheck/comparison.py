"""Compare exhaustive exploration with two simpler strategies: single errors and random faults.

Single errors are what most chaos tools offer: one call per run is not executed, and its caller sees an error
status, a refused connection or a timeout.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from statistics import median
from typing import Final, NamedTuple

from sagaproof._api.registry import Planted
from sagaproof._checks.protocol import RunCheck
from sagaproof._model.fault import Application, Fault, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._search.settings import Exclusion
from sagaproof._search.subject import Subject
from sagaproof._selfcheck.trials import BugTrial, TrialStatus, run_trial
from sagaproof.errors import InternalError
lazy from sagaproof._selfcheck.random_search import random_search

FirstRun = int | None
"""The 1-based number of the first run with an expected finding, or None."""

_ERRORS: Final = frozenset({Observed.STATUS, Observed.REFUSED, Observed.TIMEOUT})
_DETECTED = {TrialStatus.KILLED, TrialStatus.FALSE_ALARM}


class Spread(NamedTuple):
    """The number of bugs killed, across seeds."""

    least: int
    median: float
    most: int


@dataclass(frozen=True, slots=True)
class Row:
    """The results for one bug or control. On a control, any finding is a false alarm.

    `machine` holds the results of the random search by number of examples, then by seed.
    """

    planted: Planted
    explored: FirstRun
    errors: FirstRun
    machine: Mapping[int, tuple[FirstRun, ...]]

    @property
    def is_silent(self) -> bool:
        """Whether no strategy found anything."""
        seen = chain((self.explored, self.errors), *self.machine.values())
        return all(first is None for first in seen)


@dataclass(frozen=True, slots=True)
class Comparison:
    """The results for all bugs. `left_out` lists those that no single run can show."""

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
        """The rows of correct sagas."""
        return [row for row in self.rows if row.planted.is_control]

    @property
    def false_alarms(self) -> list[str]:
        """The ids of the controls with a finding."""
        return [row.planted.id for row in self.controls if not row.is_silent]

    @property
    def explored(self) -> int:
        """The number of bugs killed by all plans with up to two faults."""
        return _count_killed(row.explored for row in self.bugs)

    @property
    def errors(self) -> int:
        """The number of bugs killed by single errors."""
        return _count_killed(row.errors for row in self.bugs)

    def by_seed(self, examples: int) -> list[int]:
        """Return the number of bugs that the random search kills with each seed."""
        return [_count_killed(row.machine[examples][i] for row in self.bugs) for i in range(len(self.seeds))]

    def spread(self, examples: int) -> Spread:
        """Summarize `by_seed`."""
        counts = self.by_seed(examples)
        return Spread(min(counts), median(counts), max(counts))


def _count_killed(firsts: Iterable[FirstRun]) -> int:
    return sum(first is not None for first in firsts)


def is_error(fault: Fault) -> bool:
    """Return whether a fault only prevents a call, with an error response or none."""
    return fault.applied is Application.NO and fault.learnt in _ERRORS


def by_single_errors(planted: Planted, subject: Subject) -> BugTrial:
    """Run a trial with every such fault at every call, one per run.

    Such a tool neither interleaves sagas nor redelivers requests, so a plan with a choice does not count.
    """
    assert planted.scenario is not None
    known = planted.scenario.settings
    others = tuple(Exclusion("*", f.name, "not an error") for f in FAULTS.values() if not is_error(f))
    settings = replace(known, exclude=(*known.exclude, *others))
    scenario = replace(planted.scenario, settings=settings)
    trial = run_trial(replace(planted, scenario=scenario, faults=min(1, planted.faults)), subject)
    if trial.fate is TrialStatus.KILLED and trial.plan is not None and trial.plan.has_choices:
        return replace(trial, fate=TrialStatus.SURVIVED, plan=None)
    return trial


def shows_in_a_run(planted: Planted, subject: Subject) -> bool:
    """Return whether a single-run check is expected to detect the bug, so that a random search can."""
    of_runs = {check.slug for check in subject.checks if isinstance(check, RunCheck)}
    return planted.is_control or not of_runs.isdisjoint(planted.expect)


def compare(trial: BugTrial, subject: Subject, examples: Sequence[int], seeds: Sequence[int]) -> Row:
    """Run the simpler strategies on the bug of a trial. Raises `InternalError` if a check crashes."""
    errors = by_single_errors(trial.planted, subject)
    drawn = random_search(trial.planted, subject, examples, seeds)
    return Row(trial.planted, _first_run(trial), _first_run(errors), drawn)


def _first_run(trial: BugTrial) -> FirstRun:
    if trial.fate is TrialStatus.BROKEN:
        raise InternalError(f"{trial.planted.id} could not be run with single errors: {trial.problem}")
    return trial.runs if trial.fate in _DETECTED else None
