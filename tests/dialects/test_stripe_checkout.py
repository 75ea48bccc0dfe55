"""Stripe's Checkout sessions, payment links and billing portal, driven by the SDK."""

import pytest
import stripe
from tests.dialects.stripe_support import (
    DAY,
    URL,
    Events,
    add_shop,
    broken_invariants,
    charged,
    checked_world,
    checkout,
    error_of,
    subscribe,
)
from tests.dialects.support import billing, speaking
from tests.messages import assert_message, raises_message

from sagaproof.errors import UsageError

world = pytest.fixture(checked_world, name="world")
sessions = billing.checkout.sessions


def test_a_guest_buys_once(world):
    data = {"currency": "eur", "unit_amount": 450, "product_data": {"name": "Tea"}}
    made = checkout(line_items=[{"price_data": data, "quantity": 2}], metadata={"order": "7"})
    assert (made.status, made.payment_status, made.payment_intent) == ("open", "unpaid", None)

    event = world.billing.customer_pays(made.url, email="ada@example.com")

    signature = event.headers("whsec_made_up")["Stripe-Signature"]
    assert stripe.Webhook.construct_event(event.body, signature, "whsec_made_up").data.object.id == made.id
    assert billing.events.retrieve(event["id"]).type == "checkout.session.completed"
    done = sessions.retrieve(made.id, {"expand": ["payment_intent", "line_items"]})
    assert (done.status, done.payment_status, done.customer, done.url) == ("complete", "paid", None, None)
    assert (done.customer_details.email, charged(world)) == ("ada@example.com", [900])
    assert (done.metadata["order"], done.payment_intent.metadata.to_dict()) == ("7", {})
    assert [(one.description, one.amount_total) for one in sessions.line_items.list(made.id)] == [
        ("Tea", 900)
    ]
    assert [one.id for one in sessions.list({"payment_intent": done.payment_intent.id})] == [made.id]
    assert error_of(sessions.expire, made.id).http_status == 400


def test_a_session_starts_a_subscription(world):
    add_shop(world)
    events = Events(world, "checkout.*", "customer.*", "invoice.paid")
    made = checkout("price_pro", subscription_data={"metadata": {"user": "7"}})

    world.billing.customer_pays(made.id)

    started = sessions.retrieve(made.id, {"expand": ["subscription"]}).subscription
    assert (started.status, started.metadata["user"]) == ("active", "7")
    assert events.types() == [
        "customer.created",
        "invoice.paid",
        "customer.subscription.created",
        "checkout.session.completed",
    ]
    world.clock.advance(32 * DAY)
    assert charged(world) == [3000, 3000]


def test_subscribing_again_after_checkout_breaks_an_invariant():
    with speaking(billing="stripe") as world:
        add_shop(world)
        world.billing.customer_pays(checkout("price_pro", customer="cus_7").id)
        subscribe("price_basic")
        assert not broken_invariants(world)
        subscribe("price_pro")

    assert_message(str(broken_invariants(world)), "each_checkout_has_one_subscription")


@pytest.mark.parametrize("price", ["price_mug", "price_pro"])
def test_a_session_stays_open_after_a_decline(world, price):
    add_shop(world)
    made = checkout(price)

    event = world.billing.customer_pays(made.id, card="pm_card_chargeDeclined")

    assert (event["type"], sessions.retrieve(made.id).status) == ("payment_intent.payment_failed", "open")
    world.billing.customer_pays(made.id)
    assert charged(world) == [made.amount_total]


def test_a_session_expires_on_request_or_after_a_day(world):
    add_shop(world)
    events = Events(world, "checkout.session.expired")
    first, second = checkout().id, checkout().id

    assert sessions.expire(first).status == "expired"
    world.clock.advance(DAY - 1)
    assert sessions.update(second, {"metadata": {"a": "1"}}).status == "open"
    world.clock.advance(1)
    assert [one["data"]["object"]["id"] for one in events.take()] == [first, second]
    with raises_message(UsageError, "cs_test_2", "expired"):
        world.billing.customer_pays(second)


def test_shipping_and_an_invoice(world):
    add_shop(world)
    rate = {
        "display_name": "Post",
        "type": "fixed_amount",
        "fixed_amount": {"amount": 300, "currency": "usd"},
    }
    made = checkout(
        shipping_options=[{"shipping_rate_data": rate}],
        shipping_address_collection={"allowed_countries": ["CA"]},
        invoice_creation={"enabled": True},
    )

    world.billing.customer_pays(made.id)

    done = sessions.retrieve(made.id, {"expand": ["invoice"]})
    assert (done.invoice.status, done.invoice.amount_paid, charged(world)) == ("paid", 1100, [1100])
    assert done.collected_information.shipping_details.address.country == "CA"


def test_a_session_saves_a_card(world):
    add_shop(world)
    made = sessions.create({"mode": "setup", "currency": "usd", "customer": "cus_7", "success_url": URL})

    world.billing.customer_pays(made.id, card="pm_7")

    assert billing.setup_intents.retrieve(made.setup_intent).payment_method == "pm_7"
    assert billing.payment_methods.retrieve("pm_7").customer == "cus_7"


@pytest.mark.parametrize(
    "wrong",
    [
        {"mode": "subscription"},
        {"price": "price_pro", "mode": "payment"},
        {"success_url": "/done"},
        {"customer": "cus_unknown"},
        {"customer": "cus_7", "customer_email": "ada@example.com"},
        {"subscription_data": {"trial_period_days": 3}},
        {"line_items": [{"price": "price_mug"}]},
        {"line_items": [{"price": "price_mug", "quantity": 1.5}]},
        {"expires_at": 1},
        {"currency": "eur"},
    ],
    ids=str,
)
def test_an_invalid_session_is_rejected(world, wrong):
    add_shop(world)

    assert error_of(lambda: checkout(**wrong)).http_status == 400
    assert not sessions.list().data


def test_each_visit_to_a_payment_link_has_a_session(world):
    add_shop(world)
    links = billing.payment_links
    link = links.create({"line_items": [{"price": "price_mug", "quantity": 2}]})
    links.update(link.id, {"metadata": {"campaign": "spring"}})

    for user in "78":
        world.billing.customer_pays(f"{link.url}?client_reference_id={user}")

    visits = sessions.list({"payment_link": link.id})
    assert [(one.client_reference_id, one.metadata["campaign"]) for one in visits] == [
        ("8", "spring"),
        ("7", "spring"),
    ]
    assert charged(world) == [links.line_items.list(link.id).data[0].amount_total] * 2 == [1600, 1600]
    links.update(link.id, {"active": False})
    assert (links.retrieve(link.id).active, links.list({"active": True}).data) == (False, [])
    with raises_message(UsageError, "plink_1"):
        world.billing.customer_pays(link.url)


def test_the_portal_needs_a_customer(world):
    add_shop(world)
    portal = billing.billing_portal.sessions

    assert portal.create({"customer": "cus_7", "return_url": URL}).return_url == URL
    assert error_of(portal.create, {"customer": "cus_8"}).code == "resource_missing"


def test_an_old_session_has_its_payment_intent_at_once():
    line = {"name": "Tea", "amount": 900, "currency": "usd", "quantity": 1}
    params = {"mode": "payment", "line_items": [line], "success_url": URL}
    with speaking(billing="stripe"):
        assert sessions.create(params, {"stripe_version": "2020-08-27"}).payment_intent == "pi_1"
        assert error_of(sessions.create, params).code == "parameter_unknown"


def test_a_session_is_unpaid_until_its_capture(world):
    add_shop(world)
    made = checkout(payment_intent_data={"capture_method": "manual"})
    completed = world.billing.customer_pays(made.id)["data"]["object"]

    billing.payment_intents.capture(completed["payment_intent"])

    assert (completed["payment_status"], sessions.retrieve(made.id).payment_status) == ("unpaid", "paid")


def test_two_sessions_cannot_redeem_a_last_coupon(world):
    add_shop(world)
    world.billing.add_coupon("last", percent_off=10, max_redemptions=1)
    first, second = (checkout(discounts=[{"coupon": "last"}]).id for _ in range(2))
    world.billing.customer_pays(first)

    with raises_message(UsageError, "billing.customer_pays", "last"):
        world.billing.customer_pays(second)


MUG = {"price": "price_mug", "quantity": 1}
PRO = {"price": "price_pro", "quantity": 1}
SETUP = {"mode": "setup", "success_url": URL}
RATE = {"shipping_rate_data": {"display_name": "Post", "fixed_amount": {"amount": 500, "currency": "usd"}}}


def monthly(count):
    price = {"currency": "usd", "unit_amount": 100, "recurring": {"interval": "month"}}
    return [{"price_data": {**price, "product_data": {"name": "Seat"}}, "quantity": 1}] * count


def page(ui_mode, version):
    params = {"mode": "payment", "line_items": [MUG], "success_url": URL, "ui_mode": ui_mode}
    return sessions.create(params, {"stripe_version": version})


# A call with an argument that Stripe accepts, and one that it rejects.
LIMITS = {
    "currency": (
        lambda more: sessions.create({**SETUP, **more}),
        {"allowed_payment_method_types": ["card"]},
        {},
    ),
    "payment_method_collection": (
        lambda price: checkout(price, payment_method_collection="always"),
        "price_pro",
        "price_mug",
    ),
    "submit_type": (
        lambda kind: sessions.create({**SETUP, "currency": "usd", "submit_type": kind}),
        None,
        "pay",
    ),
    "line_items": (lambda count: checkout(line_items=[MUG] * count), 100, 101),
    "one-time": (lambda count: checkout("price_pro", line_items=[PRO, *[MUG] * count]), 20, 21),
    "20 items": (lambda count: checkout("price_pro", line_items=monthly(count)), 20, 21),
    "limit is 20": (lambda count: billing.payment_links.create({"line_items": [MUG] * count}), 20, 21),
    "shipping_options": (lambda count: checkout(shipping_options=[RATE] * count), 5, 6),
    "hosted_page": (lambda version: page("hosted", version), "2026-02-25.clover", "2026-03-25.dahlia"),
}


@pytest.mark.parametrize("named", LIMITS)
def test_a_request_beyond_a_documented_limit_is_rejected(named):
    call, valid, invalid = LIMITS[named]
    with speaking(billing="stripe") as world:
        add_shop(world)

        assert call(valid).url
        error = error_of(call, invalid)

    assert error.http_status == 400
    assert_message(error.user_message, named)
