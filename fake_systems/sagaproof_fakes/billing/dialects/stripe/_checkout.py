"""Stripe's hosted pages: Checkout sessions, payment links and the billing portal."""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from sagaproof import Refusal
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._amounts import chargeable, supported, times
from sagaproof_fakes.billing.dialects.stripe._api import endpoint
from sagaproof_fakes.billing.dialects.stripe._cards import SETUP_INTENT
from sagaproof_fakes.billing.dialects.stripe._catalogue import PRICE
from sagaproof_fakes.billing.dialects.stripe._objects import DAY_S, Object, method_types
from sagaproof_fakes.billing.dialects.stripe._resources import Resource, serves
from sagaproof_fakes.billing.dialects.stripe._schema import invalid
from sagaproof_fakes.billing.dialects.stripe._subscriptions import Subscriptions
from sagaproof_fakes.billing.dialects.stripe._versions import BASIL, DAHLIA, LATE_INTENTS

_HOSTED: Final = (None, "hosted", "hosted_page")
_NEW_UI_MODES: Final = {"custom": "elements", "embedded": "embedded_page", "hosted": "hosted_page"}
_MODES: Final = {
    "customer_creation": ("payment", "setup"),
    "discounts": ("payment", "subscription"),
    "invoice_creation": ("payment",),
    "line_items": ("payment", "subscription"),
    "payment_intent_data": ("payment",),
    "payment_method_collection": ("subscription",),
    "setup_intent_data": ("setup",),
    "shipping_options": ("payment",),
    "submit_type": ("payment", "subscription"),
    "subscription_data": ("subscription",),
}
"""The modes in which a parameter is allowed."""
_EXCLUSIVE: Final = (
    ("customer", "customer_email"),
    ("customer", "customer_creation"),
    ("allow_promotion_codes", "discounts"),
)
_ONE_TIME_LINES_MAX: Final = 20
_LIFETIME_MIN_S: Final = 1800
_TOLERANCE_S: Final = 60
"""By how much a deadline may be off, since the client computes it before the request arrives."""
_PAGE: Final[Object] = {
    "automatic_tax": {"enabled": False},
    "custom_fields": [],
    "custom_text": {},
    "phone_number_collection": {"enabled": False},
    "shipping_options": [],
}


def _computed_for_session(row: Row) -> Object:
    is_open, is_hosted = row["status"] == "open", row.get("ui_mode") in _HOSTED
    return {
        "client_secret": f"{row['id']}_secret_test" if is_open and not is_hosted else None,
        "discounts": [row["discount"]] if row.get("discount") else [],
        "expires_at": row["due_at"],
        "payment_method_types": method_types(row),
        "url": f"https://checkout.stripe.test/{row['id']}" if is_open and is_hosted else None,
    }


SESSION: Final = Resource(
    "checkout.session",
    prefix="cs_test",
    verbs="create get list update",
    table="checkout_sessions",
    fields=_PAGE,
    nulls="allow_promotion_codes amount_subtotal amount_total billing_address_collection cancel_url "
    "client_reference_id collected_information consent currency customer customer_creation customer_details "
    "customer_email invoice locale mode payment_intent payment_link payment_status return_url setup_intent "
    "shipping_address_collection shipping_cost status submit_type subscription success_url total_details "
    "ui_mode",
    computed=_computed_for_session,
)
LINK: Final = Resource(
    "payment_link",
    prefix="plink",
    verbs="create get list update archive",
    table="payment_links",
    fields={
        **_PAGE,
        "active": True,
        "after_completion": {"type": "hosted_confirmation"},
        "allow_promotion_codes": False,
        "billing_address_collection": "auto",
        "customer_creation": "if_required",
        "payment_method_collection": "always",
        "submit_type": "auto",
        "tax_id_collection": {"enabled": False, "required": "never"},
    },
    nulls="currency inactive_message payment_method_types shipping_address_collection",
    computed=lambda row: {"url": f"https://buy.stripe.test/{row['id']}"},
    lacks=("created",),
)
PORTAL: Final = Resource(
    "billing_portal.session",
    prefix="bps",
    verbs="create",
    fields={"configuration": "bpc_test"},
    nulls="customer locale return_url",
    computed=lambda row: {"url": f"https://billing.stripe.test/{row['id']}"},
    lacks=("metadata",),
)


@serves(SESSION, LINK, PORTAL)
class Checkout(Subscriptions):
    """The routes of the hosted pages. What the customer does on them is in `_browser.py`."""

    extra_undos: ClassVar = {"create_checkout_session": "expire_checkout_session"}

    @endpoint(
        effect="reversible",
        route="POST /v1/checkout/sessions/{checkout_session}/expire",
        ref="checkout_session",
    )
    def expire_checkout_session(self, *, checkout_session: str) -> Object:
        """Close a session that the customer has not completed."""
        row = self._find(SESSION, checkout_session)
        if row["status"] != "open":
            code = "already_expired" if row["status"] == "expired" else "wrong_status"
            raise Refusal(400, code, f"The session {checkout_session} is {row['status']}, and not open.")
        return self._expire(row)

    @endpoint(
        effect="read", route="GET /v1/checkout/sessions/{checkout_session}/line_items", ref="checkout_session"
    )
    def list_checkout_session_lines(self, *, checkout_session: str, **paging: Any) -> Object:
        """List the lines of a session in their order."""
        return self._lines_page(SESSION, checkout_session, paging)

    @endpoint(effect="read", route="GET /v1/payment_links/{payment_link}/line_items", ref="payment_link")
    def list_payment_link_lines(self, *, payment_link: str, **paging: Any) -> Object:
        """List the lines of a payment link in their order."""
        return self._lines_page(LINK, payment_link, paging)

    def _lines_page(self, resource: Resource, name: str, paging: Mapping[str, Any]) -> Object:
        row = self._find(resource, name)
        subtotal = row.get("amount_subtotal")
        discount = (row.get("total_details") or {}).get("amount_discount", 0)
        items = []
        for number, line in enumerate(row["lines"], 1):
            share = times(discount, line["amount"] / subtotal) if subtotal else 0
            item = {
                "id": f"li_{name}_{number}",
                "object": "item",
                "currency": row["currency"],
                "amount_tax": 0,
                "amount_discount": share,
                "amount_subtotal": line["amount"],
                "amount_total": line["amount"] - share,
            }
            items.append(item | {field: line[field] for field in ("description", "price", "quantity")})
        return self.page(f"{resource.path}/{name}/line_items", items[::-1], dict, paging)

    def _checkout_session_view(self, row: Row) -> Object:
        shown = SESSION.view(row)
        payment = self.fake.payments.get(row.get("payment_intent") or "")
        if payment is not None and self.objects.received(payment):  # it may have been captured since
            shown["payment_status"] = "paid"
        if self.objects.version < BASIL:
            name = "shipping" if self.objects.version < LATE_INTENTS else "shipping_details"
            shown[name] = (row.get("collected_information") or {}).get("shipping_details")
        return shown

    def _expire(self, row: Row) -> Object:
        payment = self.fake.payments.get(row.get("payment_intent") or "")
        if payment is not None and payment["status"] == "unconfirmed":
            self._cancel_intent(payment, "automatic")
        row = self.fake._update(self.fake.checkout_sessions, row, {"status": "expired"})
        return self._announce(SESSION, row, "expired")

    def _prepare_checkout_session(self, fields: dict[str, Any], row: Row | None) -> None:
        if row is not None:
            return
        is_old = self.objects.version < LATE_INTENTS
        mode = fields["mode"] = fields.get("mode") or ("payment" if is_old else None)
        _check_combination(fields)
        _check_urls(fields)
        if self.objects.version >= DAHLIA and (new_name := _NEW_UI_MODES.get(fields.get("ui_mode", ""))):
            raise invalid(f"Invalid value: ui_mode is {fields['ui_mode']}, which is now called {new_name}.")
        fields["status"] = "open"
        fields["due_at"] = fields.pop("expires_at", None) or self._now() + DAY_S
        if not _LIFETIME_MIN_S - _TOLERANCE_S <= fields["due_at"] - self._now() <= DAY_S + _TOLERANCE_S:
            raise invalid("Invalid value: expires_at is not from 30 minutes to 24 hours from now.")
        if mode == "setup":
            if not any(map(fields.get, ("currency", "allowed_payment_method_types", "payment_method_types"))):
                raise Refusal(400, "missing_field", "The request needs 'currency'")
            setup = {**(fields.get("setup_intent_data") or {}), "customer": fields.get("customer")}
            fields |= {"lines": [], "payment_status": "no_payment_required"}
            fields["setup_intent"] = self._create(SETUP_INTENT, setup)["id"]
            return
        fields["lines"] = self._lines(fields.pop("line_items", None), recurs=mode == "subscription")
        self._add_up(fields)
        if is_old and mode == "payment" and fields["amount_total"]:
            fields["payment_intent"] = self._intent_for(fields)["id"]

    def _prepare_payment_link(self, fields: dict[str, Any], row: Row | None) -> None:
        after = fields.get("after_completion") or {}
        if after.get("type") == "redirect" and not after.get("redirect"):
            raise Refusal(400, "missing_field", "The request needs 'after_completion[redirect]'")
        if row is None:
            fields["lines"] = self._lines(
                fields.pop("line_items"), recurs=bool(fields.get("subscription_data"))
            )
            recurs = any(line["price"]["recurring"] for line in fields["lines"])
            fields["mode"] = "subscription" if recurs else "payment"
            _check_combination(fields)
            self._add_up(fields)

    def _lines(self, given: Sequence[Row] | None, *, recurs: bool) -> list[dict[str, Any]]:
        if not given:
            raise Refusal(400, "missing_field", "The request needs 'line_items'")
        lines = []
        for line in given:
            price = self._price_of(_with_price_data(line), recurs=recurs)
            amount = times(price["unit_amount_decimal"], line["quantity"])
            name = self.fake.products[price["product"]]["name"]
            lines.append(
                {
                    "amount": amount,
                    "description": name,
                    "price": PRICE.view(price),
                    "quantity": line["quantity"],
                }
            )
        return lines

    def _add_up(self, fields: dict[str, Any]) -> None:
        """Check the lines of a new session or link, and set its amounts."""
        self._check_tax(fields)
        lines = fields["lines"]
        rates = [
            one["shipping_rate_data"]["fixed_amount"] for one in fields.pop("shipping_options", None) or ()
        ]
        currency = fields["currency"] = supported(fields.get("currency") or lines[0]["price"]["currency"])
        if any(one["currency"].lower() != currency for one in [*rates, *(line["price"] for line in lines)]):
            raise invalid("All prices of a session must have its currency.")
        recurring = [line for line in lines if line["price"]["recurring"]]
        if fields["mode"] == "subscription":
            if len(lines) - len(recurring) > _ONE_TIME_LINES_MAX:
                raise invalid(f"A subscription can begin with at most {_ONE_TIME_LINES_MAX} one-time prices.")
            self._check_items([{"price": line["price"]["id"]} for line in recurring])
            # The version of this request decides, and not that in which the customer pays.
            fields["billing_mode"] = {"type": self._billing_mode(fields.get("subscription_data") or {})}
        elif recurring:
            raise invalid("Invalid value: mode is payment, but a price is recurring.")
        trial = fields.get("subscription_data") or {}
        if trial.get("trial_end") and trial["trial_end"] < self._now() + 2 * DAY_S - _TOLERANCE_S:
            raise invalid("Invalid value: trial_end is less than 48 hours from now.")
        if trial.get("trial_period_days") or trial.get("trial_end"):
            for line in recurring:
                line["amount"] = 0
        subtotal = sum(line["amount"] for line in lines)
        shipping = rates[0]["amount"] if rates else 0  # the customer keeps the first option
        fields["discount"] = self._discount_of(fields.get("discounts"), currency)
        discount = self._amount_off(fields["discount"], subtotal)
        total = subtotal - discount + shipping
        if total and fields["mode"] == "payment":
            self._check_split(chargeable(total, currency), fields.get("payment_intent_data") or {})
        if rates:
            fields["shipping_cost"] = {"amount_subtotal": shipping, "amount_tax": 0, "amount_total": shipping}
        fields["total_details"] = {"amount_discount": discount, "amount_shipping": shipping, "amount_tax": 0}
        fields |= {"amount_subtotal": subtotal, "amount_total": total, "payment_status": "unpaid"}

    def _intent_for(self, session: Row) -> Row:
        """Create the payment of a session. It does not inherit the session's metadata."""
        fields = {**self.fields(session.get("payment_intent_data") or {}), "session": session["id"]}
        fields["capture_method"] = fields.get("capture_method") or "automatic_async"
        row = self.new_payment(
            "pi", session["amount_total"], session["currency"], session.get("customer"), fields
        )
        row = self.fake._insert(self.fake.payments, row)
        self.publish(self.objects.payment_intent(row), "payment_intent.created")
        return row


def _with_price_data(line: Row) -> Row:
    """Convert a line of the old form, which has a name and an amount instead of a price."""
    if not (line.get("name") and line.get("currency")):
        return line
    product = {name: line.get(name) for name in ("name", "description", "images")}
    return {
        "price_data": {
            "currency": line["currency"],
            "unit_amount": line.get("amount"),
            "product_data": product,
        }
    }


def _check_combination(fields: Row) -> None:
    if fields["mode"] is None:
        raise Refusal(400, "missing_field", "The request needs 'mode'")
    for name, modes in _MODES.items():
        if fields.get(name) and fields["mode"] not in modes:
            raise invalid(f"Invalid parameter: {name} is not allowed in {fields['mode']} mode.")
    for one, other in _EXCLUSIVE:
        if fields.get(one) and fields.get(other):
            raise invalid(f"Invalid parameter: {other} is not allowed with {one}.")
    if fields.get("customer_update") and not fields.get("customer"):
        raise invalid("Invalid parameter: customer_update is only allowed with a customer.")


def _check_urls(fields: Row) -> None:
    if fields.get("ui_mode") in _HOSTED:
        if not fields.get("success_url"):
            raise Refusal(400, "missing_field", "The request needs 'success_url'")
    elif fields.get("success_url") or fields.get("cancel_url"):
        raise invalid(f"success_url and cancel_url are not allowed if ui_mode is {fields['ui_mode']}.")
