"""Measure how early a short budget finds each planted bug: `python -m tests.bench.order [ID ...]`.

Each bug is explored with single faults and pairs, in the order used when time is short. A row has the number
of the first run that violates the expected check, and whether it was in the first fifth of all runs. A
campaign ends as soon as that is certain.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from sagaproof._api.registry import Planted, planted
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._checks.campaign_check import Check
from sagaproof._checks.protocol import NOT_REACHED, Facts, RunCheck, State, Verdict, verdict_of
from sagaproof._model.history import History
from sagaproof._search.explorer import explore
from sagaproof._selfcheck.trials import settings_of

_PART: Final = 5
_NO_END_S: Final = 1e6


@dataclass(slots=True)
class Found:
    """The number of runs, and the first that violated an expected check (0 if none did)."""

    runs: int = 0
    at: int = 0

    @property
    def is_soon(self) -> bool:
        """Whether it was found in the first fifth."""
        return 0 < self.at * _PART <= self.runs


class _Counter:
    """Counts the runs, and ends the campaign once it is known how soon the bug was found."""

    slug = "runs"

    def __init__(self, found: Found) -> None:
        self._found = found

    def applies(self, _facts: Facts) -> bool:
        return False

    def judge(self, _history: History) -> Verdict:
        self._found.runs += 1
        if self._found.is_soon:
            raise KeyboardInterrupt
        return NOT_REACHED


class _First:
    """Wraps a check and records the first run that violates it."""

    def __init__(self, check: RunCheck, found: Found) -> None:
        self.slug = check.slug
        self._check, self._found = check, found

    def applies(self, facts: Facts) -> bool:
        return self._check.applies(facts)

    def judge(self, history: History) -> Verdict:
        verdict = verdict_of(self._check.judge(history))
        if verdict.state is State.VIOLATED and not self._found.at:
            self._found.at = self._found.runs
        return verdict


def found(bug: Planted) -> Found:
    """Measure one bug. One that is reported as a harness error counts as found at once."""
    assert bug.scenario is not None
    result = Found()
    subject = subject_of_scenario(bug.scenario)
    checks: list[Check] = [
        _First(check, result) if isinstance(check, RunCheck) and check.slug in bug.expect else check
        for check in subject.checks
    ]
    settings = replace(settings_of(bug), faults=2, seconds_max=_NO_END_S, audit=0.0)
    campaign = explore(replace(subject, checks=(_Counter(result), *checks)), settings)
    if any(error.partition(":")[0] in bug.expect for error in campaign.errors):
        return Found(runs=_PART, at=1)
    return result


def main(names: Sequence[str]) -> None:
    """Print a line for each bug, then the sum."""
    results = []
    for bug in planted(names):
        if bug.is_control or bug.deferred:
            continue
        result = found(bug)
        results.append(result)
        where = "in the first fifth" if result.is_soon else f"of {result.runs} runs"
        print(f"{bug.id:16} {result.at or 'not found':>9} {where}", flush=True)
    soon = sum(result.is_soon for result in results)
    print(f"{soon} of {len(results)} ({soon / len(results):.0%}) in the first fifth of the runs")


if __name__ == "__main__":
    main(sys.argv[1:])
