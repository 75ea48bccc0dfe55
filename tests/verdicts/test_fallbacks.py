"""A saga that gives an attempt up, and gets the same work done in another way."""

# ruff: noqa: ARG002  # the arguments of a service are read from its calls

import logging
import sqlite3
import time
from contextlib import closing, suppress
from typing import ClassVar

import hypothesis
import pytest
from tests.campaigns import explored, fixes_of, problems, text_of

from sagaproof import AgentMachine, Script, ToolCall, ToolError, database, explore, observed, write
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.text.checked import report_line
from sagaproof._search.expected_findings import Outcome
from sagaproof.errors import UsageError
from sagaproof.machine import IfFailed

log = logging.getLogger("fallbacks")
log.propagate = False


class Refused(Exception):
    pass


class InDoubt(Exception):
    pass


ERRORS = {
    "status": lambda status: Refused() if status < 500 else InDoubt(),
    "timeout": InDoubt,
    "connection": Refused,
}


class Shop:
    """It refuses nothing, unless a test closes a carrier."""

    closed = ()

    def hold(self, sku):
        return f"hold_{sku}"

    def release(self, hold): ...

    def authorize(self, card, amount):
        return "auth_1"

    def void(self, authorization): ...

    def settle(self, authorization): ...

    def charge(self, card, amount):
        return f"charge_{card}"

    def refund(self, charge): ...

    def debit(self, wallet, amount):
        return "debit_1"

    def credit(self, debit): ...

    def quote(self, carrier):
        return {"id": f"quote_{carrier}"}

    def address(self, customer):
        return "Main Street"

    def label(self, carrier):
        return f"label_{carrier}"

    def discard(self, label): ...

    def ship(self, label):
        if label in self.closed:
            raise Refused

    def send_mail(self, to, text): ...

    def add_note(self, order, text): ...

    def page(self, text): ...


class Backup:
    def charge(self, card, amount):
        return "other_1"

    def refund(self, charge): ...


WRITES = [
    write("hold", undo="release"),
    write("authorize", undo="void"),
    write("settle", effect="irreversible"),
    write("charge", undo="refund"),
    write("debit", undo="credit"),
    write("label", undo="discard"),
    write("ship", effect="irreversible"),
    write("send_mail", effect="irreversible"),
    write("add_note"),
    write("page", alert=True),
]
SHOP = observed(Shop, writes=WRITES, reads=["quote", "address"], errors=ERRORS)
BACKUP = observed(Backup, writes=[write("charge", undo="refund")], errors=ERRORS)


def campaign_of(saga, plan=None, shop=Shop, **options):
    @explore(saga=saga, **{"systems": [SHOP], **options})
    def test():
        saga(shop())

    return explored(test, plan)


def undo(call, ref):
    try:
        call(ref)
    except Refused, InDoubt:
        log.exception("%s is left", ref)


def pay(instead, catches=Refused):
    def saga(shop):
        try:
            shop.charge("visa", 300)
        except catches:
            instead(shop)

    return saga


@pytest.mark.parametrize(
    ("instead", "expected"),
    [
        (lambda shop: shop.charge("amex", 300), set()),
        (lambda shop: shop.charge("amex", 310), set()),
        (lambda _: Backup().charge("visa", 300), set()),
        (lambda shop: shop.charge("visa", 30), {"ignored-failure"}),
        (lambda shop: shop.charge("", 300), {"ignored-failure"}),
        (lambda shop: shop.debit("w-7", 300), {"ignored-failure"}),
    ],
    ids=["other card", "other card and price", "other service", "other amount", "no card", "other operation"],
)
def test_the_same_operation_for_another_object_is_a_fallback(instead, expected):
    assert problems(campaign_of(pay(instead), systems=[SHOP, BACKUP])) == expected


def test_the_fix_prints_the_declaration_with_which_another_operation_passes():
    saga = pay(lambda shop: shop.debit("w-7", 300))
    [fix] = fixes_of(campaign_of(saga))
    assert 'fallbacks={"shop.charge": "shop.debit"}' in fix
    assert "best_effort" not in fix
    assert not problems(campaign_of(saga, fallbacks={"shop.charge": "shop.debit"}))


@pytest.mark.parametrize(
    "instead",
    [lambda shop: shop.add_note("o-7", "to be paid later"), lambda shop: shop.send_mail("ops", "no payment")],
    ids=["note", "mail"],
)
def test_no_declaration_is_printed_for_a_note(instead):
    campaign = campaign_of(pay(instead))
    assert problems(campaign) == {"ignored-failure"}
    assert "fallbacks=" not in text_of(campaign)


def test_an_alert_replaces_nothing_even_if_it_is_declared_to():
    def saga(shop):
        pay(lambda shop: shop.page("charge failed"))(shop)
        return {"paid": True}

    assert problems(campaign_of(saga, fallbacks={"shop.charge": "shop.*"})) == {"ignored-failure"}


@pytest.mark.parametrize(
    ("text", "expected"), [("Your order is on its way", set()), ("The mail failed", {"ignored-failure"})]
)
def test_a_mail_to_someone_else_is_no_fallback_if_it_is_about_the_failure(text, expected):
    def saga(shop):
        try:
            shop.send_mail("kim@acme.test", "Your order is on its way")
        except Refused:
            shop.send_mail("office@acme.test", text)

    assert problems(campaign_of(saga)) == expected


def test_falling_back_while_in_doubt_is_a_problem_however_it_is_reported():
    def instead(shop):
        log.error("charge_visa may exist")
        shop.page("charge charge_visa may exist")
        shop.charge("amex", 300)

    campaign = campaign_of(pay(instead, (Refused, InDoubt)))
    assert problems(campaign) == {"unknown-outcome"}
    assert "fall back only after a definite rejection" in fixes_of(campaign)[0]


def test_at_least_once_accepts_a_second_way_while_the_first_is_in_doubt():
    saga = pay(lambda shop: shop.charge("amex", 300), (Refused, InDoubt))
    assert not problems(campaign_of(saga, delivery={"shop.charge": "at-least-once"}))


@pytest.mark.parametrize(("voids", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_one_declared_step_replaces_all_steps_of_the_first_way(voids, expected):
    def saga(shop):
        try:
            authorization = shop.authorize("visa", 300)
            try:
                shop.settle(authorization)
            except Refused:
                if voids:
                    undo(shop.void, authorization)
                raise
        except Refused:
            shop.debit("w-7", 300)

    declared = {"shop.authorize": "shop.debit", "shop.settle": "shop.debit"}
    assert problems(campaign_of(saga, fallbacks=declared)) == expected
    assert f"fallbacks={declared}".replace("'", '"') in " ".join(
        fixes_of(campaign_of(saga, "shop.authorize.1=422"))
    )


def test_a_fallback_does_not_make_up_for_an_earlier_step_that_was_compensated_too():
    def saga(shop):
        hold = shop.hold("mug")
        try:
            shop.charge("visa", 300)
        except Refused:
            shop.release(hold)
            shop.charge("amex", 300)

    assert problems(campaign_of(saga, "shop.charge.1=422")) == {"resumed-after-rollback"}


def test_a_chain_of_declarations_reaches_the_third_way():
    def instead(shop):
        try:
            shop.debit("w-7", 300)
        except Refused:
            shop.authorize("amex", 300)

    chain = {"shop.charge": "shop.debit", "shop.debit": ["shop.authorize"]}
    assert not problems(campaign_of(pay(instead), fallbacks=chain))
    assert problems(campaign_of(pay(instead), fallbacks={"shop.charge": "shop.debit"})) == {"ignored-failure"}


@pytest.mark.parametrize("level", ["basic", "standard", "strict"])
def test_the_compensation_of_a_fallback_gets_a_fault_at_every_level(level):
    def saga(shop):
        charge = debit = None
        try:
            charge = shop.charge("visa", 300)
        except Refused:
            debit = shop.debit("w-7", 300)
        try:
            shop.ship("label_1")
        except Refused:
            if charge:
                shop.refund(charge)
            else:
                with suppress(Refused):
                    shop.credit(debit)
            raise

    campaign = campaign_of(saga, level=level, families=["rejection"], fallbacks={"shop.charge": "shop.debit"})
    assert "silent-compensation-failure" in problems(campaign)
    assert {len(one.plan) for one in campaign.findings if one.check == "no-silent-undo-failure"} == {3}


def test_a_step_in_an_error_handler_gets_a_fault_too():
    def saga(shop):
        hold = shop.hold("mug")
        try:
            shop.charge("visa", 300)
        except Refused, InDoubt:
            shop.add_note("o-7", "payment refused")
            undo(shop.release, hold)
            raise

    campaign = campaign_of(saga, best_effort=["shop.add_note"])
    assert problems(campaign) == {"missing-compensation"}
    assert all("shop.add_note" in str(finding.plan) for finding in campaign.findings)


def test_a_loop_over_many_providers_does_not_lead_to_ever_longer_plans():
    def saga(shop):
        for card in range(12):
            with suppress(Refused):
                return shop.charge(f"card-{card}", 300)
        raise Refused

    campaign = campaign_of(saga)
    assert not problems(campaign)
    assert campaign.runs < 30


def test_a_failed_quote_leads_to_another_carrier():
    def saga(shop):
        quotes = []
        for carrier in ("dhl", "ups"):
            with suppress(Refused, InDoubt):
                quotes.append(shop.quote(carrier)["id"])
        shop.label(quotes[0])

    assert not problems(campaign_of(saga))


def test_a_default_for_a_value_that_could_not_be_read_is_no_fallback():
    def saga(shop):
        address = "unknown"
        with suppress(Refused, InDoubt):
            address = shop.address("kim")
        shop.label(address)

    assert problems(campaign_of(saga)) == {"ignored-failure"}


@pytest.mark.parametrize(("discards", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_a_fallback_that_the_mock_causes_without_any_fault(discards, expected):
    def saga(shop):
        for carrier in ("dhl", "ups"):
            label = shop.label(carrier)
            try:
                return shop.ship(label)
            except Refused:
                if discards:
                    undo(shop.discard, label)
        raise Refused

    def without_dhl():
        shop = Shop()
        shop.closed = ("label_dhl",)
        return shop

    assert problems(campaign_of(saga, shop=without_dhl)) == expected


@pytest.mark.parametrize(
    ("bug", "expected"),
    [(None, set()), ("keeps row", {"rows-left-behind"}), ("skips update", {"false-outcome"})],
)
def test_the_rows_of_a_fallback_may_have_other_values_but_not_be_more_or_fewer(bug, expected):
    @explore(level="basic", systems=[SHOP, database(lambda world: world.path / "shop.db")])
    def test(world):
        world.db.execute("CREATE TABLE payments (id INTEGER PRIMARY KEY, card TEXT, status TEXT)")

        def execute(statement, *values):
            with closing(sqlite3.connect(world.path / "shop.db")) as connection, connection:
                connection.execute(statement, values)

        for card in ("visa", "amex"):
            execute("INSERT INTO payments (card, status) VALUES (?, 'pending')", card)
            try:
                Shop().charge(card, 300)
            except Refused:
                if bug != "keeps row":
                    execute("UPDATE payments SET status = 'failed' WHERE card = ?", card)
                continue
            if bug != "skips update" or card == "visa":
                execute("UPDATE payments SET status = 'paid' WHERE card = ?", card)
            return

    assert problems(explored(test, "shop.charge.1=422")) == expected


class PayingTools:
    """Its one tool charges a second customer if the first is rejected."""

    def __init__(self, world, silent_for):
        self.billing, self.silent_for, self.payments = world.direct.billing, silent_for, []
        for customer in ("cus_1", "cus_2"):
            world.billing.add_customer(customer)

    def call(self, _tool, _args, call_id):
        try:
            return self.charge("cus_1", call_id)
        except ToolError:
            return self.charge("cus_2", call_id)

    def charge(self, customer, call_id):
        payment = self.billing.charge(customer=customer, amount=300, key=call_id + customer)
        self.payments.append((customer, payment["id"]))
        return "paid"

    def finish(self):
        return "completed"

    def give_up(self):
        for customer, payment in reversed(self.payments):
            try:
                self.billing.refund_payment(payment_id=payment)
            except ToolError:
                if customer != self.silent_for:
                    log.exception("%s is left", payment)
        raise RuntimeError("gave up")


def machine_of(make, *families):
    class Paying(AgentMachine):
        systems = ("billing",)
        tools: ClassVar = {"pay": {}}
        options: ClassVar = {"level": "basic", "families": ["rejection", *families]}
        agent = staticmethod(make)

    Paying.TestCase.settings = hypothesis.settings(max_examples=1, stateful_step_count=3, derandomize=True)
    return Paying.TestCase()


def test_a_machine_fails_the_compensation_of_a_fallback_inside_a_tool():
    machine_of(lambda world: PayingTools(world, silent_for=None)).runTest()
    with pytest.raises(AssertionError, match="silent-compensation-failure"):
        machine_of(lambda world: PayingTools(world, silent_for="cus_2")).runTest()


def test_a_step_that_the_model_requests_after_a_refusal_is_no_fallback():
    class Tools:
        def __init__(self, world):
            self.direct = world.direct

        def call(self, tool, args, call_id):
            if tool == "mail":
                return self.direct.mail.send(**args, subject="Order", body="Ready", key=call_id)
            return self.direct.billing.create_customer(**args, email="kim@acme.test", key=call_id)

        def finish(self):
            return "completed"

        def give_up(self):
            raise RuntimeError("gave up")

    calls = (
        ToolCall("customer", {"name": "Kim"}, "c1"),
        ToolCall("mail", {"to": "cus_1"}, "c2", IfFailed.GO_ON),
        ToolCall("customer", {"name": "Bo"}, "c3"),
    )

    @explore(agent=Tools, scripts=[Script("two customers", calls, is_cut=False)], faults=0)
    def test(world): ...

    assert not problems(explored(test))


def test_a_pass_names_the_steps_that_best_effort_leaves_unjudged():
    def saga(shop):
        shop.charge("visa", 300)
        with suppress(Refused, InDoubt):
            shop.send_mail("kim@acme.test", "Thanks")

    scenario = build_scenario(Outcome(campaign_of(saga, best_effort=["*.send_*", "shop.add_note"])))
    assert report_line([scenario]).endswith("; best_effort= left shop.send_mail unjudged")


@pytest.mark.parametrize("value", [["shop.charge"], {"shop.charge": 3}, {"shop.charge": [""]}])
def test_fallbacks_must_map_operations_to_operations(value):
    with pytest.raises(UsageError, match="fallbacks"):
        campaign_of(pay(print), fallbacks=value)


def test_no_declaration_is_printed_for_the_work_of_another_service():
    def saga(shop):
        try:
            shop.charge("visa", 300)
        except Refused:
            shop.debit("wallet_1", 300)
        else:
            Backup().charge("fee", 5)

    campaign = campaign_of(saga, "shop.charge.1=422", systems=[SHOP, BACKUP])
    assert problems(campaign) == {"ignored-failure"}
    assert "fallbacks=" not in " ".join(fixes_of(campaign))


class KeyedTools:
    """A repeated call finds its payment by the key, unless it now takes the other way."""

    tools: ClassVar = {"pay": "an attribute of its own"}

    def __init__(self, world, remembers):
        self.billing, self.remembers = world.direct.billing, remembers
        self.customers, self.payments = ["cus_1", "cus_2"], {}
        for customer in self.customers:
            world.billing.add_customer(customer)

    def call(self, _tool, _args, _call_id):
        for customer in self.customers[:]:
            with suppress(ToolError):
                self.payments[customer] = self.billing.charge(customer=customer, amount=300, key=customer)
                if self.remembers:
                    self.customers = [customer]
                return "paid"
        raise Refused

    def finish(self):
        return "completed"

    def give_up(self):
        for payment in reversed(self.payments.values()):
            try:
                self.billing.refund_payment(payment_id=payment["id"])
            except ToolError:
                log.exception("%s is left", payment["id"])
        raise RuntimeError("gave up")


def test_a_repeated_tool_call_must_not_take_the_first_way_after_its_fallback():
    machine_of(lambda world: KeyedTools(world, remembers=True)).runTest()
    with pytest.raises(AssertionError, match=r"(?s)repeated-tool-call.*Record\s+which\s+way"):
        machine_of(lambda world: KeyedTools(world, remembers=False)).runTest()


def test_the_rollback_after_a_failed_fallback_gets_a_fault():
    def saga(shop):
        hold = shop.hold("mug")
        try:
            pay(lambda shop: shop.charge("amex", 300))(shop)
        except Refused:
            with suppress(Refused, InDoubt):
                shop.release(hold)
            raise

    assert "silent-compensation-failure" in problems(campaign_of(saga, families=["rejection"]))


class ForgetfulTools(KeyedTools):
    """It remembers a finished payment, but not that it has begun the second way."""

    def call(self, tool, args, call_id):
        return "paid" if self.payments else super().call(tool, args, call_id)


def test_a_tool_is_called_again_after_its_fallback_has_failed():
    machine = machine_of(lambda world: ForgetfulTools(world, remembers=True), "lost answer")
    with pytest.raises(AssertionError, match=r"Record\s+which\s+way"):
        machine.runTest()


def pay_in_fewer_steps(releases=True):
    """The first card needs a hold before its charge. The second needs none."""

    def saga(shop):
        try:
            hold = shop.hold("visa")
            try:
                shop.charge("visa", 300)
            except Refused, InDoubt:
                if releases:
                    undo(shop.release, hold)
                raise
        except Refused:
            shop.charge("amex", 300)

    return saga


def test_a_declaration_is_printed_for_a_step_that_the_other_way_does_without():
    fixes = " ".join(fixes_of(campaign_of(pay_in_fewer_steps())))
    assert 'fallbacks={"shop.hold": "shop.charge"}' in fixes
    assert "best_effort" not in fixes


@pytest.mark.parametrize(("releases", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_another_way_with_fewer_steps_is_judged_once_it_is_declared(releases, expected):
    campaign = campaign_of(pay_in_fewer_steps(releases), fallbacks={"shop.hold": "shop.charge"})
    assert problems(campaign) == expected


@pytest.mark.parametrize("fallbacks", [{}, {"shop.hold": "shop.charge"}], ids=["undeclared", "declared"])
def test_going_on_in_the_usual_way_is_no_way_with_fewer_steps(fallbacks):
    def saga(shop):
        with suppress(Refused):
            shop.hold("visa")
        shop.charge("visa", 300)

    campaign = campaign_of(saga, "shop.hold.1=422", fallbacks=fallbacks)
    assert problems(campaign) == {"ignored-failure"}
    assert "fallbacks=" not in text_of(campaign)


def test_going_on_without_an_id_is_no_way_with_fewer_steps():
    def saga(shop):
        label = None
        with suppress(Refused):
            label = shop.label("north")
        shop.ship(label)

    campaign = campaign_of(saga, "shop.label.1=422")
    assert problems(campaign) == {"ignored-failure"}
    assert "fallbacks=" not in text_of(campaign)


def test_a_step_that_is_left_out_although_no_call_failed_has_no_fallback():
    def saga(shop):
        deadline = time.monotonic() + 1
        shop.hold("visa")
        if time.monotonic() < deadline:
            shop.charge("visa", 300)

    campaign = campaign_of(saga, "shop.hold.1=slow")
    assert problems(campaign) == {"false-outcome"}
    assert "fallbacks=" not in text_of(campaign)
