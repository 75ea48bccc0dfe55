"""The totals and the title of the HTML report."""

import pytest
from tests.harness.report.browser.made import known, made
from tests.messages import assert_message

from sagaproof._report.html.overview import overview
from sagaproof._report.html.verdict import verdict
from sagaproof._report.schema import Report

REPORT = made(scenarios=2, findings=6)
SCENARIO = REPORT.scenarios[0]
COMPLETE = SCENARIO.model_copy(update={"incomplete": ()})


def test_plans_and_cells_are_those_of_all_scenarios() -> None:
    found = overview(REPORT)
    assert found.plans.reachable == found.plans.run + found.plans.pruned + found.plans.skipped == 3402
    assert found.plans.faults == 2
    assert not found.plans.lower_bound
    assert found.coverage.covered == 2 * SCENARIO.cells.covered
    assert found.coverage.coverable == 2 * SCENARIO.cells.coverable
    assert found.findings == 12


def test_unattempted_plans_are_in_no_sum() -> None:
    row = SCENARIO.tally[2].model_copy(update={"k": 3, "attempted": False, "bound": "lower"})
    more = SCENARIO.model_copy(update={"tally": (*SCENARIO.tally, row)})
    assert overview(Report(scenarios=(more,))).plans == overview(Report(scenarios=(SCENARIO,))).plans


def test_a_bound_from_below_makes_the_sum_one() -> None:
    row = SCENARIO.tally[2].model_copy(update={"bound": "lower"})
    more = SCENARIO.model_copy(update={"tally": (*SCENARIO.tally, row)})
    assert overview(Report(scenarios=(more,))).plans.lower_bound


def test_the_title_counts_only_new_problems() -> None:
    assert_message(overview(REPORT).title, "6", "2400")
    both = Report(scenarios=(known(SCENARIO), REPORT.scenarios[1]))
    assert overview(both).problems == {"known": 3, "new": 3}
    assert_message(overview(both).title, "3", "2400")
    assert_message(overview(Report(scenarios=(known(COMPLETE),))).title, "1200")
    assert verdict(known(COMPLETE)) == "known problems"


@pytest.mark.parametrize(
    ("update", "title"),
    [
        ({"status": "clean", "incomplete": ()}, "Passed: no problems in"),
        ({"status": "incomplete"}, "Incomplete: no problems in"),
        ({"status": "error"}, "Harness error after"),
        ({"status": "clean", "expected_met": False}, "Not as expected: no problems in"),
    ],
)
def test_the_title_does_not_make_a_failed_run_look_like_a_pass(update: dict[str, object], title: str) -> None:
    scenario = SCENARIO.model_copy(update={"problems": (), "findings": (), **update})
    assert overview(Report(scenarios=(scenario,))).title == f"{title} 1200 runs"
