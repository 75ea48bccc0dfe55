"""Whatever `@explore` finds with one fault on a fitting script, a machine finds whatever its seed."""

import random
from contextlib import suppress

import pytest
from hypothesis import seed, settings
from tests.harness.machine.mutants import MUTATIONS, agent_of, fitting_scripts, machine_of, set_up
from tests.seeds import seed_or

from sagaproof import explore
from sagaproof._api.failure import CampaignFailed
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine import session
from sagaproof._machine.run_script import Found
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome

IN_QUICK_SOAK = 20


def explored(mutation, level):
    """Return the problems that one fault shows."""

    @explore(agent=agent_of(mutation), scripts=fitting_scripts(), level=level, faults=1)
    def test(world):
        set_up(world)

    try:
        test()
    except CampaignFailed as failure:
        return {problem.id for problem in build_scenario(Outcome(failure.campaign)).problems}
    return set()


def searched(mutation, seeded):
    """Return the report of a machine to which Hypothesis contributes as little as possible."""
    how = settings(max_examples=1, stateful_step_count=1, database=None, derandomize=False)
    with suppress(Found, ExceptionGroup):
        seed(seeded)(machine_of(mutation)).run(how)
    return build_scenario(Outcome(RESULTS.pop().campaign("mutant")))


def require_same_problems(mutation, seeded):
    """The machine reports the lowest level that fails, so that is the one to compare."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(session, "_RUNS_OF_A_FAILURE", 10**6)  # so that it completes the level that fails
        report = searched(mutation, seeded)
    assert not report.errors + report.incomplete
    assert explored(mutation, report.level) <= {problem.id for problem in report.problems}
    if report.level == "standard":
        assert explored(mutation, "basic") == set()
    return report


def sample(count):
    return random.Random(seed_or(0)).sample(MUTATIONS, count)


@pytest.mark.soak
def test_the_agent_itself_is_correct():
    assert require_same_problems(None, 1).status == "clean"


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("name", "level", "problem"),
    [
        ("undo of bonus, 429, takes it for success", "standard", "silent-compensation-failure"),
        ("undo of credit, 422, reports nothing", "basic", "silent-compensation-failure"),
        ("bonus, 429, forgets the step", "standard", "missing-compensation"),
        ("undo of credit, 429, undoes the others oldest first", "standard", "wrong-compensation-order"),
        ("bonus, 429, undoes the others oldest first", "standard", "wrong-compensation-order"),
        ("reply, 429, forgets the credit", "standard", "missing-compensation"),
        ("reply, 500, takes it for a rejection", "standard", "unknown-outcome"),
    ],
)
def test_a_mistake_at_one_tool_and_one_fault_is_found(name, level, problem):
    (mutation,) = (one for one in MUTATIONS if str(one) == name)
    report = searched(mutation, 1)
    assert report.level == level
    assert problem in {one.id for one in report.problems}


@pytest.mark.seeded
@pytest.mark.soak
@pytest.mark.parametrize("number", range(IN_QUICK_SOAK))
def test_a_sample_of_the_mutants(number):
    require_same_problems(sample(IN_QUICK_SOAK)[number], seed_or(1) + number)


@pytest.mark.soak
@pytest.mark.parametrize("mutation", MUTATIONS, ids=str)
def test_every_mutant(mutation):
    require_same_problems(mutation, seed_or(1))
