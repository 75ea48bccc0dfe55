"""`accept=`, baselines and comparisons match what findings show, so that entries outlive a regrouping.

The entries in `RELEASED` are those that the releases wrote for these sagas. They must keep matching when
a diagnosis changes, so never update them.
"""

from contextlib import suppress
from datetime import date
from functools import cache

import pytest
from tests.campaigns import attempt

from sagaproof import explore
from sagaproof._report.baseline import Known, apply_baseline
from sagaproof._report.build.scenario import build
from sagaproof._report.diff import difference
from sagaproof._report.json_file import as_json, from_json
from sagaproof._report.problems import new_problems
from sagaproof._report.schema import SCHEMA, LocationPart
from sagaproof._search.expected_findings import Outcome

CREDIT, REVERSE, MAIL = "billing.issue_credit", "billing.reverse_credit", "mail.send"


def credit(direct):
    return direct.billing.issue_credit(customer="cus_7", amount=500, key="a")["id"]


def mail(direct):
    direct.mail.send(to="kim@acme.test", subject="Credited", body="Sorry", key="m")


def then(rollback, last=lambda direct: direct.billing.issue_credit(customer="cus_7", amount=600, key="b")):
    def saga(direct):
        issued = credit(direct)
        try:
            last(direct)
        except Exception as error:
            if outcome := rollback(direct, issued, error):
                return outcome
            raise
        return "completed"

    return saga


def wrong_id(direct, _issued, _error):
    direct.billing.reverse_credit(credit_id="cr_99")


def escalate(direct, issued, error):
    direct.desk.open_case(title="Check", package={"credit": issued, "mail": "m", "error": repr(error)})
    return "escalated"


def silent(direct, issued, _error):
    with suppress(Exception):
        direct.billing.reverse_credit(credit_id=issued)


def update_and_mail(direct):
    direct.crm.set_ticket_status(ticket_id="9104", status="pending")
    mail(direct)


SAGAS = {
    "forgotten": then(lambda *_: None),
    "wrong id": then(wrong_id),
    "escalated pivot": then(escalate, mail),
    "silent": then(silent),
    "both forgotten": then(lambda *_: None, update_and_mail),
}
RELEASED = [
    ("0.2.0", "forgotten", "basic", {"missing-compensation": [CREDIT]}),
    ("0.2.0", "wrong id", "basic", {"missing-compensation": [CREDIT]}),
    ("0.2.0", "wrong id", "standard", {"missing-compensation": [CREDIT]}),
    ("0.2.0", "escalated pivot", "basic", {"missing-compensation": [MAIL]}),
    ("0.3.0", "wrong id", "basic", {"ineffective-compensation": [REVERSE]}),
    (
        "0.3.0",
        "wrong id",
        "standard",
        {"ineffective-compensation": [REVERSE], "missing-escalation": [CREDIT]},
    ),
    ("0.3.0", "escalated pivot", "basic", {"missing-compensation": [CREDIT]}),
]


@cache
def report(name, level="basic", accepted=None):
    accept = {accepted: "known"} if accepted else {}

    @explore(level=level, faults=2 if level == "basic" else 1, accept=accept)
    def test(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        return SAGAS[name](world.direct)

    return build([Outcome(attempt(test))])


def checked(found, entries):
    known = [Known("", "known", date.max, problem=id_, operations=tuple(at)) for id_, at in entries.items()]
    return apply_baseline(found, known, date.min)


def failing(found):
    return {problem.id for problem in new_problems(found.scenarios[0])}


def as_filed_under(found, entries):
    """Return the report of a release that had these problems, and stored no symptoms."""
    (scenario,) = found.scenarios
    problems = tuple(
        scenario.problems[0].model_copy(
            update={"id": id_, "locations": tuple(LocationPart(operation=one) for one in at), "shows": ()}
        )
        for id_, at in entries.items()
    )
    stored = found.model_copy(update={"scenarios": (scenario.model_copy(update={"problems": problems}),)})
    return from_json(as_json(stored).replace(SCHEMA, "sagaproof-report/2", 1))


@pytest.mark.parametrize(("_release", "name", "level", "entries"), RELEASED)
def test_what_a_release_has_stored_still_matches(_release, name, level, entries):
    found = report(name, level)
    assert found.exit_code == 1
    marked = checked(found, entries)
    assert (marked.exit_code, marked.gates) == (0, ())
    diff = difference(as_filed_under(found, entries), found)
    assert (diff.new_problems, diff.fixed_problems, diff.exit_code) == ((), (), 0)


def test_accept_matches_as_an_entry_does():
    assert failing(report("wrong id", accepted="missing-compensation")) == set()
    assert failing(report("wrong id", accepted="unknown-outcome")) == {"ineffective-compensation"}
    assert failing(report("forgotten", accepted="ineffective-compensation")) == {"missing-compensation"}


@pytest.mark.parametrize(
    ("name", "entries", "new"),
    [
        ("silent", {"missing-compensation": [CREDIT, REVERSE]}, "silent-compensation-failure"),
        ("forgotten", {"ineffective-compensation": [CREDIT, REVERSE]}, "missing-compensation"),
        ("forgotten", {"unknown-outcome": [CREDIT], "false-outcome": [CREDIT]}, "missing-compensation"),
        ("wrong id", {"missing-compensation": [MAIL]}, "ineffective-compensation"),
        ("both forgotten", {"missing-compensation": ["crm.set_ticket_status"]}, "missing-compensation"),
    ],
)
def test_another_id_or_another_operation_is_a_new_problem(name, entries, new):
    found = report(name)
    marked = checked(found, entries)
    assert (marked.exit_code, new in failing(marked)) == (1, True)
    diff = difference(as_filed_under(found, entries), found)
    assert (diff.exit_code, new in {one.id for one in diff.new_problems}) == (1, True)


def test_a_real_fix_is_listed():
    diff = difference(report("forgotten"), report("silent"))
    assert [one.id for one in diff.fixed_problems] == ["missing-compensation"]
    assert "silent-compensation-failure" in {one.id for one in diff.new_problems}
