"""A machine over a scenario, played with a seed: what it found, with which example, and what it reached."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from unittest.mock import patch

from hypothesis import HealthCheck, Phase, seed, settings

from sagaproof import AgentMachine
from sagaproof._api.machine_results import RESULTS, MachineResult
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._machine import outcome, runner
from sagaproof._machine.run_script import Found
from sagaproof._machine.shrinking import shrunk
from sagaproof._search.scenario import Scenario
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject

__all__ = ["STEPS", "Play", "play"]

STEPS = 12


def size_of(trial) -> tuple[int, int]:
    """Count every call, including parallel ones, fallbacks and those after a restart."""
    return len(list(trial.script.every_call())), len(trial.plan)


@dataclass(frozen=True)
class Play:
    """What came of it. `first` is the number of examples up to the first finding; None if there was none."""

    result: MachineResult
    first: int | None
    size_before_final_pass: tuple[int, int] | None = None

    @property
    def size(self) -> tuple[int, int]:
        """How many calls and faults the smallest case has."""
        (trial,) = self.result.session.found.values()
        return size_of(trial)


def play(
    scenario: Scenario,
    *,
    examples: int,
    seeded: int,
    checks: Sequence[str] = (),
) -> Play:
    """Play until the first finding, of these checks alone if any are named."""

    class Meant(AgentMachine.of(scenario)):  # type: ignore[misc]  # a class that is made here
        @classmethod
        def _subject(cls) -> tuple[Subject, Settings, WorldHandle]:
            subject, how, world = super()._subject()
            wanted = [check for check in subject.checks if not checks or check.slug in checks]
            return replace(subject, checks=wanted), how, world

    how = settings(
        max_examples=examples,
        stateful_step_count=STEPS,
        derandomize=False,  # the profile for CI would take one seed for all
        database=None,
        deadline=None,
        suppress_health_check=list(HealthCheck),
        phases=[Phase.generate, Phase.shrink],
        report_multiple_bugs=False,
    )
    seed(seeded)(Meant)
    try:
        with patch("sagaproof._machine.session.shrunk", side_effect=shrunk) as final_pass:
            Meant.run(how)
    except Found as error:
        result, trial = RESULTS.pop(), final_pass.call_args.args[1]
        return Play(result, result.session.level.first[error.kind], size_of(trial))
    return Play(RESULTS.pop(), None)


def only_examples(monkeypatch):
    """Leave the search to Hypothesis, without any systematic run."""
    begin = runner._Search.__init__

    def without_systematic_runs(search, *arguments):
        begin(search, *arguments)
        search._is_systematic = search._has_sequences = False

    monkeypatch.setattr(runner._Search, "__init__", without_systematic_runs)
    monkeypatch.setattr(outcome, "unjudged_rules", lambda _session: {})  # that would depend on the seed
