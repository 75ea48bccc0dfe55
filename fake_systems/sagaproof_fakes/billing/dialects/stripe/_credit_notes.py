"""Stripe's credit notes."""

from typing import Any, ClassVar, Final

from sagaproof import Refusal
from sagaproof.dialects import variant
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import _state
from sagaproof_fakes.billing._customers import matches
from sagaproof_fakes.billing.dialects.stripe._amounts import times
from sagaproof_fakes.billing.dialects.stripe._api import endpoint, missing
from sagaproof_fakes.billing.dialects.stripe._invoices import Invoices
from sagaproof_fakes.billing.dialects.stripe._objects import Object
from sagaproof_fakes.billing.dialects.stripe._schema import invalid

_CREATE: Final = "POST /v1/credit_notes"


class CreditNotes(Invoices):
    """The routes below `/v1/credit_notes`."""

    extra_undos: ClassVar = {"pay_invoice": "credit_paid_invoice"}

    @endpoint(effect="compensable", route=_CREATE, ref="id", amount="amount", undo="void_credit_note")
    def issue_credit_note(
        self,
        *,
        invoice: str,
        amount: int | None = None,
        lines: list[Any] | None = None,
        refund_amount: int = 0,
        credit_amount: int = 0,
        out_of_band_amount: int = 0,
        **details: Any,
    ) -> Object:
        """Reduce what is due on an open invoice, or give back what was paid on a paid one."""
        fake = self.fake
        row = self.row(fake.invoices, "invoice", invoice, 400)
        self.invoice(invoice, "be credited", "open", "paid", "uncollectible")
        if (amount is None) == (lines is None):
            raise Refusal(400, "missing_field", "Provide either amount or lines.")
        total = sum(self._amount_of(line, row) for line in lines or ()) if amount is None else amount
        left = row["total"] - fake._credited(invoice)
        if _state.positive(total, "amount") > left:
            code = "amount_too_large" if left else "already_credited"
            raise Refusal(
                400, code, f"The amount {total} is more than the {left} that can still be credited."
            )
        payments, parts = (
            fake.payments.where(invoice=invoice),
            (refund_amount, credit_amount, out_of_band_amount),
        )
        if sum(parts) != (total if payments else 0) or min(parts) < 0:
            raise invalid("refund_amount, credit_amount and out_of_band_amount must add up to what was paid.")
        note = {
            **fake._new_credit(row, total, wanted_id=fake._new_id(fake.credits, "cn", None), invoice=invoice),
            **self.fields(details),
            "customer": row["customer"],
            "post_payment": bool(payments),
            "out_of_band_amount": out_of_band_amount or None,
        }
        if payments and self.has_run(row.get("subscription") or "", "create_subscription"):
            note["is_binding"] = False  # it only documents the refund that compensates the subscription
        if payments:
            note["customer_balance_transaction"] = self._give_back(note, payments[0]["id"], *parts)
        stored = fake._insert(fake.credits, note)
        if not payments:
            self._update_amount_due(row)
        return self.publish(self.objects.credit_note(stored), "credit_note.created")

    credit_paid_invoice = variant(
        issue_credit_note,
        effect="compensable",
        route=_CREATE,
        ref="invoice",
        amount="amount",
    )

    @endpoint(
        effect="compensable",
        route="POST /v1/credit_notes/{credit_note}/void",
        ref="credit_note",
        amount="amount",
    )
    def void_credit_note(self, *, credit_note: str) -> Object:
        """Void a credit note, as long as its invoice is open."""
        row = self._note(credit_note)
        if row["status"] != "reversed":
            self.invoice(row["invoice"], "have a credit note voided", "open")
        self.fake.reverse_credit(credit_id=credit_note)
        self._update_amount_due(self.fake.invoices[row["invoice"]])
        return self.publish(self.objects.credit_note(self.fake.credits[credit_note]), "credit_note.voided")

    @endpoint(effect="read", route="GET /v1/credit_notes/{credit_note}", ref="credit_note")
    def get_credit_note(self, *, credit_note: str) -> Object:
        """Read a credit note."""
        return self.objects.credit_note(self._note(credit_note))

    @endpoint(effect="read", route="GET /v1/credit_notes")
    def list_credit_notes(
        self, *, customer: str | None = None, invoice: str | None = None, **paging: Any
    ) -> Object:
        """List the credit notes."""
        wanted = {"customer": customer, "invoice": invoice}
        rows = [row for row in self.fake._credit_lines() if row["invoice"] and matches(row, wanted)]
        return self.page("/v1/credit_notes", rows, self.objects.credit_note, paging)

    def choose(self, name: str, args: dict[str, Any]) -> str:
        """Treat a credit note on a paid invoice as the compensation of its payment."""
        if name == "issue_credit_note" and self.fake.payments.where(invoice=args.get("invoice", "")):
            return "credit_paid_invoice"
        return super().choose(name, args)

    def _update_amount_due(self, invoice: Row) -> None:
        """Make the payment intent of a subscription's open invoice follow its credit notes."""
        if not invoice.get("payment_intent"):
            return
        if self.objects.invoice_status(invoice) == "paid":
            self._cancel_intent(self.fake.payments[invoice["payment_intent"]], "automatic")
            self._mark_paid(invoice["id"], None)
        else:
            self._intent_of(invoice)

    def _note(self, name: str) -> Row:
        row = self.fake.credits.get(name)
        if row is None or not row.get("invoice") or not self.fake._is_visible(row):
            raise missing("credit_note", name)
        return row

    def _amount_of(self, line: Any, invoice: Row) -> int:
        billed = {one["id"]: one for one in self.objects.lines(invoice)}
        try:
            if "amount" in line:
                return int(line["amount"])
            if "unit_amount" in line:
                return int(line["unit_amount"]) * int(line.get("quantity", 1))
            whole = billed[line["invoice_line_item"]]
            units = whole["quantity"] or 1
            return times(whole["amount"], int(line.get("quantity", units)) / units)
        except KeyError, TypeError, ValueError:
            raise invalid(f"The line {line} has no amount, and names no line of the invoice.") from None

    def _give_back(
        self, note: Row, payment: str, to_card: int, to_balance: int, otherwise: int
    ) -> str | None:
        """Return the money of a credit note, and the id of the balance transaction if there is one."""
        fake = self.fake
        if to_card and fake.payments[payment].get("out_of_band"):
            raise invalid("An invoice that was paid out of band cannot be refunded.")
        for amount, is_hidden in ((to_card, None), (to_balance + otherwise, True)):
            if amount:
                self.refund(
                    fake.payments[payment], amount, {"credit_note": note["id"], "by_credit_note": is_hidden}
                )
        if not to_balance:
            return None
        name = fake._new_id(fake.credits, "cbtxn", None)
        credit = fake._new_credit(fake.customers[note["customer"]], to_balance, wanted_id=name)
        fake._insert(fake.credits, {**credit, "currency": note["currency"], "credit_note": note["id"]})
        return name
