"""Stripe's subscriptions, driven by the SDK and the virtual clock."""

from datetime import UTC, datetime

import pytest
import stripe
from tests.dialects.stripe_support import (
    DAY,
    HOUR,
    URL,
    Events,
    add_shop,
    broken_invariants,
    charged,
    checked_world,
    error_of,
    payment_of,
    subscribe,
)
from tests.dialects.support import billing, speaking
from tests.messages import assert_message, raises_message

world = pytest.fixture(checked_world, name="world")
subscriptions = billing.subscriptions
FAILING = "pm_card_chargeCustomerFail"


def item_of(subscription):
    return subscriptions.retrieve(subscription.id)["items"].data[0]


def renew(world, subscription):
    world.clock.advance(item_of(subscription).current_period_end - world.clock.now() + HOUR)
    return subscriptions.retrieve(subscription.id)


def go_to_the_middle(world, subscription):
    item = item_of(subscription)
    world.clock.advance((item.current_period_end - item.current_period_start) / 2)
    return item


def test_a_subscription_renews_each_month(world):
    add_shop(world)
    made = subscribe()
    events = Events(world, "invoice.*", "customer.subscription.*")
    events.take()

    assert (made.status, renew(world, made).status) == ("active", "active")
    assert events.types() == [
        *("invoice.created", "customer.subscription.updated"),
        *("invoice.finalized", "invoice.paid", "invoice.payment_succeeded"),
    ]
    world.clock.advance(366 * DAY)
    assert charged(world) == [1000] * 14
    invoices = billing.invoices.list({"subscription": made.id, "limit": 100}).data
    assert [one.billing_reason for one in invoices] == ["subscription_cycle"] * 13 + ["subscription_create"]
    assert len({one.created for one in invoices}) == 14


def test_a_period_keeps_its_day_after_a_short_month(world):
    add_shop(world)
    world.clock.advance(datetime(2031, 1, 31, tzinfo=UTC).timestamp() - world.clock.now())
    made = subscribe()

    ends = [item_of(made).current_period_end, item_of(renew(world, made)).current_period_end]

    assert [f"{datetime.fromtimestamp(one, UTC):%m-%d}" for one in ends] == ["02-28", "03-31"]


def test_nothing_is_charged_after_a_cancellation(world):
    add_shop(world)
    for name in ("sub_now", "sub_later", "sub_portal"):
        world.billing.add_subscription(name, price="price_basic")
    events = Events(world, "customer.subscription.deleted")

    assert subscriptions.cancel("sub_now").status == "canceled"
    assert subscriptions.update("sub_later", {"cancel_at_period_end": True}).status == "active"
    assert world.billing.customer_cancels("sub_portal")["data"]["object"]["cancel_at"]
    world.clock.advance(100 * DAY)
    assert (charged(world), len(events.take())) == ([1000] * 3, 3)
    assert (len(subscriptions.list()), len(subscriptions.list({"status": "canceled"}))) == (0, 3)
    assert error_of(subscriptions.cancel, "sub_now").code == "resource_missing"
    assert error_of(subscriptions.update, "sub_now", {"cancel_at_period_end": False}).http_status == 400


def subscribe_directly(_world, params, options):
    return subscriptions.create(
        {"customer": "cus_7", "items": [{"price": "price_pro"}], **params}, options
    ).id


def subscribe_in_checkout(world, params, options):
    lines = [{"price": "price_pro", "quantity": 1}]
    page = {"mode": "subscription", "line_items": lines, "success_url": URL, "subscription_data": params}
    session = billing.checkout.sessions.create(page, options)
    return world.billing.customer_pays(session.id)["data"]["object"]["subscription"]


@pytest.mark.parametrize("start", [subscribe_directly, subscribe_in_checkout])
@pytest.mark.parametrize(
    ("version", "chosen", "mode"),
    [
        ("2025-08-27.basil", None, "classic"),
        ("2025-08-27.basil", "flexible", "flexible"),
        ("2025-09-30.clover", None, "flexible"),
        ("2025-09-30.clover", "classic", "classic"),
    ],
)
def test_the_billing_mode_decides_how_the_portal_cancels(start, version, chosen, mode):
    with speaking(billing="stripe") as world:
        add_shop(world)
        name = start(world, {"billing_mode": {"type": chosen}} if chosen else {}, {"stripe_version": version})

        data = world.billing.customer_cancels(name)["data"]

        changed = data["object"]
        assert changed["billing_mode"]["type"] == mode
        assert changed["cancel_at"] == changed["items"]["data"][0]["current_period_end"]
        assert changed["cancel_at_period_end"] == (mode == "classic")
        assert ("cancel_at_period_end" in data["previous_attributes"]) == (mode == "classic")
        world.clock.advance(100 * DAY)
        assert (subscriptions.retrieve(name).ended_at, charged(world)) == (changed["cancel_at"], [3000])


@pytest.mark.parametrize("params", [{"cancel_at": ""}, {"cancel_at_period_end": False}])
def test_a_cancellation_in_the_portal_is_withdrawn(world, params):
    add_shop(world)
    made = subscribe()
    world.billing.customer_cancels(made.id)

    resumed = subscriptions.update(made.id, params)

    assert (resumed.cancel_at, resumed.canceled_at) == (None, None)
    assert (renew(world, made).status, charged(world)) == ("active", [1000, 1000])


def test_the_date_of_a_cancellation_does_not_follow_the_period(world):
    add_shop(world)
    made = subscribe()
    end = subscriptions.update(made.id, {"cancel_at": item_of(made).current_period_end}).cancel_at

    subscriptions.update(made.id, {"trial_end": end + 10 * DAY})
    world.clock.advance(100 * DAY)

    assert subscriptions.retrieve(made.id).ended_at == end


def test_a_cancellation_within_a_period_is_not_modelled(world):
    add_shop(world)
    made = subscribe()

    with raises_message(stripe.APIConnectionError, "cancel_at", varying=r"(?s)^.*with error message"):
        subscriptions.update(made.id, {"cancel_at": made.created + DAY})


@pytest.mark.parametrize(("mode", "credit"), [("classic", -1500), ("flexible", -500)])
def test_the_flexible_mode_credits_what_was_charged(world, mode, credit):
    add_shop(world)
    made = subscribe(billing_mode={"type": mode})
    item = go_to_the_middle(world, made)

    billing.subscription_items.update(item.id, {"price": "price_pro", "proration_behavior": "none"})
    billing.subscription_items.update(item.id, {"price": "price_basic"})

    assert sorted(one.amount for one in billing.invoice_items.list()) == [credit, 500]


def test_a_cancellation_stops_the_draft_of_a_renewal(world):
    add_shop(world)
    made = subscribe()
    world.clock.advance(item_of(made).current_period_end - world.clock.now())

    subscriptions.cancel(made.id)
    world.clock.advance(DAY)

    assert (len(world.billing.invoices), charged(world)) == (2, [1000])


def test_collecting_after_a_cancellation_breaks_an_invariant():
    with speaking(billing="stripe") as world:
        add_shop(world)
        made = subscriptions.cancel(subscribe(collection_method="send_invoice", days_until_due=5).id)
        assert not broken_invariants(world)
        world.billing.invoices.patch(made.latest_invoice, due_at=world.clock.now() + HOUR)  # a planted error
        billing.customers.create()

    assert_message(str(broken_invariants(world)), "no_charge_after_cancellation")


def test_a_refund_does_not_cancel(world):
    add_shop(world)
    made = subscribe()

    assert billing.refunds.create({"payment_intent": payment_of(made.latest_invoice)}).amount == 1000
    assert renew(world, made).status == "active"
    billing.customers.delete("cus_7")
    assert subscriptions.retrieve(made.id).status == "canceled"


@pytest.mark.parametrize(
    ("old", "new", "proration", "expected"),
    [
        ("price_basic", "price_pro", "create_prorations", [1000, 4000]),
        ("price_basic", "price_pro", "always_invoice", [1000, 1000, 3000]),
        ("price_basic", "price_pro", "none", [1000, 3000]),
        ("price_pro", "price_basic", "always_invoice", [3000]),
        ("price_basic", "price_yearly", "create_prorations", [1000, 9500, 10_000]),
    ],
)
def test_a_change_in_the_middle_of_a_period(world, old, new, proration, expected):
    add_shop(world)
    made = subscribe(old)
    item = go_to_the_middle(world, made)

    subscriptions.update(made.id, {"items": [{"id": item.id, "price": new}], "proration_behavior": proration})

    assert (renew(world, made).status, charged(world)) == ("active", expected)
    assert billing.customers.retrieve("cus_7").balance == 0


def test_prorations_can_be_billed_on_an_invoice_of_their_own(world):
    add_shop(world)
    made = subscribe()
    go_to_the_middle(world, made)
    billing.subscription_items.create({"subscription": made.id, "price": "price_pro"})

    invoice = billing.invoices.create({"customer": "cus_7", "pending_invoice_items_behavior": "include"})

    assert invoice.total == 1500


@pytest.mark.parametrize("amounts", [(-500, 1500), (1500, -500)])
def test_an_invoice_includes_a_pending_credit_in_any_order(world, amounts):
    add_shop(world)
    for amount in amounts:
        billing.invoice_items.create({"customer": "cus_7", "amount": amount})

    invoice = billing.invoices.create({"customer": "cus_7", "pending_invoice_items_behavior": "include"})

    assert invoice.total == 1000
    assert sorted(line.amount for line in invoice.lines.data) == [-500, 1500]


def test_a_change_without_the_id_of_an_item_adds_one(world):
    add_shop(world)

    changed = subscriptions.update(subscribe().id, {"items": [{"price": "price_pro"}]})

    assert [one.price.id for one in changed["items"]] == ["price_basic", "price_pro"]


def test_the_items_of_a_subscription(world):
    add_shop(world)
    made, items = subscribe(), billing.subscription_items
    second = items.create({"subscription": made.id, "price": "price_pro"}).id

    assert items.update(second, {"quantity": 3}).quantity == items.retrieve(second).quantity == 3
    assert items.delete(item_of(made).id).deleted
    assert [one.id for one in items.list({"subscription": made.id})] == [second]
    assert error_of(items.delete, second).http_status == 400


@pytest.mark.parametrize(
    ("duration", "expected"),
    [
        ({"duration": "once"}, [500, 1000, 1000]),
        ({"duration": "repeating", "duration_in_months": 2}, [500, 500, 1000]),
        ({"duration": "forever"}, [500, 500, 500]),
    ],
)
def test_the_duration_of_a_coupon(world, duration, expected):
    add_shop(world)
    world.billing.add_coupon("half", percent_off=50, **duration)

    renew(world, renew(world, subscribe(discounts=[{"coupon": "half"}])))

    assert charged(world) == expected


def test_a_trial(world):
    add_shop(world)
    events = Events(world, "invoice.paid", "*.trial_will_end")
    made = subscribe(trial_period_days=14)

    assert (made.status, events.types()) == ("trialing", ["invoice.paid"])
    world.clock.advance(11 * DAY)
    assert (charged(world), events.types()) == ([], ["customer.subscription.trial_will_end"])
    assert (renew(world, made).status, charged(world)) == ("active", [1000])


def test_a_declined_first_payment_is_not_an_error_by_default(world):
    add_shop(world)
    made = subscribe(default_payment_method=FAILING)
    with pytest.raises(stripe.CardError):
        subscribe(default_payment_method=FAILING, payment_behavior="error_if_incomplete")

    assert [one.status for one in subscriptions.list()] == ["incomplete"]
    world.clock.advance(DAY)
    assert subscriptions.retrieve(made.id).status == "incomplete_expired"
    assert billing.invoices.retrieve(made.latest_invoice).status == "void"


def test_a_declined_renewal_is_paid_later(world):
    add_shop(world)
    made = subscriptions.update(subscribe().id, {"default_payment_method": FAILING})
    events = Events(world, "invoice.payment_failed")

    overdue = renew(world, made)

    assert (overdue.status, len(events.take())) == ("past_due", 1)
    assert world.billing.customer_pays(overdue.latest_invoice)["type"] == "invoice.paid"
    assert subscriptions.retrieve(made.id).status == "active"


def test_a_new_customer_pays_in_a_form(world):
    add_shop(world)
    customer = billing.customers.create().id
    assert error_of(lambda: subscribe(customer=customer)).code == "resource_missing"
    made = subscribe(
        customer=customer,
        payment_behavior="default_incomplete",
        payment_settings={"save_default_payment_method": "on_subscription"},
        expand=["latest_invoice.confirmation_secret"],
    )

    assert (made.status, charged(world)) == ("incomplete", [])
    world.billing.customer_pays(made.latest_invoice.confirmation_secret.client_secret)
    assert (renew(world, made).status, charged(world)) == ("active", [1000, 1000])


@pytest.mark.parametrize("behaviour", ["void", "keep_as_draft", "mark_uncollectible"])
def test_a_pause_skips_the_charge(world, behaviour):
    add_shop(world)
    made = renew(world, subscriptions.update(subscribe().id, {"pause_collection": {"behavior": behaviour}}))

    assert behaviour.endswith(billing.invoices.retrieve(made.latest_invoice).status)
    renew(world, subscriptions.update(made.id, {"pause_collection": ""}))
    assert charged(world) == [1000, 1000]


@pytest.mark.parametrize(("version", "is_old"), [("2024-06-20", True), ("2025-03-31.basil", False)])
def test_the_fields_follow_the_api_version(version, is_old):
    with speaking(billing="stripe") as world:
        add_shop(world)
        found = subscriptions.retrieve(
            subscribe().id, {"expand": ["latest_invoice"]}, {"stripe_version": version}
        )

    assert ("current_period_end" in found, "current_period_end" in found["items"].data[0]) == (
        is_old,
        not is_old,
    )
    assert ("payment_intent" in found.latest_invoice, "subscription" in found.latest_invoice) == (
        is_old,
        is_old,
    )


def test_credit_notes_reduce_the_first_payment(world):
    add_shop(world)
    seats = {"items": [{"price": "price_basic", "quantity": 4}], "payment_behavior": "default_incomplete"}
    made = [subscribe(**seats, expand=["latest_invoice"]) for _ in range(2)]
    for one, quantity in zip(made, (1, 4), strict=True):
        line = {
            "type": "invoice_line_item",
            "invoice_line_item": one.latest_invoice.lines.data[0].id,
            "quantity": quantity,
        }
        billing.credit_notes.create({"invoice": one.latest_invoice.id, "lines": [line]})

    billing.payment_intents.confirm("pi_1", {"payment_method": "pm_card_visa"})

    assert ([one.status for one in subscriptions.list()], charged(world)) == (["active", "active"], [3000])


def test_no_card_is_charged_for_a_subscription_by_debit(world):
    add_shop(world)

    with raises_message(stripe.APIConnectionError, "sepa_debit", varying=r"(?s)^.*with error message"):
        subscribe(payment_settings={"payment_method_types": ["sepa_debit"]})


def test_paging_goes_on_after_an_object_that_has_left_the_list(world):
    add_shop(world)
    for _ in range(3):
        subscribe()

    cancelled = [
        subscriptions.cancel(one.id).id for one in subscriptions.list({"limit": 1}).auto_paging_iter()
    ]

    assert cancelled == ["sub_3", "sub_2", "sub_1"]
    assert [one.id for one in billing.charges.list({"starting_after": "ch_2"})] == ["ch_1"]
    assert error_of(subscriptions.list, {"starting_after": "sub_9"}).code == "resource_missing"
