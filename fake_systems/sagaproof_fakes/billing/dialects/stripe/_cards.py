"""Stripe's payment methods, tokens, sources and setup intents. A card's id says whether it is declined."""

import re
from collections.abc import Mapping
from typing import Any, Final

from sagaproof import Refusal
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._api import DECLINES, endpoint, missing
from sagaproof_fakes.billing.dialects.stripe._objects import (
    Object,
    cards_of,
    method_types,
    source_id,
    sources_of,
)
from sagaproof_fakes.billing.dialects.stripe._resources import Resource, Resources, serves
from sagaproof_fakes.billing.dialects.stripe._schema import invalid

_DECLINING: Final = re.compile(r"(?:pm_card|tok|card)_(?:\w+_)?charge(?:Declined|CustomerFail)(\w*)")
_AUTHENTICATING: Final = re.compile(r"threeDSecure|authenticationRequired", re.IGNORECASE)
_REUSABLE: Final = re.compile(
    r"pm_card_\D+|tok_([a-z]{2}|(visa|mastercard|amex|discover|diners|jcb|unionpay|charge|bypassPending)\D*)"
)
"""Stripe's test cards. Each use of one stands for a new card."""
_TEST_NUMBERS: Final = {
    "4242424242424242": "visa",
    "4000000000000002": "chargeDeclined",
    "4000000000009995": "chargeDeclinedInsufficientFunds",
    "4000000000000341": "chargeCustomerFail",
}

SETUP_INTENT: Final = Resource(
    "setup_intent",
    prefix="seti",
    verbs="create get list",
    fields={"status": "requires_payment_method", "usage": "off_session"},
    nulls="automatic_payment_methods customer description last_setup_error next_action payment_method",
    computed=lambda row: {
        "client_secret": f"{row['id']}_secret_test",
        "payment_method_types": method_types(row),
    },
)


@serves(SETUP_INTENT)
class Cards(Resources):
    """The routes that create cards and attach them to customers."""

    @endpoint(effect="convergent", route="POST /v1/payment_methods", ref="id")
    def create_payment_method(self, **details: Any) -> Object:
        """Create a card from a token or a test number."""
        if not isinstance(details.get("billing_details") or {}, dict):
            raise invalid("Invalid value: billing_details is not an object.")
        return self.objects.payment_method(self._new_card("pm_card", details))

    @endpoint(effect="convergent", route="POST /v1/tokens", ref="id")
    def create_token(self, **details: Any) -> Object:
        """Create a token from a test number."""
        row = self._new_card("tok", details)
        token = {"id": row["id"], "object": "token", "created": self._now(), "livemode": False}
        return {
            **token,
            "card": self.objects.source(row["id"], None) | row["card"],
            "type": "card",
            "used": False,
        }

    @endpoint(
        effect="convergent", route="POST /v1/payment_methods/{payment_method}/attach", ref="payment_method"
    )
    def attach_payment_method(self, *, payment_method: str, customer: str) -> Object:
        """Attach a card to a customer."""
        self._check_owner(payment_method, customer)
        return self._attach(payment_method, customer)

    @endpoint(
        effect="convergent", route="POST /v1/payment_methods/{payment_method}/detach", ref="payment_method"
    )
    def detach_payment_method(self, *, payment_method: str) -> Object:
        """Take a card from its customer. It cannot be used again."""
        owner = self._owner_of(payment_method)
        if owner is None or not self.fake._is_visible(owner):
            raise Refusal(400, "already_detached", f"{payment_method} is not attached to a customer.")
        fields: dict[str, Any] = {
            "payment_method": None,
            "payment_methods": [one for one in cards_of(owner) if one != payment_method],
            "detached": [*owner.get("detached", ()), payment_method],
        }
        settings = owner.get("invoice_settings") or {}
        if settings.get("default_payment_method") == payment_method:
            fields |= {"invoice_settings": {**settings, "default_payment_method": None}, "needs_card": True}
        self.update(self.fake.customers, owner, fields)
        return self.publish(self.objects.payment_method({"id": payment_method}), "payment_method.detached")

    @endpoint(effect="read", route="GET /v1/payment_methods/{payment_method}", ref="payment_method")
    def get_payment_method(self, *, payment_method: str) -> Object:
        """Read a card."""
        return self.objects.payment_method({"id": payment_method})

    @endpoint(effect="read", route="GET /v1/payment_methods")
    def list_payment_methods(self, *, customer: str, **paging: Any) -> Object:
        """List the cards of a customer."""
        cards = cards_of(self.row(self.fake.customers, "customer", customer, 400))
        rows = [{"id": name, "customer": customer} for name in cards if paging.get("type") in {None, "card"}]
        return self.page("/v1/payment_methods", rows, self.objects.payment_method, paging)

    @endpoint(effect="read", route="GET /v1/customers/{customer}/payment_methods")
    def list_customer_payment_methods(self, *, customer: str, **paging: Any) -> Object:
        """List the cards of a customer."""
        found = self.list_payment_methods(customer=customer, **paging)
        return {**found, "url": f"/v1/customers/{customer}/payment_methods"}

    @endpoint(effect="convergent", route="POST /v1/customers/{customer}/sources", ref="id")
    def create_source(self, *, customer: str, source: str) -> Object:
        """Add the card of a token to a customer. The first one is their default."""
        row = self.row(self.fake.customers, "customer", customer)
        self._check_unused(source)
        default, *others = [*sources_of(row), source]
        self.update(self.fake.customers, row, {"source": default, "other_sources": others})
        return self.objects.source(source, customer)

    @endpoint(effect="read", route="GET /v1/customers/{customer}/sources")
    def list_sources(self, *, customer: str, **paging: Any) -> Object:
        """List the cards that a customer got from tokens."""
        cards = self.objects.sources(self.row(self.fake.customers, "customer", customer))
        return self.page(f"/v1/customers/{customer}/sources", cards[::-1], dict, paging)

    def decline_of(self, card: str | None) -> str | None:
        """Return the key in `DECLINES` of a test card that is declined."""
        found = _DECLINING.fullmatch(str(card))
        if _AUTHENTICATING.search(str(card)) or (found and found[1] not in DECLINES):
            raise self.not_modelled(f"the test card {card!r}")
        return found[1] if found else None

    def _new_card(self, prefix: str, details: Mapping[str, Any]) -> Row:
        given = details["card"]
        token, number = given.get("token"), (given.get("number") or "").replace(" ", "")
        if token:
            self._check_unused(token)
        elif number not in _TEST_NUMBERS:
            raise self.not_modelled("this card number", f"Use one of {', '.join(_TEST_NUMBERS)}")
        behaviour = token.removeprefix("tok_") if token else _TEST_NUMBERS[number]
        card = {name: given[name] for name in ("exp_month", "exp_year") if given.get(name)}
        row = {
            **self.fields(details),
            "id": f"{self.fake.ids.next(prefix)}_{behaviour}",
            "card": {**card, "last4": number[-4:] or "4242"},
            "source": token,
            "is_binding": False,
        }
        return self.fake._insert(self.fake.other_objects, row)

    def _attach(self, card: str, customer: str) -> Object:
        row = self.row(self.fake.customers, "customer", customer, 400)
        method = self.objects.payment_method({"id": card, "customer": customer})
        if card in cards_of(row):
            return method
        self.update(self.fake.customers, row, {"payment_methods": [*row.get("payment_methods", ()), card]})
        return self.publish(method, "payment_method.attached")

    def _owner_of(self, card: str) -> Row | None:
        return next((row for row in self.fake.customers.rows.values() if card in cards_of(row)), None)

    def _check_owner(self, card: str, customer: str | None) -> None:
        """Refuse a card that belongs to another customer, or was detached."""
        if _REUSABLE.fullmatch(card):
            return
        owner = self._owner_of(card)
        if owner is not None and owner["id"] != customer:
            raise Refusal(400, "other_customer", f"{card} belongs to the customer {owner['id']}.")
        if any(card in row.get("detached", ()) for row in self.fake.customers.rows.values()):
            raise Refusal(400, "detached", f"{card} was detached, and cannot be used again.")

    def _check_attached(self, card: str | None, customer: Row) -> None:
        """Refuse a default card that a customer does not have. One from the set-up may have any."""
        if card:
            self._check_owner(card, customer["id"])
            if customer.get("needs_card") and card not in cards_of(customer):
                raise Refusal(400, "not_attached", f"{card} must first be attached to {customer['id']}.")

    def _check_unused(self, token: str) -> None:
        if _REUSABLE.fullmatch(token) or not token.startswith("tok_"):
            return
        for table in (self.fake.customers, self.fake.payments, self.fake.other_objects):
            if any(token in sources_of(row) for row in table.rows.values()):
                raise Refusal(400, "token_already_used", f"The token {token} can be used only once.")

    def _card_fields(self, customer: Row, details: Mapping[str, Any]) -> dict[str, Any]:
        """Check the cards among a customer's parameters, and return the fields that follow from them."""
        fields: dict[str, Any] = {}
        if details.get("source"):
            self._check_unused(details["source"])
        if details.get("payment_method"):
            self._check_owner(details["payment_method"], customer["id"])
        if given := details.get("invoice_settings"):
            self._check_attached(given.get("default_payment_method"), customer)
            merged = {**(customer.get("invoice_settings") or {}), **given}
            fields["invoice_settings"] = {
                name: one for name, one in merged.items() if one is not None
            } or None
        if details.get("default_source"):
            fields["source"] = self._token_of(customer, details["default_source"])
            fields["other_sources"] = [one for one in sources_of(customer) if one != fields["source"]]
        return fields

    def _token_of(self, customer: Row, card: str) -> str:
        for token in sources_of(customer):
            if source_id(token) == card:
                return token
        if customer.get("needs_card") or card.startswith("tok_"):
            raise missing("source", card, 400)
        return card

    def _source_to_charge(self, customer: str | None, source: str | None) -> str:
        """Return the token of a charge. With a customer, it must be one of theirs."""
        if customer is None:
            self._check_unused(str(source))
            return str(source)
        row = self.fake.customers[customer]
        if source:
            return self._token_of(row, source)
        if row.get("needs_card") and not row.get("source"):
            raise Refusal(402, "declined:no card:", DECLINES["no card"][2])
        return row.get("source") or "tok_visa"

    def _default_card(self, customer: str) -> str | None:
        row = self.fake.customers[customer]
        chosen = (row.get("invoice_settings") or {}).get("default_payment_method") or row.get("source")
        if chosen:
            return source_id(chosen)
        return None if row.get("needs_card") else "pm_card_visa"
