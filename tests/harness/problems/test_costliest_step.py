"""A mistake that leaves several steps is reported at the costliest, wherever that comes in the saga."""

from datetime import date
from itertools import permutations

import pytest
from tests.campaigns import attempt

from sagaproof import explore
from sagaproof._report.baseline import Known, apply_baseline
from sagaproof._report.build.scenario import build
from sagaproof._search.expected_findings import Outcome

UPDATE, CREDIT, DRAFT = "crm.set_ticket_status", "billing.issue_credit", "mail.create_draft"
STEPS = {
    UPDATE: lambda direct: direct.crm.set_ticket_status(ticket_id="9104", status="pending"),
    CREDIT: lambda direct: direct.billing.issue_credit(customer="cus_7", amount=500),
    DRAFT: lambda direct: direct.mail.create_draft(to="kim@acme.test", subject="Credited", body="Sorry"),
}


def report_of(saga):
    @explore(level="basic")
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104", status="open")
        saga(world.direct)

    return build([Outcome(attempt(test))])


def missing_compensation(report):
    (problem,) = (one for one in report.scenarios[0].problems if one.id == "missing-compensation")
    return problem


def read_ticket(direct):
    direct.crm.get_ticket(ticket_id="9104")


@pytest.mark.parametrize("order", [*permutations(STEPS), (UPDATE, DRAFT)], ids=" ".join)
def test_a_saga_without_a_rollback_is_critical_if_it_leaves_money(order):
    def saga(direct):
        for name in order:
            STEPS[name](direct)
        read_ticket(direct)

    problem = missing_compensation(report_of(saga))
    step, severity = (CREDIT, "critical") if CREDIT in order else (UPDATE, "high")
    assert (problem.locations[0].operation, problem.severity) == (step, severity)
    assert step in problem.title
    assert step in problem.example.says


def test_the_baseline_of_a_release_that_named_the_first_step_still_applies():
    def saga(direct):
        STEPS[UPDATE](direct)
        try:
            STEPS[CREDIT](direct)
        except Exception:
            direct.crm.set_ticket_status(ticket_id="9104", status="open")
            raise
        read_ticket(direct)

    report = report_of(saga)
    assert missing_compensation(report).severity == "critical"
    entries = {"missing-compensation": (UPDATE,), "unknown-outcome": (CREDIT,)}
    known = [Known("", "known", date.max, problem=id_, operations=at) for id_, at in entries.items()]
    assert (report.exit_code, apply_baseline(report, known, date.min).exit_code) == (1, 0)
