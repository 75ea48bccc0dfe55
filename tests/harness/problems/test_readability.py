"""A problem has one id, points at the step, shows its evidence, and has a short fix."""

import itertools
import logging
import re
from contextlib import suppress

import pytest
from tests.campaigns import attempt, error_of, explored, problems

from sagaproof import ToolError, explore
from sagaproof._checks import catalogue
from sagaproof._checks.fate.record import Repeat
from sagaproof._checks.mistakes import Mistake
from sagaproof._model.fault import CALLABLE
from sagaproof._model.operation import EffectClass, Operation, Vendor
from sagaproof._problems.advice import advice_for
from sagaproof._problems.cause import Cause, Conduct, Order
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.html.page import as_html
from sagaproof._report.schema import Report
from sagaproof._report.text.card import problem_card
from sagaproof._report.text.lines import problems_text
from sagaproof._report.text.markdown import as_markdown
from sagaproof._search.expected_findings import Outcome


def part_of(test, plan=None):
    return build_scenario(Outcome(attempt(test, plan)))


def sentences(text):
    return len(re.findall(r"[.?](?: |$)", text.replace("...", "")))


# The arrow


def send(call, arguments):
    return call(**arguments)


def with_retries(call, **arguments):
    with suppress(TimeoutError):
        return send(call, arguments)
    return send(call, arguments)


def client(call, **arguments):
    return with_retries(call, **arguments)


@explore(level="basic")
def refund_through_three_helpers(world):
    world.billing.add_customer("cus_7")
    client(world.direct.billing.issue_credit, customer="cus_7", amount=900)
    client(world.direct.mail.send, to="kim@acme.test", subject="Credited", body="Sorry")
    return "completed"


@pytest.mark.parametrize(
    ("plan", "problem"),
    [("billing.issue_credit.1=lost", "duplicate-write"), ("mail.send.1=422", "missing-compensation")],
)
def test_the_arrow_passes_every_helper_that_other_steps_share(plan, problem):
    [found] = part_of(refund_through_three_helpers, plan).problems
    assert found.id == problem
    assert [one.source.partition(",")[0] for one in found.locations] == [
        "client(world.direct.billing.issue_credit"
    ]


def test_the_arrow_passes_a_helper_although_the_run_has_one_call():
    @explore(level="basic")
    def credit(world):
        world.billing.add_customer("cus_7")
        client(world.direct.billing.issue_credit, customer="cus_7", amount=900)

    [found] = part_of(credit, "billing.issue_credit.1=lost").problems
    assert found.locations[0].source.startswith("client(world.direct.billing.issue_credit")


def test_the_arrow_stays_in_a_rollback_that_is_called_for_several_reasons():
    @explore(level="basic")
    def refund(world):
        world.billing.add_customer("cus_7")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=900)["id"]

        def roll_back(reason):
            logging.getLogger("app").info(reason)
            with suppress(ToolError):
                world.direct.billing.reverse_credit(credit_id=credit)
            return "compensated"

        try:
            world.direct.mail.send(to="kim@acme.test", subject="Credited", body="Sorry")
        except ToolError:
            return roll_back("rejected")
        except ConnectionError:
            return roll_back("refused")
        return "completed"

    [found] = part_of(refund, "mail.send.1=422,billing.reverse_credit.1=503").problems
    assert found.locations[0].source.startswith("world.direct.billing.reverse_credit(")


def test_the_arrow_stays_in_a_function_that_serves_one_step():
    def credit(world):
        world.direct.billing.issue_credit(customer="cus_7", amount=900)

    @explore(level="basic")
    def refund(world):
        world.billing.add_customer("cus_7")
        credit(world)
        world.direct.mail.send(to="kim@acme.test", subject="Credited", body="Sorry")

    [found] = part_of(refund, "mail.send.1=422").problems
    assert found.locations[0].source.startswith("world.direct.billing.issue_credit(")


# The timeline


@explore(level="basic")
def long_rollback_that_skips_the_middle(world):
    world.billing.add_customer("cus_7")
    world.crm.add_ticket("9104")
    billing, credits_ = world.direct.billing, []
    for amount in range(1, 31):
        credits_.append(billing.issue_credit(customer="cus_7", amount=amount)["id"])
        world.direct.crm.get_ticket(ticket_id="9104")
    try:
        world.direct.mail.send(to="kim@acme.test", subject="Credited", body="Sorry")
    except ToolError:
        for credit in reversed(credits_):
            if credit not in {"cr_11", "cr_14", "cr_17", "cr_20"}:
                billing.reverse_credit(credit_id=credit)
        return "compensated"
    return "completed"


@pytest.mark.parametrize("verbose", [False, True])
def test_no_timeline_omits_an_effect_that_is_left_or_the_fault(verbose):
    part = part_of(long_rollback_that_skips_the_middle, "mail.send.1=422")
    problem = part.problems[0]
    [finding] = [one for one in part.findings if one.check == "compensated-is-clean"]
    card = problem_card(problem.model_copy(update={"example": finding}), width=80, verbose=verbose)
    rows = [line for line in card if re.match(r" +\d+ ", line)]
    assert len(rows) < 30
    for needed in ("cr_11", "cr_14", "cr_17", "cr_20", "mail.send"):
        assert any(needed in row for row in rows), needed


def test_a_series_of_like_rows_is_shown_by_its_ends():
    @explore(level="basic")
    def no_rollback(world):
        world.billing.add_customer("cus_7")
        for amount in range(1, 41):
            world.direct.billing.issue_credit(customer="cus_7", amount=amount)
        world.direct.mail.send(to="kim@acme.test", subject="Credited", body="Sorry")

    part = part_of(no_rollback, "mail.send.1=422")
    [finding] = [one for one in part.findings if one.check == "no-silent-residue"]
    card = problem_card(part.problems[0].model_copy(update={"example": finding}), width=80, verbose=False)
    assert len(card) <= 24
    assert {"cr_1", "cr_2", "cr_40"} <= set(" ".join(card).split())


# The fix

OPERATIONS = [
    None,
    *(
        Operation("shop", "buy", cls, keyed=keyed, traits=frozenset(traits))
        for cls in (EffectClass.COMPENSABLE, EffectClass.IRREVERSIBLE)
        for keyed in (False, True)
        for traits in ((), ("mail", "bulk"), (CALLABLE,))
    ),
    Operation("shop", "buy", EffectClass.REVERSIBLE, restores=("orders", "*")),
    Operation(
        "shop",
        "buy",
        EffectClass.COMPENSABLE,
        keyed=False,
        vendor=Vendor("Shop", frozenset(), 422, "", "POST /orders", is_assumed=True),
    ),
]
FLAGS = [name for name, default in Conduct._field_defaults.items() if default is False]
CONDUCTS = [
    *(Conduct(repeat=repeat) for repeat in Repeat),
    *(
        Conduct(order=order, **dict.fromkeys(flags, True))
        for order in Order
        for count in (0, 1, 2)
        for flags in itertools.combinations(FLAGS, count)
    ),
]


@pytest.mark.parametrize("mistake", Mistake)
def test_a_fix_has_at_most_three_sentences(mistake):
    fixes = set()
    # Strict has the longest advice on how to report a failure.
    for operation, conduct, engine in itertools.product(OPERATIONS, CONDUCTS, ("", "temporal")):
        operations = {} if operation is None else {operation.full: operation}
        fixes.add(
            advice_for(Cause(mistake, "shop.buy", conduct=conduct), operations, "strict", engine=engine)
        )
    assert [fix for fix in fixes if not 1 <= sentences(fix) <= 3] == []
    assert [fix for fix in fixes if re.search(r"{(?!operations})\w+}", fix)] == []


def test_a_fix_is_about_the_run_that_is_shown():
    @explore(level="basic")
    def refund(world):
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=900)["id"]
        world.direct.crm.set_ticket_status(ticket_id="9104", status="solved")
        try:
            world.direct.mail.send(to="kim@acme.test", subject="Credited", body="Sorry")
        except ToolError:
            world.direct.billing.reverse_credit(credit_id=credit)
            raise

    [problem] = [one for one in part_of(refund).problems if one.id == "missing-compensation"]
    assert [one.operation for one in problem.locations] == ["billing.issue_credit", "crm.set_ticket_status"]
    assert "billing.reverse_credit" in problem.fix
    assert "crm." not in problem.fix


# The ids


def slugs_in(text):
    return {check.slug for check in catalogue.ALL} & set(re.findall(r"[\w-]+", text))


def test_checks_are_named_only_in_one_line_of_a_verbose_card():
    part = part_of(refund_through_three_helpers)
    assert slugs_in("\n".join(problems_text(part, verbosity=0))) == set()
    assert slugs_in(as_markdown(Report(scenarios=(part,)))) == set()
    lines = problems_text(part, verbosity=2, width=200)
    assert {line.split()[0] for line in lines if slugs_in(line)} == {"checks"}


def test_the_html_card_of_a_problem_explains_that_problem():
    part = part_of(refund_through_three_helpers)
    page = as_html(Report(scenarios=(part,)))
    assert set(re.findall(r"sagaproof explain ([\w-]+)", page)) == {one.id for one in part.problems}


def test_the_coverage_figures_come_before_the_problems():
    page = as_html(Report(scenarios=(part_of(refund_through_three_helpers),))).partition("<body")[2]
    assert page.index("cells covered") < page.index("duplicate-write")


def test_skipping_a_problem_like_a_check_says_how_to_accept_it():
    @explore(level="basic", skip_checks={"duplicate-write": "known"})
    def refund(world):
        world.direct.mail.send(to="kim@acme.test", subject="Credited", body="Sorry")

    assert 'accept={"duplicate-write"' in error_of(refund)


def test_escalating_instead_of_compensating_after_a_rejected_pivot_is_no_false_outcome():
    @explore(level="basic")
    def refund(world):
        world.billing.add_customer("cus_7")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=900)["id"]
        try:
            world.direct.mail.send(to="kim@acme.test", subject="Credited", body="Sorry")
        except ToolError as error:
            world.direct.desk.open_case(title="Stuck", package={"credit": credit, "error": str(error)})
            return "escalated"
        return "completed"

    assert problems(explored(refund, "mail.send.1=422")) == {"missing-compensation"}


def test_a_reported_rollback_after_one_mail_and_a_failed_one_is_about_the_pivot():
    @explore(level="basic")
    def notify(world):
        try:
            for subject in ("Credited", "Closed"):
                world.direct.mail.send(to="kim@acme.test", subject=subject, body="Sorry")
        except ToolError:
            return "compensated"
        return "completed"

    assert problems(explored(notify, "mail.send.2=503")) == {"compensation-after-pivot"}


def test_a_step_that_was_logged_instead_of_compensated_is_called_that():
    @explore(level="basic")
    def book(world):
        world.ledger.add_account("goodwill")
        world.ledger.add_account("cash")
        world.crm.add_ticket("9104")
        transfer = world.direct.ledger.post_transfer(debit="goodwill", credit="cash", amount=5)["id"]
        try:
            world.direct.crm.set_ticket_status(ticket_id="9104", status="solved")
        except ToolError:
            logging.getLogger("app").exception("%s is left", transfer)
            raise

    [problem] = part_of(book, "crm.set_ticket_status.1=422").problems
    assert "only logged" in problem.example.says
    assert problem.example.timeline[0].remark == "tr_1"
