"""Baselines, diffs and JUnit reports refer to problems by id."""

from datetime import date
from xml.etree import ElementTree as ET

import pytest
from tests.messages import assert_any_message, assert_message, raises_message

from sagaproof import ToolError, explore
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._report.baseline import Known, apply_baseline
from sagaproof._report.baseline_file import read_known, write_known
from sagaproof._report.build.scenario import build
from sagaproof._report.diff import diff_lines, difference
from sagaproof._report.problems import new_problems
from sagaproof._report.text.junit import as_junit
from sagaproof._search.expected_findings import Outcome
from sagaproof.errors import UsageError

TODAY, LATER = date(2030, 1, 1), date(2030, 6, 1)


def report(*, keyless=("issue_credit",), swallows=True):
    """Explore a credit, a charge and a mail. The `keyless` calls are retried without a key."""

    # A second timeout would show a third bug, because it bypasses the compensation.
    @explore(level="basic", durations=["once"])
    def test(world):
        def call(name, **arguments):
            key = None if name in keyless else name
            try:
                return getattr(world.direct.billing, name)(key=key, **arguments)
            except TimeoutError:
                return getattr(world.direct.billing, name)(key=key, **arguments)

        world.billing.add_customer("cus_7")
        credit = call("issue_credit", customer="cus_7", amount=100)
        try:
            call("charge", customer="cus_7", amount=900)
        except ToolError:
            try:
                call("reverse_credit", credit_id=credit["id"])
            except ToolError:
                if not swallows:
                    raise
            return "compensated"
        return "completed"

    return build([Outcome(campaign_of_call(exploration_of(test), (), {}))])


def failing(checked):
    (scenario,) = checked.scenarios
    assert bool(scenario.exit_code) == bool(new_problems(scenario))
    return [problem.id for problem in new_problems(scenario)]


def entry(problem, **more):
    return Known("", "OPS-7", LATER, problem=problem, level="basic", **more)


def test_an_entry_accepts_its_problem_and_no_other():
    checked = apply_baseline(report(), [entry("duplicate-write")], TODAY)
    assert failing(checked) == ["silent-compensation-failure"]
    assert [problem.known for problem in checked.scenarios[0].problems] == [None, "OPS-7"]


def test_a_written_baseline_passes_until_the_problem_spreads(tmp_path):
    path = tmp_path / "known.toml"
    assert write_known(path, report(), [], LATER) == 2
    known = read_known(path)
    assert (known[1].problem, known[1].operations) == ("duplicate-write", ("billing.issue_credit",))
    assert failing(apply_baseline(report(), known, TODAY)) == []
    spread = apply_baseline(report(keyless=("issue_credit", "charge")), known, TODAY)
    assert failing(spread) == ["duplicate-write"]
    (gate,) = spread.gates
    assert_message(gate.text, "duplicate-write", "billing.charge")


def test_entries_for_all_its_findings_accept_a_problem():
    known = [Known("applied-once", "OPS-7", LATER)]
    checked = apply_baseline(report(swallows=False), known, TODAY)
    assert failing(checked) == []
    assert checked.scenarios[0].problems[0].known == "OPS-7"


@pytest.mark.parametrize(
    ("problem", "named"),
    [("duplicate-write", "duplicate-write"), ("duplicate-writes", "'duplicate-write'")],
)
def test_an_unused_entry_is_reported(problem, named):
    (gate,) = apply_baseline(report(keyless=(), swallows=False), [entry(problem)], TODAY).gates
    assert gate.passed
    assert_message(gate.text, named)


@pytest.mark.parametrize(
    ("keys", "named"),
    [
        ("", ["problem", "check"]),
        ('problem = "no-end"\ncheck = "terminates"', ["problem", "check"]),
        ('problem = "no-end"\nplan = "a.b.1=503"', ["plan", "problem"]),
        ('check = "terminates"\noperations = ["a.b"]', ["operations", "check"]),
        ('problem = "no-end"\noperations = "a.b"', ["operations = 'a.b'"]),
    ],
)
def test_an_invalid_entry_is_refused(tmp_path, keys, named):
    path = tmp_path / "known.toml"
    path.write_text(f'[[known]]\n{keys}\nreason = "r"\nexpires = 2030-06-01\n')
    with raises_message(UsageError, *named, varying=r"Input should .*"):
        read_known(path)


def test_a_diff_leads_with_the_problems_that_spread_or_were_fixed():
    diff = difference(report(), report(keyless=("issue_credit", "charge"), swallows=False))
    assert [(one.id, one.operations) for one in diff.new_problems] == [
        ("duplicate-write", ("billing.charge",))
    ]
    assert [one.id for one in diff.fixed_problems] == ["silent-compensation-failure"]
    assert_message(next(diff_lines(diff)), 1)
    assert diff.exit_code == 1


def test_problems_are_not_new_against_a_report_that_has_none_recorded():
    new = report()
    old = new.model_copy(update={"scenarios": (new.scenarios[0].model_copy(update={"problems": ()}),)})
    assert difference(old, new).exit_code == 0


def test_junit_leads_with_a_failure_for_each_problem():
    first, second, *_ = ET.fromstring(as_junit(report())).iter("testcase")  # our own output
    assert (first.get("name"), first.find("failure").get("type")) == (
        "problem silent-compensation-failure",
        "critical",
    )
    assert second.get("name") == "problem duplicate-write"
    assert_any_message(second.find("failure").text.splitlines(), "   fix     ", "billing.issue_credit")
