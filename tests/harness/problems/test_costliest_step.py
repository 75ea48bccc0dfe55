"""A mistake that leaves several steps is reported at the costliest, wherever that comes in the saga."""

from datetime import date
from itertools import permutations

import pytest
from tests.campaigns import attempt
from tests.rest.support import URL, document, returning, send, with_fields

from sagaproof import explore, observed, rest, write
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


def undoing_both_only_before_the_read(direct):
    """Whenever the credit stays, the status that was set before it stays too."""
    try:
        STEPS[UPDATE](direct)
        STEPS[CREDIT](direct)
    except Exception:
        direct.crm.set_ticket_status(ticket_id="9104", status="open")
        raise
    read_ticket(direct)


def operations_of(problem):
    return [location.operation for location in problem.locations]


def is_known(report, problem, *operations):
    entry = Known("", "known", date.max, problem=problem, operations=operations)
    marked = apply_baseline(report, [entry], date.min).scenarios[0]
    return any(one.id == problem and one.known for one in marked.problems)


def test_the_problem_has_both_places_and_the_fix_of_the_costliest():
    problem = missing_compensation(report_of(undoing_both_only_before_the_read))
    assert (problem.severity, operations_of(problem)) == ("critical", [CREDIT, UPDATE])
    assert f"compensate {CREDIT}" in problem.fix


@pytest.mark.parametrize(
    ("operations", "expected"), [([UPDATE], False), ([CREDIT, UPDATE], True), ([CREDIT], False)]
)
def test_a_baseline_has_to_list_both_steps(operations, expected):
    report = report_of(undoing_both_only_before_the_read)
    assert is_known(report, "missing-compensation", *operations) == expected


def test_a_baseline_may_have_the_former_name_of_the_first_step(tmp_path):
    """Release 0.3.0 went by the method, and called the first request `update_note`."""
    created = returning(with_fields("id"), "201")
    paths = {
        "/notes": {"put": created | {"operationId": "createNotes"}, "get": returning(with_fields("id"))},
        "/notes/{id}": {"delete": created},
        "/charges": {"post": created},
        "/charges/{id}": {"delete": created},
    }

    @explore(systems=[rest(URL, openapi=document(tmp_path, paths))], level="basic")
    def test():
        send("PUT", "/notes", text="paid")
        send("POST", "/charges", amount=500)
        send("GET", "/notes")

    report = build([Outcome(attempt(test))])
    assert operations_of(missing_compensation(report)) == ["shop.create_charge", "shop.create_note"]
    assert is_known(report, "missing-compensation", "shop.update_note", "shop.create_charge")


class Shop:
    async def reserve(self, item):
        return f"reservation-{item}"

    async def charge(self, amount):
        return f"charge-{amount}"

    async def pack(self, item):
        return f"parcel-{item}"

    async def cancel(self, id_):
        pass


async def order():
    """Roll back after any error but a cancellation."""
    shop, done = Shop(), []
    try:
        done.append(await shop.reserve("lamp"))
        done.append(await shop.charge(500))
        done.append(await shop.pack("lamp"))
    except Exception:
        for id_ in reversed(done):
            await shop.cancel(id_)
        raise


def test_an_unhandled_cancellation_is_critical_if_it_leaves_money():
    shop = observed(Shop, writes=[write(name, undo="cancel") for name in ("reserve", "charge", "pack")])

    @explore(saga=order, systems=[shop], level="basic", families=["cancel"])
    async def test():
        await order()

    report = build([Outcome(attempt(test))])
    (problem,) = report.scenarios[0].problems
    assert (problem.id, problem.severity) == ("unhandled-cancellation", "critical")
    assert operations_of(problem) == ["shop.charge", "shop.reserve"]
    assert not is_known(report, problem.id, "shop.charge")
