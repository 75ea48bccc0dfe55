"""Stripe's products, prices, plans and discounts, driven by the SDK."""

from operator import attrgetter

import pytest
from tests.campaigns import explored
from tests.dialects.stripe_support import (
    URL,
    Events,
    add_shop,
    charged,
    checked_world,
    checkout,
    error_of,
    subscribe,
)
from tests.dialects.support import CARD, billing, speaking
from tests.messages import raises_message

from sagaproof import explore
from sagaproof.errors import UsageError

world = pytest.fixture(checked_world, name="world")


def test_a_product_and_its_prices(world):
    events = Events(world, "product.updated")
    product = billing.products.create({"name": "Tea", "metadata": {"sku": "7"}}).id
    params = {"product": product, "currency": "eur", "unit_amount": 900, "lookup_key": "tea"}
    price = billing.prices.create(params).id

    assert error_of(billing.prices.create, params).param == "lookup_key"
    assert billing.products.update(product, {"name": "Green tea"}).name == "Green tea"
    assert events.take()[0]["data"]["previous_attributes"] == {"name": "Tea"}
    assert billing.prices.update(price, {"nickname": "Tin"}).nickname == "Tin"
    assert billing.prices.retrieve(price, {"expand": ["product"]}).product.name == "Green tea"
    assert [one.id for one in billing.prices.list({"lookup_keys": ["tea"]})] == [price]
    assert error_of(billing.products.delete, product).http_status == 400
    assert not billing.prices.update(price, {"active": False}).active
    assert not billing.products.update(product, {"active": False}).active
    assert not billing.products.list({"active": True}).data
    assert error_of(lambda: checkout(price, mode="payment")).param == "price"


def test_a_product_without_prices_can_be_deleted(world):
    billing.products.create({"id": "tea", "name": "Tea"})

    assert billing.products.retrieve("tea").name == world.billing.products["tea"]["name"] == "Tea"
    assert error_of(billing.products.create, {"id": "tea", "name": "Tea"}).code == "resource_already_exists"
    assert billing.products.delete("tea").deleted
    assert error_of(billing.products.retrieve, "tea").http_status == 404


def test_a_plan_is_a_recurring_price(world):
    world.billing.add_price("price_once")
    billing.plans.create(
        {"id": "gold", "amount": 700, "currency": "usd", "interval": "week", "product": {"name": "Gold"}}
    )
    billing.plans.update("gold", {"nickname": "Gold"})

    assert (
        billing.prices.retrieve("gold").recurring.interval
        == billing.plans.retrieve("gold").interval
        == "week"
    )
    assert [(one.id, one.nickname) for one in billing.plans.list()] == [("gold", "Gold")]
    assert not billing.plans.update("gold", {"active": False}).active
    assert billing.plans.delete("gold").deleted


def test_a_coupon_is_used_up(world):
    add_shop(world)
    coupon = billing.coupons.create({"percent_off": 25, "max_redemptions": 1}).id
    subscribe(discounts=[{"coupon": coupon}])

    assert charged(world) == [750]
    assert not billing.coupons.retrieve(coupon).valid
    assert error_of(lambda: subscribe(discounts=[{"coupon": coupon}])).code == "coupon_expired"
    assert billing.coupons.update(coupon, {"name": "Spring"}).name == "Spring"
    assert billing.coupons.delete(coupon).deleted
    assert not billing.coupons.list().data


def test_a_promotion_code(world):
    add_shop(world)
    world.billing.add_coupon("two", amount_off=200, currency="usd")
    codes = billing.promotion_codes
    code = codes.create({"promotion": {"type": "coupon", "coupon": "two"}, "code": "SPRING"}).id
    world.billing.customer_pays(checkout(discounts=[{"promotion_code": code}]).id)

    assert (charged(world), codes.retrieve(code).times_redeemed) == ([600], 1)
    assert [one.id for one in codes.list({"code": "spring"})] == [code]
    assert codes.update(code, {"metadata": {"a": "1"}}).metadata["a"] == "1"
    codes.update(code, {"active": False})
    assert error_of(lambda: checkout(discounts=[{"promotion_code": code}])).http_status == 400


def test_a_search_finds_new_objects_after_a_minute(world):
    add_shop(world)
    label = {"metadata": {"order": "7"}}
    product = billing.products.create({"name": "Tea", **label})
    made = {
        billing.customers: billing.customers.create(label),
        billing.payment_intents: billing.payment_intents.create({**CARD, **label}),
        billing.products: product,
        billing.prices: billing.prices.create(
            {"product": product.id, "currency": "usd", "unit_amount": 5, **label}
        ),
        billing.subscriptions: subscribe(**label),
    }
    query = {"query": "metadata['order']:'7'"}

    assert not any(service.search(query).data for service in made)
    world.clock.advance(60)
    for service, one in made.items():
        assert [found.id for found in service.search(query)] == [one.id]


def test_a_price_is_assumed_with_a_note():
    @explore(dialects={"billing": "stripe"}, faults=0)
    def test():
        assert checkout("price_from_the_dashboard").amount_total == 1000

    assert [note for note in explored(test).notes if "add_price" in note]


def test_no_price_is_assumed_once_the_test_adds_one(world):
    add_shop(world)

    assert error_of(checkout, "price_misspelled").code == "resource_missing"


def test_the_set_up_asks_for_the_dialect():
    with (
        speaking(crm="hubspot", billing="native") as world,
        raises_message(UsageError, 'dialects={"billing": "stripe"}'),
    ):
        world.billing.add_price()


CREATIONS = {
    "products": {"name": "Tea"},
    "prices": {"currency": "usd", "unit_amount": 5, "product_data": {"name": "Tea"}},
    "coupons": {"percent_off": 5},
    "payment_links": {"line_items": [{"price": "price_mug", "quantity": 1}]},
    "subscriptions": {"customer": "cus_7", "items": [{"price": "price_pro"}]},
    "transfers": {"amount": 900, "currency": "usd", "destination": "acct_7"},
    "checkout.sessions": {"mode": "setup", "currency": "usd", "success_url": URL},
    "billing_portal.sessions": {"customer": "cus_7"},
}


@pytest.mark.parametrize("kind", CREATIONS)
def test_a_key_prevents_a_second_object(world, kind):
    add_shop(world)
    create = attrgetter(kind)(billing).create

    first, again, other = (create(CREATIONS[kind], {"idempotency_key": key}).id for key in "aab")

    assert first == again != other
