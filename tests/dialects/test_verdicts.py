"""With a dialect, a buggy saga fails and its fix passes."""

import logging
import smtplib
import time
from contextlib import nullcontext, suppress

import pytest
import stripe
from fastapi import FastAPI, Request
from fastapi.testclient import TestClient
from tests.campaigns import explored, fixes_of, problems, text_of
from tests.dialects.support import CARD, billing, formance, hubspot, letter, send_letter
from tests.messages import assert_any_message

from sagaproof import explore

log = logging.getLogger(__name__)
DIALECTS = {"billing": "stripe", "crm": "hubspot", "ledger": "formance", "mail": "smtp"}
intents, invoices = billing.payment_intents, billing.invoices
UPSERT = {"id": "ada@example.com", "idProperty": "email", "properties": {}}
POSTING = {"source": "world", "destination": "users:1", "amount": 100, "asset": "USD/2"}


def draft():
    invoice = invoices.create({"customer": "cus_7"}).id
    billing.invoice_items.create({"customer": "cus_7", "invoice": invoice, "amount": 900})
    return invoice


def refund(payment):
    billing.refunds.create({"payment_intent": payment})


def refund_invoice(invoice):
    refund(invoices.retrieve(invoice, {"expand": ["payments"]}).payments.data[0].payment.payment_intent)


def balance(amount):
    billing.customers.balance_transactions.create("cus_7", {"amount": amount, "currency": "usd"})


def credit(invoice, how):
    billing.credit_notes.create({"invoice": invoice, "amount": 900, how: 900})


def update_deal(**properties):
    hubspot("deals").update("4921", {"properties": properties})


def post(posting=POSTING):
    request = {"ledger": "main", "v2_post_transaction": {"metadata": {}, "postings": [posting]}}
    return formance().create_transaction(request=request).v2_create_transaction_response.data.id


STEPS = {
    "charge": (lambda: intents.create(CARD).id, refund),
    "charge by its id": (
        lambda: intents.create(CARD).latest_charge,
        lambda one: billing.refunds.create({"charge": one}),
    ),
    "old charge": (
        lambda: billing.charges.create({"amount": 900, "currency": "usd", "customer": "cus_7"}).id,
        lambda one: billing.refunds.create({"charge": one}),
    ),
    "confirm": (lambda: intents.confirm(intents.create({**CARD, "confirm": False}).id).id, refund),
    "authorize": (lambda: intents.create({**CARD, "capture_method": "manual"}).id, intents.cancel),
    "authorize and capture": (
        lambda: intents.capture(intents.create({**CARD, "capture_method": "manual"}).id).id,
        refund,
    ),
    "capture": (lambda: intents.capture("pi_held").id, refund),
    "customer": (lambda: billing.customers.create().id, billing.customers.delete),
    "metadata": (
        lambda: billing.customers.update("cus_7", {"metadata": {"plan": "pro"}}).id,
        lambda one: billing.customers.update(one, {"metadata": {"plan": ""}}),
    ),
    "credit": (lambda: balance(-100), lambda _: balance(100)),
    "debit": (lambda: balance(100), lambda _: balance(-100)),
    "pending item": (
        lambda: billing.invoice_items.create({"customer": "cus_7", "amount": 900}).id,
        billing.invoice_items.delete,
    ),
    "draft": (draft, invoices.delete),
    "open invoice": (lambda: invoices.finalize_invoice(draft()).id, invoices.void_invoice),
    "paid invoice": (lambda: invoices.pay(invoices.finalize_invoice(draft()).id).id, refund_invoice),
    "paid draft": (lambda: invoices.pay(draft()).id, lambda one: credit(one, "refund_amount")),
    "old invoice": (lambda: invoices.pay("in_open").id, refund_invoice),
    "credited invoice": (lambda: invoices.pay("in_open").id, lambda one: credit(one, "credit_amount")),
    "credit note": (
        lambda: billing.credit_notes.create({"invoice": "in_open", "amount": 100}).id,
        billing.credit_notes.void_credit_note,
    ),
    "deal": (
        lambda: hubspot("deals").create({"properties": {}}).id,
        lambda one: hubspot("deals").archive(one),
    ),
    "stage": (
        lambda: update_deal(dealstage="77", paid="yes"),
        lambda _: update_deal(dealstage="appointmentscheduled", paid=""),
    ),
    "upsert": (
        lambda: hubspot("contacts", "batch_api").upsert({"inputs": [UPSERT]}).results[0].id,
        lambda one: hubspot("contacts").archive(one),
    ),
    "opposite postings": (post, lambda _: post({**POSTING, "source": "users:1", "destination": "world"})),
    "transaction": (post, lambda one: formance().revert_transaction(request={"ledger": "main", "id": one})),
}


def set_up(world):
    world.billing.add_customer("cus_7")
    world.billing.add_credit(amount=100)
    world.billing.add_payment("pi_held", status="authorized")
    world.billing.add_invoice("in_open", total=900)
    world.crm.add_order("4921", total=900)


@pytest.mark.parametrize("compensates", [True, False])
@pytest.mark.parametrize("step", STEPS)
def test_a_step_needs_its_compensation(step, compensates):
    do, undo = STEPS[step]

    @explore(dialects=DIALECTS, level="strict")
    def test(world):
        set_up(world)
        made = do()
        try:
            send_letter()
        except smtplib.SMTPDataError:
            if compensates:
                undo(made)
            return "compensated"
        return "completed"

    campaign = explored(test, "mail.send.1=422")

    assert bool(campaign.findings) is not compensates, text_of(campaign)


def ids(campaign):
    return {one.partition(":")[0] for one in problems(campaign)}


def campaign_of(saga, **options):
    @explore(dialects=DIALECTS, level="basic", **options)
    def test(world):
        world.crm.make_unique("order_id")
        return saga()

    return explored(test)


def create_deal(properties, find):
    for _ in range(2):
        try:
            return hubspot("deals").create({"properties": properties}, _request_timeout=3) and None
        except Exception:
            log.exception("the deal of order 7 may exist")
            if find():
                return None
    raise RuntimeError


def search():
    filters = [{"propertyName": "dealname", "operator": "EQ", "value": "7"}]
    return hubspot("deals", "search_api").do_search({"filterGroups": [{"filters": filters}]}).results


def test_a_search_does_not_prevent_a_duplicate_unless_it_waits():
    hasty = campaign_of(lambda: create_deal({"dealname": "7"}, search))
    patient = campaign_of(lambda: create_deal({"dealname": "7"}, lambda: time.sleep(6) or search()))
    unique = campaign_of(lambda: create_deal({"order_id": "7"}, lambda: hubspot("deals").get_page().results))

    assert (ids(hasty), ids(patient), ids(unique)) == ({"duplicate-write"}, set(), set())
    assert_any_message(fixes_of(hasty), "HubSpot", "crm.create_deal")


@pytest.mark.parametrize(("key", "expected"), [(None, {"duplicate-write"}), ("order-7", set())])
def test_a_redelivery_needs_a_key_of_its_own_although_the_sdk_makes_one_up(key, expected):
    def saga():
        stripe.PaymentIntent.create(**CARD, idempotency_key=key)

    assert {
        one.replace("redelivery", "duplicate-write") for one in ids(campaign_of(saga, redeliver=saga))
    } == expected


def test_a_second_unconfirmed_intent_is_harmless():
    def saga():
        for is_last in (False, True):
            with suppress(*() if is_last else [stripe.StripeError]):
                intents.create({"amount": 900, "currency": "usd"})
                return

    assert not campaign_of(saga).findings


def test_best_effort_covers_every_stage_of_smtp():
    def saga():
        intents.create(CARD)
        with suppress(OSError):
            send_letter()

    strict = campaign_of(saga)

    assert not campaign_of(saga, best_effort=["mail.send"]).findings
    assert ids(strict) == {"ignored-failure"}
    assert text_of(strict).count("best_effort=") == text_of(strict).count('best_effort=["mail.send"]') == 1


def test_an_ignored_refusal_of_one_recipient_is_found():
    def send(to="ada@example.com, kim@example.com"):
        with smtplib.SMTP("smtp.example.com", local_hostname="shop", timeout=5) as server:
            return server.send_message(letter(to))

    def retrying():
        for to in send():
            send(to)

    def checking():
        if refused := send():
            log.error("not sent to %s", refused)
            raise smtplib.SMTPRecipientsRefused(refused)

    assert ids(campaign_of(lambda: [send(), None][1])) == {"ignored-failure"}
    assert not campaign_of(checking).findings
    assert not campaign_of(retrying).findings


@pytest.mark.parametrize("step", ["authorize and capture", "draft", "open invoice", "paid draft"])
@pytest.mark.parametrize("is_logged", [True, False])
def test_a_failed_compensation_covers_the_earlier_calls_for_its_object(step, is_logged):
    do, undo = STEPS[step]
    last = {
        "authorize and capture": "refund_payment",
        "draft": "delete_invoice",
        "open invoice": "void_invoice",
    }

    @explore(dialects=DIALECTS, level="standard")
    def test(world):
        set_up(world)
        made = do()
        try:
            send_letter()
        except OSError:
            try:
                undo(made)
            except stripe.StripeError:
                if is_logged:
                    log.exception("%s is left", made)
            raise

    campaign = explored(test, f"mail.connect.1=422,billing.{last.get(step, 'credit_paid_invoice')}.1=503")

    assert ids(campaign) == (set() if is_logged else {"silent-compensation-failure"})


@pytest.mark.parametrize("is_logged", [True, False])
def test_a_failed_read_excuses_the_compensation_that_depends_on_it(is_logged):
    @explore(dialects=DIALECTS, level="standard")
    def test():
        intent = intents.create({**CARD, "capture_method": "manual"}).id
        try:
            intents.capture(intent)
        except stripe.StripeError:
            try:
                (refund if intents.retrieve(intent).status == "succeeded" else intents.cancel)(intent)
            except stripe.StripeError:
                if is_logged:
                    log.exception("the payment of order 7 may be left")
            raise

    campaign = explored(test, "billing.capture_payment.1=outage")

    assert ids(campaign) == (set() if is_logged else {"missing-escalation"})


@pytest.mark.parametrize("is_entered", [False, True])
@pytest.mark.parametrize("remembers", [True, False])
def test_a_webhook_endpoint_must_ignore_a_second_delivery(remembers, is_entered):
    app, seen, verified = FastAPI(), set(), []

    @app.post("/webhook")
    async def webhook(request: Request):
        event = stripe.Webhook.construct_event(
            await request.body(), request.headers["stripe-signature"], "whsec_x"
        )
        verified.append(event.id)
        if not (remembers and event.id in seen):
            seen.add(event.id)
            send_letter()

    def pay():
        intents.create(CARD)

    def deliver(event):
        client.post("/webhook", content=event.body, headers=event.headers("whsec_x")).raise_for_status()

    @explore(saga=pay, dialects=DIALECTS, systems=[], families=["+event"])
    def test(world):
        seen.clear()
        world.on_event(deliver, "payment_intent.succeeded")
        pay()

    client = TestClient(app)
    with client if is_entered else nullcontext():
        campaign = explored(test, "billing.events.1=event-twice")

    assert verified
    assert ids(campaign) == (set() if remembers else {"duplicate-write"})
