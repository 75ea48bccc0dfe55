"""A machine searches level by level, reports the lowest that fails, and says where it stopped."""

import logging
from contextlib import suppress
from unittest import SkipTest

import pytest
from hypothesis import Phase, seed, settings
from hypothesis.database import InMemoryExampleDatabase
from hypothesis.stateful import invariant
from tests.harness.machine.first_drafts import ORDER, PIVOT, SWALLOWED, Careful, Draft, machine_of
from tests.harness.machine.playing import only_examples
from tests.messages import assert_any_message, assert_message

from sagaproof._api.machine_results import RESULTS
from sagaproof._api.machine_settings import Invocation, invoked
from sagaproof._api.options import Options
from sagaproof._machine import runner
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.settings import Settings
from sagaproof._search.stages import stages_of

STORY = "order-confirmation"


class Vague(Careful):
    """Logs that it has given up, without naming what is left. That is enough only at level basic."""

    def escalate(self, _title):
        logging.getLogger(__name__).error("gave up")
        return "escalated"


def report_of(machine, examples=20, **more):
    how = settings(**{"max_examples": examples, "stateful_step_count": 8, "database": None, **more})
    with suppress(AssertionError, ExceptionGroup):
        seed(1)(machine).run(how)
    return build_scenario(Outcome(RESULTS.pop().campaign("support")))


def ids(report):
    return [problem.id for problem in report.problems]


def test_a_failure_at_basic_ends_the_search_and_says_so():
    report = report_of(machine_of(STORY, Careful, SWALLOWED))
    assert (report.level, ids(report)) == ("basic", [SWALLOWED])
    assert "level='basic'" in report.problems[0].example.snippet
    (note,) = (note for note in report.notes if "lowest level" in note)
    assert_message(note, "basic", "standard", "strict")


@pytest.mark.soak
def test_a_saga_that_passes_basic_is_searched_at_the_next_level():
    report = report_of(machine_of(STORY, Vague))
    assert report.problems
    assert report.level == "standard"
    assert_any_message(report.notes, "standard", "basic")


@pytest.mark.sampled(1)
@pytest.mark.parametrize("bug", [ORDER, PIVOT, SWALLOWED])
def test_the_promised_bugs_do_not_depend_on_randomness(bug):
    assert bug in ids(report_of(machine_of(STORY, Careful, bug), examples=1))


def test_a_problem_that_an_example_shows_at_a_higher_level_is_reported_at_basic(monkeypatch):
    only_examples(monkeypatch)
    generate = runner._Search._generate

    def only_at_standard(search, level, examples, **how):
        if level == 1:
            generate(search, level, examples, **how)

    monkeypatch.setattr(runner._Search, "_generate", only_at_standard)
    report = report_of(machine_of(STORY, Careful, ORDER, options={"level": "standard"}), examples=100)
    assert (report.level, ids(report)) == ("basic", [ORDER])


@pytest.mark.soak
def test_problems_beyond_the_restarts_of_hypothesis_are_shrunk_too(monkeypatch):
    monkeypatch.setattr(runner, "_RESTARTS_MAX", 1)
    report = report_of(machine_of(STORY, Draft, SWALLOWED))
    assert len(report.problems) > 2
    assert {problem.example.origin for problem in report.problems} == {"shrunk"}
    assert len({problem.example.replay for problem in report.problems}) == len(report.problems)


@pytest.mark.parametrize(
    ("options", "how", "why"),
    [
        ({"fail_fast": True}, {}, "fail-fast"),
        ({}, {"report_multiple_bugs": False}, "report_multiple_bugs"),
    ],
)
def test_stopping_at_the_first_problem_is_reported(options, how, why):
    report = report_of(machine_of(STORY, Draft, SWALLOWED, options=options), **how)
    assert len(report.problems) == 1
    assert_any_message(report.notes, why)


def test_stopping_at_a_failed_invariant_is_reported():
    @invariant()
    def never_holds(_self):
        raise ValueError

    machine = machine_of(STORY, Careful, never_holds=never_holds, options={"level": "basic"})
    with pytest.raises(ValueError):  # noqa: PT011
        machine.run(settings(max_examples=20, database=None))
    assert_any_message([notice.text for notice in RESULTS.pop().session.notices], "invariant")


@pytest.mark.soak
def test_a_baseline_is_written_at_the_level_of_the_machine():
    with invoked(Invocation(Options(), has_baseline=True)):
        report = report_of(machine_of(STORY, Careful, SWALLOWED, options={"level": "standard"}), examples=5)
    assert report.level == "standard"
    assert SWALLOWED in ids(report)


def test_lower_levels_leave_the_saved_examples_of_a_higher_one_alone(monkeypatch):
    only_examples(monkeypatch)  # what the other runs find is not saved
    machine, database = machine_of(STORY, Vague, options={"level": "standard"}), InMemoryExampleDatabase()

    def problems(*phases):
        how = settings(max_examples=40, database=database, derandomize=False, phases=phases)
        with pytest.raises((AssertionError, ExceptionGroup, SkipTest)) as raised:
            machine.run(settings(how, stateful_step_count=8, report_multiple_bugs=False))
        assert raised.type is not SkipTest  # which would skip this test instead of failing it
        return RESULTS.pop().as_json()["findings"][0]["problem"]

    with pytest.raises(SkipTest):  # nothing is saved yet
        machine.run(settings(database=database, derandomize=False, phases=[Phase.reuse]))
    first = problems(Phase.generate, Phase.shrink)
    assert [problems(Phase.reuse), problems(Phase.reuse)] == [first, first]


@pytest.mark.parametrize("families", [(), ("crash",), ("crash", "rejection"), ("+lie",)])
@pytest.mark.parametrize("level", ["basic", "standard", "strict"])
def test_a_lower_level_injects_no_fault_that_the_machine_leaves_out(level, families):
    own = Settings(level=level, families=families)
    *lower, last = stages_of(own)
    assert last == own
    assert [stage.level for stage in lower] == ["basic", "standard"][: len(lower)]
    for stage in lower:
        injected = set(stage.kinds()) if stage.faults else set()
        assert injected <= set(own.kinds()) & set(Settings(level=stage.level).kinds())
