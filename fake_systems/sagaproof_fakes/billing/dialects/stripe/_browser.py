"""What the customer does in the browser: pay on one of Stripe's pages or forms, or cancel in the portal."""

import copy
from collections.abc import Callable
from typing import Any, Final
from urllib.parse import parse_qsl, urlsplit

from sagaproof import Table
from sagaproof_fakes._people import person
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._billing_cycle import SUBSCRIPTION, ends_at
from sagaproof_fakes.billing.dialects.stripe._cards import SETUP_INTENT
from sagaproof_fakes.billing.dialects.stripe._checkout import SESSION
from sagaproof_fakes.billing.dialects.stripe._objects import DAY_S, Object
from sagaproof_fakes.billing.dialects.stripe._schema import invalid
from sagaproof_fakes.billing.dialects.stripe._unrequested import Unrequested
from sagaproof_fakes.billing.dialects.stripe._versions import BASIL, LATE_INTENTS

_ADDRESS: Final = {
    "city": "Springfield",
    "country": "US",
    "line1": "1 Main Street",
    "line2": None,
    "postal_code": "12345",
    "state": "NY",
}


class Browser(Unrequested):
    """Each action returns the event that reports its outcome."""

    def _customer_pays(self, what: str, card: str, email: str | None) -> Object:
        fake, url = self.fake, urlsplit(str(what))
        name = url.path.rpartition("/")[2].removesuffix("_secret_test")
        self.catch_up()
        if name in fake.payment_links:
            name = self._open_link(fake.payment_links[name], dict(parse_qsl(url.query)))
        ways: list[tuple[Table, Callable[[Row, str, str | None], None], tuple[str, ...]]] = [
            (
                fake.checkout_sessions,
                self._complete,
                ("checkout.session.", "payment_intent.payment_failed", "setup_intent."),
            ),
            (fake.payments, self._pay_intent, ("payment_intent.",)),
            (fake.invoices, self._pay_on_invoice_page, ("invoice.paid", "invoice.payment_failed")),
            (fake.other_objects, self._save_card, ("setup_intent.",)),
        ]
        for table, action, outcomes in ways:
            if row := table.get(name):
                self._require_cards(row)
                with self._acting(row, f"the customer pays {name}"):
                    action(row, card, email)
                return self._outcome(outcomes)
        raise invalid(f"{what!r} names no Checkout session, payment link, intent or invoice")

    def _customer_cancels(self, subscription: str, *, at_period_end: bool) -> Object:
        self.catch_up()
        row = self._find(SUBSCRIPTION, subscription)
        with self._acting(row, f"the customer cancels {subscription}"):
            if not at_period_end:
                self.cancel_subscription(subscription=subscription)
            elif ends_at(row):
                raise invalid(f"{subscription} is already set to end")
            elif row["billing_mode"] == "flexible":
                self.update_subscription(subscription=subscription, cancel_at="max_period_end")
            else:
                self.update_subscription(subscription=subscription, cancel_at_period_end=True)
        return self._outcome(("customer.subscription.",))

    def _outcome(self, types: tuple[str, ...]) -> Object:
        event = next(one for one in reversed(self._caused) if one["type"].startswith(types))
        return self.webhook({"id": self.fake.ids.next("evt"), **copy.deepcopy(event)})

    # Forms and invoices

    def _pay_intent(self, row: Row, card: str, email: str | None) -> None:
        self._intent(row["id"], "confirm", "requires_payment_method", "requires_confirmation")
        if row.get("confirmation_method") == "manual":
            raise invalid(f"{row['id']} has confirmation_method=manual, so only your server can confirm it")
        if row.get("for_invoice"):
            self._pay_on_invoice_page(self.fake.invoices[row["for_invoice"]], card, email)
        elif (reason := self.decline_of(card)) is not None:
            self._decline(row, reason)
        else:
            billing_details = {name: self._details(row, email)[name] for name in ("address", "email", "name")}
            fields = {"payment_method": card, "last_payment_error": None, "billing_details": billing_details}
            self._confirm(self.fake._update(self.fake.payments, row, fields))

    def _pay_on_invoice_page(self, row: Row, card: str, _email: str | None) -> None:
        self._collect(self.invoice(row["id"], "be paid", "open", "uncollectible"), card)

    def _refusal_to_save(self, card: str) -> str | None:
        """Return the decline of a card that is saved without a charge. One test card fails only later."""
        return None if card.endswith("CustomerFail") else self.decline_of(card)

    def _save_card(self, row: Row, card: str, _email: str | None) -> None:
        table = self.fake.other_objects
        if self._find(SETUP_INTENT, row["id"]).get("status"):
            raise invalid(f"{row['id']} has already succeeded")
        if (reason := self._refusal_to_save(card)) is not None:
            error = self.error(402, f"declined:{reason}:", "", "")["error"]
            self._announce(
                SETUP_INTENT, self.fake._update(table, row, {"last_setup_error": error}), "setup_failed"
            )
            return
        if row.get("customer"):
            self._attach(card, row["customer"])
        if subscription := self.fake.subscriptions.get(row.get("for_subscription") or ""):
            with self._announcing(subscription):
                self._set(subscription, default_payment_method=card, pending_setup_intent=None)
        fields = {"status": "succeeded", "payment_method": card, "last_setup_error": None}
        self._announce(SETUP_INTENT, self.fake._update(table, row, fields), "succeeded")

    # Checkout

    def _open_link(self, link: Row, query: dict[str, str]) -> str:
        """Create the session of one visit to a payment link."""
        if not link["active"]:
            raise invalid(f"the payment link {link['id']} is not active")
        sessions = self.fake.checkout_sessions
        session = {
            **link,
            "id": self.fake._new_id(sessions, SESSION.prefix, None),
            "object": SESSION.kind,
            "status": "open",
            "due_at": self._now() + DAY_S,
            "payment_link": link["id"],
            "client_reference_id": query.get("client_reference_id"),
            "prefilled_email": query.get("prefilled_email"),
        }
        with self._acting(link, f"the customer opens {link['id']}"):
            return str(self.fake._insert(sessions, session)["id"])

    def _details(self, row: Row, email: str | None) -> Object:
        """Return what the customer enters, or Stripe knows already."""
        known, stranger = self.fake.customers.get(row.get("customer") or "") or {}, person(1)
        fixed = known.get("email") or row.get("customer_email")
        asks_for_phone = (row.get("phone_number_collection") or {}).get("enabled")
        countries = (row.get("shipping_address_collection") or {}).get("allowed_countries") or ["US"]
        return {
            "address": {**_ADDRESS, "country": countries[0]},
            "email": fixed or email or row.get("prefilled_email") or stranger.email,
            "name": known.get("name") or stranger.name,
            "phone": "+12025550100" if asks_for_phone else None,
        }

    def _complete(self, row: Row, card: str, email: str | None) -> None:
        """Complete a session. After a decline it stays open."""
        sessions = self.fake.checkout_sessions
        if row["status"] != "open":
            raise invalid(f"the session {row['id']} is {row['status']}")
        # Another session may have used the discount up.
        self._discount_of(row.get("discounts"), row.get("currency", ""))
        details = self._details(row, email)
        if self._is_declined(row, card):
            return
        row = self.update(sessions, row, {"customer": self._customer_for(row, details)})
        fields: dict[str, Any] = {"status": "complete", "customer_details": details}
        if row["mode"] == "setup":
            setup = self.fake.other_objects[row["setup_intent"]]
            self._save_card(
                self.update(self.fake.other_objects, setup, {"customer": row.get("customer")}), card, email
            )
        elif row["mode"] == "subscription":
            fields |= self._subscribe(row, card)
        else:
            fields |= self._buy(row, card, details["email"])
        if row.get("shipping_address_collection"):
            fields["collected_information"] = {
                "shipping_details": {"address": details["address"], "name": details["name"]}
            }
        if (row.get("consent_collection") or {}).get("terms_of_service") == "required":
            fields["consent"] = {"terms_of_service": "accepted"}
        self._announce(SESSION, self.fake._update(sessions, row, fields), "completed")

    def _is_declined(self, session: Row, card: str) -> bool:
        """Send the events of a decline, if the card is declined."""
        if not session.get("amount_total"):
            if self._refusal_to_save(card) is None:
                return False
            name = session.get("setup_intent") or self._create(SETUP_INTENT, {})["id"]
            self._save_card(self.fake.other_objects[name], card, None)
            return True
        reason = self.decline_of(card)
        if reason is not None:
            self._decline(self._payment_for(session), reason)
        return reason is not None

    def _payment_for(self, session: Row) -> Row:
        payment = self.fake.payments.get(session.get("payment_intent") or "") or self._intent_for(session)
        if session["mode"] == "payment":
            self.update(self.fake.checkout_sessions, session, {"payment_intent": payment["id"]})
        return payment

    def _customer_for(self, session: Row, details: Row) -> str | None:
        """Update or create the customer of a session. A single payment is made as a guest."""
        if customer := session.get("customer"):
            values = {**details, "shipping": {"address": details["address"], "name": details["name"]}}
            wanted = [name for name, how in (session.get("customer_update") or {}).items() if how == "auto"]
            self.update_customer(customer=customer, **{name: values[name] for name in ("email", *wanted)})
            return str(customer)
        is_old_payment = self.objects.version < LATE_INTENTS and session["mode"] == "payment"
        usual = "always" if is_old_payment else "if_required"
        has_invoice = (session.get("invoice_creation") or {}).get("enabled")
        is_required = session["mode"] == "subscription" or has_invoice
        if is_required or (session.get("customer_creation") or usual) == "always":
            return str(self.create_customer(**details)["id"])
        return None

    def _buy(self, session: Row, card: str, email: str) -> dict[str, Any]:
        if session["discount"]:
            self._redeem(session["discount"])
        if not session["amount_total"]:
            return {"payment_status": "no_payment_required"}
        payment = self.update(
            self.fake.payments, self._payment_for(session), {"customer": session.get("customer")}
        )
        self._pay_intent(payment, card, email)
        creation = session.get("invoice_creation") or {}
        if payment["capture_method"] == "manual":
            if creation.get("enabled"):
                raise self.not_modelled("invoice_creation with capture_method=manual")
            return {}
        if not creation.get("enabled"):
            return {"payment_status": "paid"}
        fields = {
            **self.fields(creation.get("invoice_data") or {}),
            "billing_reason": "manual",
            "total": session["amount_total"],
        }
        invoice = self._finalize(self._draft(session, session["lines"], [], fields))["id"]
        self._book({**self.fake.payments[payment["id"]], "for_invoice": invoice})
        self._mark_paid(invoice, card, "invoice.payment_succeeded")
        return {"payment_status": "paid", "invoice": invoice}

    def _subscribe(self, session: Row, card: str) -> dict[str, Any]:
        """Start the subscription of a session. It does not inherit the session's metadata."""
        details = {**(session.get("subscription_data") or {}), "session": session["id"]}
        details |= {name: session.get(name) for name in ("automatic_tax", "billing_mode", "discounts")}
        if session["amount_total"] or session.get("payment_method_collection") != "if_required":
            details["default_payment_method"] = self._attach(card, session["customer"])["id"]
        recurring = [line for line in session["lines"] if line["price"]["recurring"]]
        one_time = [line for line in session["lines"] if not line["price"]["recurring"]]
        items: list[Row] = [self._new_item(line["price"]["id"], line["quantity"]) for line in recurring]
        row = self._new_subscription(session["customer"], items, details)
        with self._announcing(row, is_new=True):
            invoice = self._finalize(self._begin_period(row, "subscription_create", one_time))
            # Since this version, Checkout creates the subscription only once it is paid.
            if self.objects.version >= BASIL:
                self._collect(invoice, card)
        self._collect(self.fake.invoices[invoice["id"]], card)
        return {"payment_status": "paid", "subscription": row["id"], "invoice": invoice["id"]}
