"""What compensates a subscription, a catalogue entry or a payment for a connected account."""

import smtplib
import time

import pytest
import stripe
from tests.campaigns import explored, fixes_of, problems, text_of
from tests.dialects.stripe_support import DAY, add_shop, charged, checkout, payment_of, subscribe
from tests.dialects.support import CARD, billing, send_letter, speaking
from tests.messages import assert_any_message

from sagaproof import Table, explore, operation
from sagaproof_fakes import Billing
from sagaproof_fakes.billing.dialects.stripe import Stripe

DIALECTS = {"billing": "stripe", "mail": "smtp"}
SELLER = {"stripe_account": "acct_seller"}
OFF = {"active": False}


def cancel(subscription):
    billing.subscriptions.cancel(subscription.id)


def refund(subscription):
    billing.refunds.create({"payment_intent": payment_of(subscription.latest_invoice)})


def credit(subscription):
    billing.credit_notes.create(
        {"invoice": subscription.latest_invoice, "amount": 1000, "refund_amount": 1000}
    )


def credit_in_full(invoice):
    billing.credit_notes.create(
        {"invoice": invoice.id, "amount": invoice.total, "credit_amount": invoice.total}
    )


def change(**params):
    return billing.subscriptions.update("sub_7", params)


def change_price(price, **more):
    return change(items=[{"id": "si_1", "price": price}], **more)


def delete_prorations(_subscription):
    for item in billing.invoice_items.list({"pending": True}).data:
        billing.invoice_items.delete(item.id)


def create_price():
    product = billing.products.create({"name": "Tea"})
    return billing.prices.create(
        {"product": product.id, "currency": "usd", "unit_amount": 900, "lookup_key": "tea"}
    )


def charge_for_seller():
    return billing.payment_intents.create(CARD, SELLER)


def charge_with_destination():
    return billing.payment_intents.create({**CARD, "transfer_data": {"destination": "acct_seller"}})


def refund_on_platform(intent, **more):
    billing.refunds.create({"payment_intent": intent.id, **more})


# A step, and the calls that compensate it together.
STEPS = {
    "subscription": (subscribe, cancel, refund),
    "subscription, refunded first": (subscribe, refund, cancel),
    "subscription with a credit note": (subscribe, cancel, credit),
    "subscription with a coupon": (lambda: subscribe(discounts=[{"coupon": "half"}]), cancel, refund),
    "trial": (lambda: subscribe(trial_period_days=7), cancel),
    "trial of a new customer": (
        lambda: subscribe(customer=billing.customers.create().id, trial_period_days=7),
        lambda one: billing.customers.delete(one.customer),
    ),
    "invoiced subscription": (lambda: subscribe(collection_method="send_invoice", days_until_due=5), cancel),
    "upgrade": (lambda: change_price("price_pro"), lambda _: change_price("price_basic")),
    "paid upgrade": (
        lambda: change_price("price_pro", proration_behavior="always_invoice"),
        lambda _: change_price("price_basic", proration_behavior="none"),
        refund,
    ),
    "paid upgrade with a credit note": (
        lambda: change_price("price_pro", proration_behavior="always_invoice", expand=["latest_invoice"]),
        lambda _: change_price("price_basic", proration_behavior="none"),
        lambda one: credit_in_full(one.latest_invoice),
    ),
    "upgrade with deleted prorations": (
        lambda: change_price("price_pro"),
        lambda _: change_price("price_basic", proration_behavior="none"),
        delete_prorations,
    ),
    "other interval": (lambda: change_price("price_yearly"), lambda _: change_price("price_basic")),
    "dated notice": (lambda: change(cancel_at="max_period_end"), lambda _: change(cancel_at="")),
    "notice": (lambda: change(cancel_at_period_end=True), lambda _: change(cancel_at_period_end=False)),
    "seats": (
        lambda: billing.subscription_items.update("si_1", {"quantity": 3}),
        lambda _: billing.subscription_items.update("si_1", {"quantity": 1}),
    ),
    "item": (
        lambda: billing.subscription_items.create({"subscription": "sub_7", "price": "price_pro"}),
        lambda one: billing.subscription_items.delete(one.id),
    ),
    "product": (
        lambda: billing.products.create({"name": "Tea"}),
        lambda one: billing.products.delete(one.id),
    ),
    "price": (
        create_price,
        lambda one: billing.prices.update(one.id, OFF),
        lambda one: billing.products.update(one.product, OFF),
    ),
    "archiving": (
        lambda: billing.prices.update("price_mug", OFF),
        lambda one: billing.prices.update(one.id, {"active": True}),
    ),
    "coupon": (
        lambda: billing.coupons.create({"percent_off": 5}),
        lambda one: billing.coupons.delete(one.id),
    ),
    "link": (
        lambda: billing.payment_links.create({"line_items": [{"price": "price_mug", "quantity": 1}]}),
        lambda one: billing.payment_links.update(one.id, OFF),
    ),
    "account": (billing.accounts.create, lambda one: billing.accounts.delete(one.id)),
    "transfer": (
        lambda: billing.transfers.create({"amount": 900, "currency": "usd", "destination": "acct_seller"}),
        lambda one: billing.transfers.reversals.create(one.id),
    ),
    "direct charge": (
        charge_for_seller,
        lambda one: billing.refunds.create({"payment_intent": one.id}, SELLER),
    ),
    "destination charge": (
        charge_with_destination,
        lambda one: refund_on_platform(one, reverse_transfer=True),
    ),
    "session": (checkout,),
    "expired session": (lambda: billing.checkout.sessions.expire(checkout().id),),
    "portal": (lambda: billing.billing_portal.sessions.create({"customer": "cus_7"}),),
}


def add_subscriber(world):
    add_shop(world)
    world.billing.add_coupon("half", percent_off=50)
    world.billing.add_subscription("sub_7", price="price_basic")
    world.clock.advance(10 * DAY)


def campaign_of(do, *undos, level="basic", plan="mail.send.1=422", set_up=add_subscriber):
    def saga():
        made = do()
        try:
            send_letter()
        except smtplib.SMTPDataError:
            for undo in undos:
                undo(made)
            raise

    @explore(saga=saga, dialects=DIALECTS, level=level)
    def test(world):
        set_up(world)
        saga()

    return explored(test, plan)


@pytest.mark.parametrize("level", ["basic", "strict"])
@pytest.mark.parametrize("step", STEPS)
def test_the_whole_compensation_is_clean(step, level):
    campaign = campaign_of(*STEPS[step], level=level)

    assert not campaign.findings, text_of(campaign)


@pytest.mark.parametrize(
    ("step", "omitted"), [(name, at) for name in STEPS for at in range(1, len(STEPS[name]))]
)
def test_each_part_of_a_compensation_is_needed(step, omitted):
    calls = [call for at, call in enumerate(STEPS[step]) if at != omitted]

    assert problems(campaign_of(*calls))


PRORATIONS = ["create_prorations", "always_invoice", "none"]


@pytest.mark.sampled(18)
@pytest.mark.parametrize("back", PRORATIONS)
@pytest.mark.parametrize("there", PRORATIONS)
@pytest.mark.parametrize("mode", ["classic", "flexible"])
@pytest.mark.parametrize(("old", "new"), [("price_basic", "price_pro"), ("price_pro", "price_basic")])
def test_a_change_back_is_judged_by_what_the_customer_pays(old, new, mode, there, back):
    def set_up(world):
        add_shop(world)
        world.billing.add_subscription("sub_7", price=old, billing_mode={"type": mode})
        world.clock.advance(10 * DAY)

    def do():
        change_price(new, proration_behavior=there)

    def undo(_made=None):
        change_price(old, proration_behavior=back)

    def paid_in_a_year(*calls):
        with speaking(billing="stripe") as world:
            set_up(world)
            for call in calls:
                call()
            world.clock.advance(365 * DAY)
            return sum(charged(world))

    is_even = paid_in_a_year(do, undo) == paid_in_a_year()

    campaign = campaign_of(do, undo, level="strict", set_up=set_up)

    assert problems(campaign) == (set() if is_even else {"incomplete-compensation"}), text_of(campaign)


@pytest.mark.parametrize("proration", PRORATIONS)
def test_the_customer_may_pay_for_the_time_until_the_change_back(proration):
    campaign = campaign_of(
        lambda: change_price("price_pro", proration_behavior=proration),
        lambda _: time.sleep(DAY / 2),
        lambda _: change_price("price_basic", proration_behavior=proration),
    )

    assert not campaign.findings, text_of(campaign)


@pytest.mark.parametrize(("back", "amount"), [("none", 100), ("always_invoice", None)])
def test_a_refund_that_gives_back_too_little_or_too_much_is_a_problem(back, amount):
    campaign = campaign_of(
        lambda: change_price("price_pro", proration_behavior="always_invoice"),
        lambda _: change_price("price_basic", proration_behavior=back),
        lambda one: billing.refunds.create(
            {"payment_intent": payment_of(one.latest_invoice), "amount": amount}
        ),
        level="basic",
    )

    assert problems(campaign) == {"incomplete-compensation"}, text_of(campaign)


@pytest.mark.parametrize(
    ("charge", "problem"),
    [(charge_for_seller, "ineffective-compensation"), (charge_with_destination, "incomplete-compensation")],
)
def test_a_plain_refund_does_not_compensate_a_charge_for_a_seller(charge, problem):
    assert problems(campaign_of(charge, refund_on_platform)) == {problem}


def test_a_compensation_that_is_always_rejected_is_a_problem():
    campaign = campaign_of(
        create_price,
        lambda one: billing.prices.update(one.id, OFF),
        lambda one: billing.products.delete(one.product),
    )

    assert problems(campaign) == {"ineffective-compensation"}
    assert_any_message(fixes_of(campaign), "billing.delete_product")


def test_a_compensation_that_a_fault_rejects_is_only_a_warning():
    assert not campaign_of(
        *STEPS["direct charge"], plan="mail.send.1=422,billing.refund_payment.1=422"
    ).findings


def test_a_renewal_is_not_an_effect_of_the_saga():
    @explore(dialects={"billing": "stripe"}, level="basic")
    def test(world):
        add_shop(world)
        world.billing.customer_pays(checkout("price_pro").id)
        world.clock.advance(40 * DAY)
        billing.subscriptions.list()
        assert charged(world) == [3000, 3000]

    campaign = explored(test)

    assert not campaign.findings, text_of(campaign)


def test_a_subclass_keeps_its_own_subscriptions():
    class MyBilling(Billing):
        subscriptions = Table(gone={"status": ("canceled",)})

    class MyStripe(Stripe):
        @operation(effect="reversible", route="POST /v1/subscriptions", ref="id", undo="unsubscribe")
        def subscribe(self, *, customer: str, items: list):
            row = {"id": "mine", "customer": customer, "count": len(items), "status": "active"}
            return self.fake.subscriptions.put("mine", row)

        @operation(
            effect="reversible",
            route="DELETE /v1/subscriptions/{name}",
            ref="name",
            key=False,
        )
        def unsubscribe(self, *, name: str):
            return self.fake.subscriptions.patch(name, status="canceled")

    @explore(systems=[MyBilling], dialects={"billing": MyStripe}, faults=0)
    def test(world):
        cancel(subscribe())
        assert world.billing.subscriptions["mine"]["status"] == "canceled"
        return "compensated"

    assert not explored(test).findings


@pytest.mark.parametrize("step", STEPS)
def test_a_step_that_succeeds_an_hour_late_leaves_the_same_state(step):
    @explore(dialects={"billing": "stripe"}, level="strict")
    def test(world):
        add_subscriber(world)
        try:
            billing.customers.list()
        except stripe.APIError:
            time.sleep(3600)
        STEPS[step][0]()

    campaign = explored(test, "billing.list_customers.1=503")

    assert not campaign.findings, text_of(campaign)


@pytest.mark.parametrize(("key", "expected"), [(None, {"duplicate-write"}), ("order-7", set())])
def test_a_retry_without_a_key_subscribes_twice(key, expected):
    def saga():
        params = {"customer": "cus_7", "items": [{"price": "price_pro"}]}
        try:
            billing.subscriptions.create(params, {"idempotency_key": key})
        except stripe.APIConnectionError:
            billing.subscriptions.create(params, {"idempotency_key": key})

    @explore(saga=saga, dialects={"billing": "stripe"})
    def test(world):
        add_shop(world)
        saga()

    assert problems(explored(test)) == expected
