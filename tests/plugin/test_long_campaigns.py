"""A test without a level searches the lower levels first if it has very many plans."""

import json
import logging
import shlex
from contextlib import suppress
from itertools import count

import pytest
from tests.messages import assert_any_message

from sagaproof import explore
from sagaproof._api import explored_test, progress
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._report.build.scenario import build
from sagaproof._search import explorer
from sagaproof._search.expected_findings import Outcome

SOURCE = """
from sagaproof import explore

@explore(faults=1)
def test_it(world):
    world.billing.add_customer("cus_7")
    world.direct.billing.issue_credit(customer="cus_7", amount=5)
    world.direct.mail.send(to="kim@acme.test", subject="Credit", body="Done")
"""


@pytest.fixture
def all_are_long(monkeypatch):
    monkeypatch.setattr(explored_test, "LONG_PLANS", 0)


@pytest.fixture
def run(pytester, request):
    request.getfixturevalue("all_are_long")
    pytester.makeini("[pytest]\nasyncio_default_fixture_loop_scope = function")
    pytester.makepyfile(test_it=SOURCE)

    def run(*flags):
        result = pytester.runpytest_inprocess("--saga-report=report", "--saga-stable", *flags)
        (scenario,) = json.loads((pytester.path / "report/report.json").read_text())["scenarios"]
        return result, scenario

    return run


def campaign_of(body, **options):
    return campaign_of_call(exploration_of(explore(**options)(body)), (), {})


def report_of(body, **options):
    return build([Outcome(campaign_of(body, **options))], stable=True)


def ignoring_failures(steps):
    def body(world):
        world.billing.add_customer("cus_7")
        for step in range(steps):
            with suppress(Exception):
                world.direct.billing.issue_credit(customer="cus_7", amount=step + 1)

    return body


def logs(world):
    """Logging a failure is enough at basic only."""
    world.billing.add_customer("cus_7")
    try:
        world.direct.billing.issue_credit(customer="cus_7", amount=5)
    except Exception:
        logging.getLogger(__name__).exception("something failed")
        return "refused"
    return "completed"


def reads(world):
    world.crm.add_ticket("9104")
    try:
        world.direct.crm.get_ticket(ticket_id="9104")
    except Exception:
        logging.getLogger(__name__).exception("something failed")
        return "refused"
    return "completed"


def test_a_long_campaign_is_that_of_the_lowest_level_that_fails():
    body = ignoring_failures(8)
    staged, basic = campaign_of(body), campaign_of(body, level="basic")

    assert staged.status == "findings"
    assert (staged.levels, staged.cells) == (basic.levels, basic.cells)
    assert_any_message(staged.notes, "basic", "--saga-level=strict", varying=r"[\d,]+(?= plans)")


def test_a_short_campaign_makes_no_extra_runs():
    runs = []

    def body(world):
        runs.append(None)
        return logs(world)

    strict = report_of(body, level="strict")
    made = len(runs)
    assert report_of(body) == strict
    assert len(runs) == 2 * made


def test_the_estimate_is_near_the_number_of_plans(monkeypatch):
    def stop(*arguments):
        estimates.append(estimate(*arguments))
        raise KeyboardInterrupt

    estimates, estimate = [], explorer.estimate_plans
    plans = sum(level.reachable for level in campaign_of(ignoring_failures(4), faults=1).levels)
    monkeypatch.setattr(explorer, "estimate_plans", stop)
    campaign_of(ignoring_failures(4))

    assert estimates == [pytest.approx(plans, rel=0.3)]


@pytest.mark.usefixtures("all_are_long")
class TestWhenLong:
    def test_standard_follows_if_basic_passes(self):
        campaign = campaign_of(logs)
        assert (campaign.status, campaign.settings.level) == ("findings", "standard")

    def test_a_pass_is_all_of_strict(self):
        report = report_of(reads, faults=1)
        assert report.scenarios[0].status == "clean"
        assert report == report_of(reads, faults=1, level="strict")

    def test_accepted_problems_do_not_stop_it(self):
        problems = report_of(logs, level="strict").scenarios[0].problems
        accept = {problem.id: "a reason" for problem in problems}
        assert report_of(logs, accept=accept) == report_of(logs, accept=accept, level="strict")

    def test_an_interrupt_at_a_lower_level_ends_the_test(self):
        runs = count()

        def body(world):
            if next(runs) == 5:
                raise KeyboardInterrupt
            return reads(world)

        campaign = campaign_of(body)
        assert (campaign.status, campaign.settings.level) == ("incomplete", "basic")


def test_the_output_and_the_report_state_the_stop_and_the_problem_replays(run):
    result, scenario = run("-v")

    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*warning: the lowest level that fails is basic*"])
    assert str(result.stdout).count("first problem") == 1
    assert scenario["settings"]["level"] == "basic"
    assert any("--saga-level=strict" in notice["text"] for notice in scenario["notices"])
    problem = scenario["problems"][0]
    _, replayed = run(*shlex.split(problem["example"]["replay"])[1:])
    assert (replayed["settings"]["level"], replayed["problems"][0]["id"]) == ("basic", problem["id"])


def test_workers_and_the_cache_do_not_change_the_report(run):
    assert run()[1] == run("-v", "--saga-workers=2")[1]


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    "flag", ["level=strict", "write-baseline=known.toml", "shard=1/2", "runs=30", "seconds=600", "coverage"]
)
def test_these_options_go_straight_to_strict(run, flag):
    assert run(f"--saga-{flag}")[1]["settings"]["level"] == "strict"


def test_the_level_of_the_project_is_explicit(run, pytester):
    pytester.makepyprojecttoml('[tool.sagaproof]\nlevel = "strict"')
    assert run()[1]["settings"]["level"] == "strict"


def test_the_forecast_is_printed_without_a_terminal(run, monkeypatch):
    monkeypatch.setattr(explorer, "_PROGRESS_RUNS", 5)
    monkeypatch.setitem(progress.ProgressLine.__init__.__kwdefaults__, "now", count(step=60).__next__)
    result, _ = run("--saga-level=strict")
    result.stdout.fnmatch_lines(["test_it.py::test_it: level strict may take * --saga-level=basic"])
