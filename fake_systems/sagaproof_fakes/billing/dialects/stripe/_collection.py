"""How an invoice is finalized and paid, whether a request, the customer or Stripe's schedule causes it."""

from typing import Any, Final

from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import _state
from sagaproof_fakes.billing.dialects.stripe._amounts import minimum
from sagaproof_fakes.billing.dialects.stripe._objects import Object
from sagaproof_fakes.billing.dialects.stripe._payments import Payments

_DRAFT_S: Final = 3600


class Collection(Payments):
    """The transitions of an invoice. Its `due_at` is when Stripe next acts on it."""

    def succeeded(self, payment: Row, event: str = "charge.succeeded") -> Object:
        """Send the events of a captured payment, settle its invoice, and return its intent."""
        if not payment.get("for_invoice"):
            return super().succeeded(payment, event)
        intent = super().succeeded(self._book(payment), event)
        self._mark_paid(payment["for_invoice"], payment.get("payment_method"), "invoice.payment_succeeded")
        return intent

    def _on_invoice(self, invoice: Row, outcome: str, card: str | None = None) -> None:
        """React to an invoice that is "paid", "unpaid" or "void"."""

    def _published(self, invoice: str, *types: str) -> Object:
        return self.publish(self.objects.invoice(self.fake.invoices[invoice]), *types)

    def _advancing(self, *, enabled: bool) -> dict[str, Any]:
        """Return the fields that turn automatic collection on or off."""
        return {"auto_advance": enabled, "due_at": self._now() + _DRAFT_S if enabled else None}

    def _transition(self, invoice: str, name: str, **fields: Any) -> Row:
        row = self.fake.invoices[invoice]
        transitions = {**row.get("transitions", {}), name: self._now()}
        return self.fake._update(self.fake.invoices, row, {**fields, "transitions": transitions})

    def _finalize(self, row: Row) -> Row:
        """Open a draft. One that is too small to charge counts as paid, and the customer owes its total."""
        name = row["id"]
        row = self._transition(name, "finalized_at", **_state.finalize(row, self.fake._number()))
        if row.get("subscription"):
            row = self._apply_balance(row)
        if row["total"] >= minimum(row["currency"]):
            if row.get("subscription"):
                self._intent_of(row)
            self._published(name, "invoice.finalized")
            return self.fake.invoices[name]
        self._move_to_balance(row, row["total"], "invoice_too_small")
        fields = {"total": 0, "from_balance": row.get("from_balance", 0) - row["total"]}
        self.fake._update(self.fake.invoices, row, {**fields, "status": "paid", "is_binding": False})
        self._published(name, "invoice.finalized")
        self._mark_paid(name, None, "invoice.payment_succeeded")
        return self.fake.invoices[name]

    def _apply_balance(self, row: Row) -> Row:
        """Apply the customer's debt or credit to an invoice. A negative total becomes credit."""
        lines = [one for one in self.objects.balance_rows(row["customer"]) if one["status"] != "spent"]
        balance = sum(self.objects._signed(one) for one in lines if one["currency"] == row["currency"])
        billed = row["total"] - row["from_balance"]
        due = max(0, billed + balance)
        self._move_to_balance(row, billed - due, "applied_to_invoice")
        return self.update(
            self.fake.invoices, row, {"total": due, "from_balance": due - billed, "starting_balance": balance}
        )

    def _move_to_balance(self, invoice: Row, owed: int, why: str) -> None:
        if not owed:
            return
        line = {
            "id": self.fake._new_id(self.fake.credits, "cbtxn", None),
            "kind": "debit" if owed > 0 else "credit",
            "status": "posted" if owed > 0 else "issued",
            "customer": invoice["customer"],
            "amount": abs(owed),
            "currency": invoice["currency"],
            "invoice": None,
            "for_invoice": invoice["id"],
            "type": why,
            "is_binding": False,
        }
        self.fake._insert(self.fake.credits, line)

    def _card_of(self, invoice: Row) -> str | None:
        subscription = self.fake.subscriptions.get(invoice.get("subscription") or "") or {}
        chosen = invoice.get("default_payment_method") or subscription.get("default_payment_method")
        if chosen in self.fake.customers[invoice["customer"]].get("detached", ()):
            chosen = None
        return chosen or self._default_card(invoice["customer"])

    def _intent_of(self, invoice: Row) -> Row:
        """Return the unconfirmed payment of an open invoice."""
        fake = self.fake
        due = invoice["total"] - self.objects.amounts(invoice)[1]
        if invoice.get("payment_intent"):
            return self.update(fake.payments, fake.payments[invoice["payment_intent"]], {"authorized": due})
        fields = {
            "for_invoice": invoice["id"],
            "capture_method": "automatic",
            "authorized": due,
            "customer": invoice["customer"],
        }
        # Credit notes may have left less than the minimum, which is still collected. Only a request can be
        # rejected for exceeding the maximum.
        amount = max(due if self._is_in_request else 0, minimum(invoice["currency"]))
        payment = fake._insert(
            fake.payments, self.new_payment("pi", amount, invoice["currency"], None, fields)
        )
        if invoice.get("subscription"):
            fake._update(fake.invoices, invoice, {"payment_intent": payment["id"]})
            self.publish(self.objects.payment_intent(payment), "payment_intent.created")
        return payment

    def _collect(self, invoice: Row, card: str | None) -> str | None:
        """Charge a card for an invoice, unless it is paid. Return the key in `DECLINES` if that fails."""
        if self.objects.invoice_status(invoice) == "paid":
            return None
        reason = "no card" if card is None else self.decline_of(card)
        if reason is None:
            self._take_payment(invoice, card)
            return None
        if card is not None:
            self._decline(self._intent_of(invoice), reason)
        invoice = self.fake._update(self.fake.invoices, invoice, {"attempts": invoice.get("attempts", 0) + 1})
        self._on_invoice(invoice, "unpaid")
        self._published(invoice["id"], "invoice.payment_failed")
        return reason

    def _take_payment(self, invoice: Row, card: str | None, *, is_out_of_band: bool = False) -> None:
        subscription = self.fake.subscriptions.get(invoice.get("subscription") or "") or {}
        if not is_out_of_band:
            self._require_cards(invoice.get("payment_settings") or subscription.get("payment_settings") or {})
        payment = self._intent_of(invoice)
        fields = _state.capture({**payment, "status": "authorized"}, None)
        fields |= {"payment_method": card, "last_payment_error": None, "out_of_band": is_out_of_band or None}
        payment = self.fake._update(self.fake.payments, payment, fields)
        if is_out_of_band:
            self._book(payment)
            self._mark_paid(invoice["id"], None)
        else:
            self.succeeded(payment)

    def _book(self, payment: Row) -> Row:
        invoice = self.fake.invoices[payment["for_invoice"]]
        fields, _ = _state.pay({**invoice, "status": "open"}, payment["captured"])
        self.fake._update(self.fake.invoices, invoice, fields)
        return self.fake._update(self.fake.payments, payment, {"invoice": invoice["id"]})

    def _mark_paid(self, invoice: str, card: str | None, *events: str) -> None:
        self._on_invoice(self._transition(invoice, "paid_at", due_at=None), "paid", card)
        self._published(invoice, "invoice.paid", *events)

    def _void(self, invoice: Row) -> Object:
        self.fake.void_invoice(invoice_id=invoice["id"])
        self._move_to_balance(invoice, invoice.get("from_balance", 0), "unapplied_from_invoice")
        if invoice.get("payment_intent"):
            self._cancel_intent(self.fake.payments[invoice["payment_intent"]], "void_invoice")
        self._on_invoice(self._transition(invoice["id"], "voided_at", due_at=None), "void")
        return self._published(invoice["id"], "invoice.voided")

    def _advance_invoice(self, row: Row) -> None:
        """Take the next step of automatic collection. A failed charge is not retried."""
        invoices = self.fake.invoices
        row = self.fake._update(invoices, row, {"due_at": None})
        if row["status"] == "draft":
            row = self._finalize(row)
        if self.objects.invoice_status(row) != "open":
            return
        if row.get("collection_method") != "send_invoice":
            self._collect(row, self._card_of(row))
            return
        due_date = self.objects.invoice(row)["due_date"]
        if not row.get("times_sent"):
            row = self.fake._update(invoices, row, {"times_sent": 1})
            self._published(row["id"], "invoice.sent")
        if due_date > self._now():
            self.fake._update(invoices, row, {"due_at": due_date})
        else:
            self._on_invoice(row, "unpaid")
