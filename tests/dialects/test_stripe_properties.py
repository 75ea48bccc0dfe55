"""No sequence of requests, actions of the customer and waits crashes Stripe's dialect or breaks its books."""

import re
from contextlib import suppress
from functools import cache
from urllib.parse import urlencode

from hypothesis import given, note
from hypothesis import strategies as st
from stripe._encode import _api_encode
from tests.dialects.support import billing, speaking
from tests.seeds import property_settings

from sagaproof._api.registry import systems
from sagaproof._intercept.interceptors import handler_for
from sagaproof._wire.messages import Request, Target
from sagaproof._wire.vendor import NotModelled
from sagaproof.errors import UsageError
from sagaproof_fakes.billing.dialects.stripe import Stripe, _versions
from sagaproof_fakes.billing.dialects.stripe._parameters import PARAMETERS
from sagaproof_fakes.billing.dialects.stripe._schema import Either, NotEmpty, Only, Required, Text, Until

DAY = 86400
VERSIONS = sorted(version for name, version in vars(_versions).items() if name.isupper())
CARDS = ["pm_card_visa", "pm_card_visa", "pm_own", "pm_card_chargeDeclined", "pm_card_chargeCustomerFail"]
TOKENS = ["tok_visa", "tok_own", "tok_chargeDeclined", "card_visa"]
MALFORMED = [
    "",
    "",
    "",
    "",
    "x",
    "é/[",
    0,
    -1,
    1.5,
    10**17,
    10**30,
    True,
    ["x"],
    [""],
    {"a": "b"},
    [{"a": ""}],
]
EXPANDED = "customer latest_invoice.payments latest_charge.refunds line_items data.customer subscription id"
LIKELY = {
    "account": ["acct_1", "acct_test_1"],
    "cancellation_reason": ["abandoned"],
    "capture_method": ["automatic", "manual"],
    "collection_method": ["charge_automatically", "send_invoice"],
    "currency": [*["usd"] * 8, "EUR", "jpy"],
    "destination": ["acct_1", "acct_test_1"],
    "event": ["evt_1"],
    "number": ["4242424242424242", "4000000000000341"],
    "payment_method": CARDS,
    "payment_method_types": ["card"],
    "allowed_payment_method_types": ["card"],
    "pending_invoice_items_behavior": ["include"],
    "query": ["metadata['a']:'b'", "active:'true'", "status:'active'", "email:'a@b.c' AND name:'x'"],
    "reason": ["duplicate"],
    "source": TOKENS,
    "token": TOKENS,
}
TABLES = {
    "credit_note": "credits",
    "invoice_line_item": "items",
    "payment_intent": "payments",
    "plan": "prices",
    "setup_intent": "other_objects",
}
"""The tables whose name is not the plural of the parameter."""
USUAL = {
    "POST /v1/charges": "customer",
    "POST /v1/checkout/sessions": "mode success_url line_items price coupon",
    "POST /v1/coupons": "percent_off",
    "POST /v1/credit_notes": "amount",
    "POST /v1/invoiceitems": "amount",
    "POST /v1/payment_intents": "payment_method confirm",
    "POST /v1/payment_links": "price",
    "POST /v1/payment_methods": "number",
    "POST /v1/prices": "unit_amount product",
    "POST /v1/promotion_codes": "promotion promotion[coupon]",
    "POST /v1/refunds": "payment_intent",
    "POST /v1/subscription_items": "price",
    "POST /v1/subscription_items/{item}": "quantity",
    "POST /v1/subscriptions": "price discounts[coupon]",
    "POST /v1/subscriptions/{subscription}": "id discounts[coupon]",
    "POST /v1/tokens": "number",
}
"""Optional fields without which most requests would be rejected."""
TOPICS = [
    "/",
    "subscriptions|subscription_items/",
    "POST /v1/checkout/sessions$|payment_links$|refunds$",
    "subscription|invoices/",
    "invoice|credit_note|refund|balance",
    "subscription|customers/|coupon|plan|product|price",
    "checkout|payment_link|payment_intents/|DELETE",
    "payment_intent|charge|refund|transfer|account|balance$",
]
"""A sequence prefers related routes, so that several of its requests concern one object."""
CLIENTS_MISTAKE = "for the same items as"
"""A random client does create a second subscription, and an invariant is there to report that."""


@cache
def schemas():
    found = {}
    for known in systems([], {"billing": "stripe"})["billing"].declarations().values():
        fields = {
            name: Required(kinds[0]) if name in known.required else kinds[0]
            for name, kinds in known.types.items()
            if kinds and f"{{{name}}}" not in known.route and name not in {"reverses", "of_subscription"}
        }
        found[known.route] = fields | PARAMETERS.get(known.route, {})
    return found


class Client:
    """Takes random steps. Most of its values are valid, and most of its ids exist."""

    def __init__(self, world, random, report):
        self.world, self.fake, self.report = world, world.billing, report
        self.pick, self.chance = random.choice, lambda share: random.random() < share
        self.malformed = self.pick([0, 0.03, 0.2])
        self.optional, self.route = 0, ""
        topic = self.pick(TOPICS)
        self.writes = [one for one in schemas() if re.search(topic, one) and not one.startswith("GET")]

    def step(self):
        self.pick([*[self.request] * 16, self.pay, self.pay, self.pay, self.cancel, self.wait, self.wait])()

    def wait(self):
        seconds = self.pick([61, 3600, 3600, DAY, 8 * DAY, 31 * DAY])
        self.report(f"advance({seconds})")
        with suppress(NotModelled):
            self.world.clock.advance(seconds)

    def pay(self):
        kinds = ["checkout_session", "checkout_session", "payment_link", "payment_intent", "invoice"]
        what, card = self.text(self.pick([*kinds, "setup_intent"])), self.pick(CARDS)
        self.report(f"customer_pays({what!r}, card={card!r})")
        with suppress(UsageError):
            self.fake.customer_pays(what, card=card)

    def cancel(self):
        what, later = self.text("subscription"), self.chance(0.7)
        self.report(f"customer_cancels({what!r}, at_period_end={later})")
        with suppress(UsageError):
            self.fake.customer_cancels(what, at_period_end=later)

    def request(self):
        self.route = self.pick(self.writes if self.chance(0.7) else list(schemas()))
        self.optional = self.pick([1, 2, 4])
        method, path = re.sub(r"{(\w+)}", lambda found: self.text(found[1]), self.route).split(" ", 1)
        fields = self.fields(schemas()[self.route], "")
        if self.chance(0.05):
            fields["expand"] = self.value([tuple(EXPANDED.split())], "expand")
        options = {"Stripe-Version": VERSIONS, "Stripe-Account": ["acct_1"], Stripe.key_header: ["a", "b"]}
        headers = [(name, self.pick(one)) for name, one in options.items() if self.chance(0.03 * len(one))]
        self.report(f"{method} {path} {fields} {headers}")
        request = Request(
            Target.http(method, "https", "api.stripe.com", None, path),
            None,
            headers=[*headers, ("content-type", "application/x-www-form-urlencoded")],
            body=urlencode(list(_api_encode(fields))).encode(),
        )
        with suppress(NotModelled):
            status = handler_for(request.target).handle(request).outcome.status
            self.report(f"  {status}")
            assert status < 500

    def fields(self, schema, holder):
        usual, found = set(USUAL.get(self.route, "").split()), {}
        for name, inner in schema.items():
            is_usual = isinstance(inner, Required) or usual & {name, f"{holder}[{name}]"}
            if self.chance(0.96 if is_usual else self.optional / (len(schema) + 3)):
                found[name] = self.value(inner, name)
        return found

    def value(self, schema, name):
        while isinstance(schema, Required | NotEmpty | Until | Either):
            schema = self.pick(schema.schemas) if isinstance(schema, Either) else schema.schema
        if self.chance(self.malformed):
            return self.pick(MALFORMED)
        if isinstance(schema, dict):
            return self.fields(schema, name)
        if isinstance(schema, list):
            return [self.value(schema[0], name) for _ in range(self.pick([1, 1, 1, 2]))]
        return self.text(name) if schema is str else self.pick(self.candidates(schema, name))

    def candidates(self, schema, name):
        if isinstance(schema, tuple | Only):
            return getattr(schema, "values", schema) or ["x"]
        if isinstance(schema, Text):
            return ["https://a@shop.test"]  # a URL, an email address and a short text
        if name in {"trial_end", "expires_at", "redeem_by", "due_date"}:
            return [int(self.world.clock.now()) + ahead for ahead in (-1, 3600, 3 * DAY, 40 * DAY)]
        if schema is int or isinstance(schema, range):
            return [-500, 0, 30, 500, 500, 500, 1990, 2000, 2000] if "amount" in name else [0, 1, 1, 2, 3, 7]
        return {bool: [True, True, False], float: [0.5, 33.3, 100]}.get(schema, [{"a": "b"}, {"a": ""}])

    def text(self, name):
        name = name.removeprefix("default_")
        if name == "charge":
            return self.text("payment_intent").replace("pi_", "ch_")
        if name in {"id", "item"} and "subscription" in self.route:
            return self.pick(self.fake.subscriptions[self.text("subscription")]["items"])["id"]
        table = getattr(self.fake, TABLES.get(name, f"{name}s"), None)
        found = LIKELY.get(name) or list(getattr(table, "rows", ())) or ["x", "y", "price_a"]
        return found[-1] if name not in LIKELY and self.chance(0.4) else self.pick(found)


def set_up(fake, random):
    fake.add_customer("cus_a")
    fake.add_payment("pi_a", status=random.choice(["authorized", "captured"]))
    fake.add_invoice("in_a", customer="cus_a", status=random.choice(["draft", "open", "paid"]))
    fake.add_coupon("OFF", percent_off=random.choice([20, 100]))
    if random.random() < 0.8:  # otherwise any price exists
        fake.add_price("price_once", amount="5.00")
        fake.add_price("price_free", amount="0.00", interval="month")
        fake.add_price("price_year", amount="99.00", interval="year")
        fake.add_price("price_a", amount="20.00", interval="month")
    fake.add_subscription("sub_a", customer="cus_a", price="price_a")
    behaviour = random.choice(["allow_incomplete", "default_incomplete"])
    billing.subscriptions.create(
        {"customer": "cus_a", "items": [{"price": "price_a", "quantity": 2}], "payment_behavior": behaviour}
    )
    mode, price = random.choice([("subscription", "price_a"), ("payment", "price_once")])
    session = {
        "mode": mode,
        "success_url": "https://shop.test",
        "line_items": [{"price": price, "quantity": 1}],
    }
    extras = [{"customer": "cus_a"}, {"discounts": [{"coupon": "OFF"}]}]
    if mode == "payment":
        extras += [
            {"invoice_creation": {"enabled": True}},
            {"payment_intent_data": {"capture_method": "manual", "transfer_data": {"destination": "acct_1"}}},
        ]
    for extra in random.sample(extras, random.randrange(len(extras) + 1)):
        session |= extra
    billing.checkout.sessions.create(session)


def walk(random, steps, report):
    with speaking(billing="stripe") as world:
        set_up(world.billing, random)
        client = Client(world, random, report)
        for _ in range(steps):
            client.step()
            broken = [detail for _, detail in world.billing.broken() if CLIENTS_MISTAKE not in detail]
            assert not broken, broken


@property_settings(60)
@given(st.randoms(use_true_random=True))  # a draw for each choice would take longer than the requests
def test_any_sequence_gets_responses_or_usage_errors_and_keeps_the_books(random):
    walk(random, 50, note)
