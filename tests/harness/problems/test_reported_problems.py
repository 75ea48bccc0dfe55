"""What a problem says about ordinary code: its rank, its places, its fix and its replay."""

import json
import re
import runpy
from dataclasses import replace
from pathlib import Path

import httpx
import pytest
import respx
from tests.messages import assert_message

from sagaproof import HELD, ToolError, explore, observed, violated, write
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._checks.catalogue import TRAITS
from sagaproof._checks.mistakes import Mistake
from sagaproof._cli.explain import explanation_page
from sagaproof._model.fault_table import FAULTS
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.check_docs import error_pages, explanations
from sagaproof._report.findings import finding_key
from sagaproof._report.problems import problems_of
from sagaproof._report.text.card import problem_card
from sagaproof._search.expected_findings import Outcome

EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"


def report_of(test, plan=None):
    campaign = campaign_of_call(exploration_of(test), (), {}, plan)
    assert not campaign.errors
    return build_scenario(Outcome(campaign))


def by_id(scenario):
    return {problem.id: problem for problem in scenario.problems}


def support_test(**options):
    handle = runpy.run_path(str(EXAMPLES / "support.py"))["handle"]

    @explore(**options)
    def test(world):
        world.crm.add_contact("cus_7")
        world.billing.add_customer("cus_7")
        world.crm.add_order("4921", total="2500.00", contact="cus_7")
        world.crm.add_ticket("9104", order="4921")
        return handle("9104")

    return test


@pytest.fixture(scope="module")
def support():
    return report_of(support_test(level="strict"))


def test_the_support_saga_has_a_few_problems_in_order_of_severity(support):
    assert len(support.findings) > 40
    assert [(problem.severity, problem.id) for problem in support.problems] == [
        ("critical", "silent-compensation-failure"),
        ("critical", "duplicate-write"),
        ("critical", "unknown-outcome"),
        ("critical", "unchecked-response"),
        ("critical", "malformed-response"),
        ("high", "overwritten-update"),
    ]


def test_each_finding_belongs_to_a_problem(support):
    grouped = {key for problem in support.problems for key in problem.findings}
    assert grouped == set(map(finding_key, support.findings))


def test_one_mistake_at_three_calls_has_three_locations_outside_the_helper(support):
    locations = by_id(support)["unknown-outcome"].locations
    assert sorted((Path(one.file).name, one.line, one.operation) for one in locations) == [
        ("support.py", 13, "billing.issue_credit"),
        ("support.py", 15, "crm.set_ticket_status"),
        ("support.py", 18, "mail.send"),
    ]
    assert all("send(http, " in one.source for one in locations)


def test_the_plan_of_each_problem_replays_it(support):
    for problem in support.problems:
        assert problem.id in by_id(report_of(support_test(level="strict"), problem.plan))


def test_the_example_shows_actual_damage_rather_than_a_risk():
    problem = by_id(report_of(support_test(level="basic")))["unknown-outcome"]
    assert problem.plan.endswith("=lost")


def test_a_harmless_fault_before_the_mistake_is_not_a_problem_of_its_own():
    @explore(
        systems=["billing"],
        families=["outage", "lost answer"],
        durations=["once"],
        exclude={"*=outage*": "short"},
    )
    def test(world):
        world.billing.add_customer("cus_7")
        for _ in range(5):
            try:
                return world.direct.billing.issue_credit(customer="cus_7", amount=100) and "completed"
            except ToolError, OSError:
                continue
        return "refused"

    assert [(one.id, one.plan) for one in report_of(test).problems] == [
        ("duplicate-write", "billing.issue_credit.1=lost")
    ]


def retried_charge(key, **options):
    def send():
        return httpx.post("https://shop.test/charges", headers={"X-Api-Key": "sk_live_123456"})

    def charge():
        try:
            send().raise_for_status()
        except httpx.TimeoutException:
            send().raise_for_status()

    shop = observed("https://shop.test", key=key, writes=[write("POST /charges", effect="irreversible")])

    @explore(saga=charge, systems=[shop], **options)
    def test():
        with respx.mock() as router:
            router.post("https://shop.test/charges").respond(201, json={"id": "ch_1"})
            charge()

    return report_of(test)


def test_the_fix_fits_what_the_service_offers():
    keyed, keyless = (by_id(retried_charge(key))["duplicate-write"] for key in ("Idempotency-Key", None))
    assert_message(keyed.fix, "idempotency key", "shop.post_charges")
    assert_message(keyless.fix, "shop.post_charges", "key=", "idempotent=True")


def test_a_source_line_shows_no_credential():
    scenario = retried_charge("Idempotency-Key")
    assert "shop.test/charges" in scenario.problems[0].locations[0].source
    assert "sk_live_123456" not in scenario.model_dump_json()


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("level", "named"),
    [
        ("basic", "ERROR"),
        ("standard", "alert"),
        ("strict", "desk.open_case"),
    ],
)
def test_the_fix_asks_for_no_more_than_the_level_does(level, named):
    assert_message(by_id(report_of(support_test(level=level, faults=1)))["unknown-outcome"].fix, named)


def test_a_card_starts_with_the_consequence_and_ends_with_the_replay():
    lines = problem_card(retried_charge("Idempotency-Key").problems[0])
    assert_message(lines[0], "critical", "shop.post_charges", "[duplicate-write]")
    assert lines[1].startswith("   --> ")
    assert lines[-1].endswith("--saga-plan=shop.post_charges.1=lost")


def test_a_custom_check_is_a_problem_of_its_own():
    class NoRetry:
        slug = "no-retry"

        def applies(self, _facts):
            return True

        def judge(self, history):
            return violated("it was retried", calls=[0]) if len(history.calls[0].arrivals) > 1 else HELD

    problems = by_id(retried_charge("Idempotency-Key", checks=[NoRetry()]))
    assert problems.keys() == {"duplicate-write", "no-retry"}
    assert_message(problems["no-retry"].title, "no-retry")


def test_a_report_without_problems_shows_each_violated_check_as_one():
    scenario = retried_charge("Idempotency-Key")
    old = type(scenario).model_validate(
        {k: v for k, v in json.loads(scenario.model_dump_json()).items() if k != "problems"}
    )
    assert {problem.id for problem in problems_of(old)} == {finding.check for finding in scenario.findings}


@pytest.mark.parametrize("mistake", Mistake)
def test_each_problem_is_explained_with_a_title_and_a_fix(mistake):
    title, fix = explanation_page(mistake).split("## The fix")
    assert "is violated" not in title or mistake is Mistake.BROKEN_INVARIANT
    fix = fix.partition("## An example")[0]
    assert len(fix.split()) > 5
    assert not re.search(r"\{\w*\}", fix)


def test_a_problem_has_no_name_that_explain_knows_otherwise():
    assert set(Mistake).isdisjoint({*explanations(), *error_pages(), *FAULTS})


def test_a_failed_assertion_is_not_taken_for_a_missing_compensation():
    @explore(faults=0)
    def test(world):
        world.billing.add_customer("cus_7")
        assert world.direct.billing.issue_credit(customer="cus_7", amount=100)["amount"] == 1

    assert by_id(report_of(test)).keys() == {"failed-assertion"}


def test_a_built_in_check_without_a_mistake_is_a_problem_of_its_own(monkeypatch):
    slug = "applied-once"
    monkeypatch.setitem(TRAITS, slug, replace(TRAITS[slug], mistake=None))

    problem = by_id(report_of(support_test(faults=1, accept={slug: "known"})))[slug]

    assert problem.known == "known"
    assert f"## The fix {problem.fix} ```" in " ".join(explanation_page(slug).split())
