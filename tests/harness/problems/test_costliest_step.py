"""A mistake that leaves several steps is reported at the costliest, wherever that comes in the saga."""

from datetime import date
from itertools import permutations

import pytest
from tests.campaigns import attempt

from sagaproof import explore
from sagaproof._problems.identity import Accepted
from sagaproof._report.baseline import Known, apply_baseline
from sagaproof._report.build.scenario import build
from sagaproof._report.problems import group, reason_to_accept
from sagaproof._report.schema import FindingPart, OccurrencePart, SymptomPart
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


def occurrence(mistake, step, *unless, **more):
    example = FindingPart.model_construct(check="no-silent-residue", plan="", script=mistake, origin=None)
    return OccurrencePart.model_construct(
        mistake=mistake, step=step, unless=unless, severity="high", findings=(), example=example, **more
    )


@pytest.mark.parametrize(("never_compensated", "count"), [(UPDATE, 1), (CREDIT, 2)])
def test_only_a_mistake_at_the_first_step_explains_why_both_stay(never_compensated, count):
    crash = occurrence("forgotten-after-crash", CREDIT, "missing-compensation", earlier_step=UPDATE)
    assert len(group([crash, occurrence("missing-compensation", never_compensated)])) == count


def test_what_the_first_step_shows_is_not_accepted_for_the_costliest():
    shows = (SymptomPart(problem="missing-compensation", operation=UPDATE),)
    abandoned = occurrence("no-rollback", "mail.send", earlier_step=UPDATE, shows=shows)
    in_doubt = occurrence("unknown-outcome", "mail.send", "missing-compensation")
    entries = [(Accepted("missing-compensation"), "known")]
    reasons = {one.id: reason_to_accept(one, entries) for one in group([abandoned, in_doubt])}
    assert reasons == {"no-rollback": "known", "unknown-outcome": None}
