"""Search for a planted bug with faults that Hypothesis draws at random, as a plain stateful test would."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import groupby
from typing import Any, Final, NamedTuple

from hypothesis import HealthCheck, Phase, Verbosity, given, seed, settings
from hypothesis import strategies as st

from sagaproof._api.registry import Planted
from sagaproof._model.history import History
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.script import Script
from sagaproof._run.runner import Runner
from sagaproof._search.candidates import Candidates
from sagaproof._search.judge import Judge
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject, runner_of
from sagaproof.errors import InternalError

FAULTS_MAX: Final = 2
"""The limit per run.

Unlimited faults would fail a correct saga too, since its compensations never succeed.
"""

Coin = Callable[[], bool]
_HEADS: Final = 3
"""This many heads in a row inject a fault: one call in eight."""

_COIN: Final = st.booleans()


class Outcome(NamedTuple):
    """The checks that a run violated, and the applicable faults at each point after its last fault."""

    violated: frozenset[str]
    later: Sequence[Sequence[Injection]]


class OutcomeCache:
    """Runs and checks plans on demand, as the explorer does. Only fault-free histories are kept."""

    def __init__(self, subject: Subject, settings: Settings, runner: Runner) -> None:
        self.scripts: Sequence[Script] = tuple(subject.all_scripts())
        self._judge = Judge(subject.checks, settings)
        self._candidates = Candidates(
            settings, restarts=subject.driver.restarts, cancels=subject.driver.asynchronous
        )
        self._run: Callable[[Script, Plan, History | None], History] = runner.run
        self._fault_free: dict[str, History] = {}
        self._known: dict[tuple[str, Plan], Outcome] = {}

    def of(self, script: Script, plan: Plan) -> Outcome:
        """Return the outcome of a plan. Raises `InternalError` if a check crashes."""
        known = self._known.get((script.name, plan))
        if known is None:
            known = self._known[script.name, plan] = self._outcome(self._history(script, plan))
        return known

    def _history(self, script: Script, plan: Plan) -> History:
        fault_free = self._fault_free.get(script.name)
        if fault_free is None:
            fault_free = self._fault_free[script.name] = self._run(script, EMPTY, None)
            fault_free.twin = fault_free
        return self._run(script, plan, fault_free) if plan else fault_free

    def _outcome(self, history: History) -> Outcome:
        violated = frozenset(self._judge.judge(history).violations)
        if self._judge.errors:
            raise InternalError(self._judge.errors[0].text)
        room = len(history.plan) < FAULTS_MAX
        later = self._candidates.of(history) if room else ()
        by_point = groupby(later, key=lambda injection: injection.point)
        return Outcome(violated, tuple(tuple(fitting) for _, fitting in by_point))


def draw_run(outcomes: OutcomeCache, coin: Coin) -> Outcome:
    """Draw a script and then faults call by call, without knowledge of later calls.

    After each fault the run is repeated with the plan so far, which reproduces it up to that fault.
    """
    script = _one_of(outcomes.scripts, coin)
    plan = EMPTY
    while True:
        outcome = outcomes.of(script, plan)
        struck = _draw_fault(outcome, coin)
        if struck is None:
            return outcome
        plan = plan.plus(struck)


def _draw_fault(outcome: Outcome, coin: Coin) -> Injection | None:
    for fitting in outcome.later:
        if all(coin() for _ in range(_HEADS)):
            return _one_of(fitting, coin)
    return None


def _one_of[One](these: Sequence[One], coin: Coin) -> One:
    """Choose almost uniformly, using two more coin flips than are needed to index the items."""
    if len(these) == 1:
        return these[0]
    throws = len(these).bit_length() + 2
    number = sum(1 << place for place in range(throws) if coin())
    return these[number % len(these)]


class _Found(Exception):
    """Stops the Hypothesis test at the expected finding."""


def _first_finding(outcomes: OutcomeCache, planted: Planted, *, examples: int, seeded: int) -> int | None:
    """Return the 1-based number of the first example with an expected finding, or None.

    A seed is reproducible for one version of Hypothesis. Only booleans are drawn, because Hypothesis mixes
    constants from the loaded modules into integers.
    """
    tried = 0
    found: int | None = None

    @seed(seeded)
    @settings(
        max_examples=examples,
        phases=[Phase.generate],
        database=None,
        deadline=None,
        derandomize=False,
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
        verbosity=Verbosity.quiet,
    )
    @given(st.data())
    def test(data: Any) -> None:
        nonlocal tried, found
        outcome = draw_run(outcomes, lambda: data.draw(_COIN))
        tried += 1  # counted after drawing, because Hypothesis can abandon an example midway
        if outcome.violated if planted.is_control else outcome.violated.intersection(planted.expect):
            found = found or tried
            raise _Found

    with suppress(_Found):
        test()
    return found


def random_search(
    planted: Planted, subject: Subject, examples: Sequence[int], seeds: Sequence[int]
) -> dict[int, tuple[int | None, ...]]:
    """Return the first example with an expected finding, for each number of examples and each seed."""
    assert planted.scenario is not None
    options = planted.scenario.settings
    if planted.families:
        options = replace(options, families=planted.families)
    with runner_of(subject, options) as runner:
        outcomes = OutcomeCache(subject, options, runner)
        return {
            most: tuple(_first_finding(outcomes, planted, examples=most, seeded=seeded) for seeded in seeds)
            for most in examples
        }
