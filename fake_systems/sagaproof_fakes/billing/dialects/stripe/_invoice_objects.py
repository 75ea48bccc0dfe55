"""Stripe's invoices, their items and their credit notes, built from the rows of the billing fake.

The fake reopens an invoice whose payment is refunded, which Stripe does not, so an invoice is shown as paid
once it has a payment. The `total` of a row is what the customer has to pay: the sum of its lines, less its
`discount`, plus what was moved to it `from_balance`.
"""

from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._objects import (
    DAY_S,
    Object,
    Objects,
    base_object,
    charge_id,
    listing,
    seconds,
)
from sagaproof_fakes.billing.dialects.stripe._versions import BASIL


class InvoiceObjects(Objects):
    """The views of one fake, including those of invoices."""

    def amounts(self, invoice: Row) -> tuple[int, int, int]:
        """Return what was paid on an invoice, and what was credited before and after that."""
        paid = sum(row["captured"] for row in self._fake.payments.where(invoice=invoice["id"]))
        notes = self._fake._credit_lines(invoice=invoice["id"])
        active = [row for row in notes if row["status"] != "reversed"]
        after = sum(row["amount"] for row in active if self._is_post_payment(row))
        return paid, sum(row["amount"] for row in active) - after, after

    def _is_post_payment(self, note: Row) -> bool:
        return bool(note.get("post_payment", self._fake.payments.where(invoice=note["invoice"])))

    def invoice_status(self, row: Row) -> str:
        """Return the status of an invoice."""
        paid, credited, _ = self.amounts(row)
        return "paid" if paid or (row["status"] == "open" and credited == row["total"]) else row["status"]

    def invoice(self, row: Row) -> Object:
        """Return an invoice."""
        paid, credited, credited_after = self.amounts(row)
        customer, created = self._fake.customers[row["customer"]], seconds(row["created_at"])
        times = ("finalized_at", "marked_uncollectible_at", "paid_at", "voided_at")
        days = row.get("days_until_due")
        total = row["total"] - row.get("from_balance", 0)
        attempts = row.get("attempts", 0) + bool(paid)
        invoice = base_object(
            "invoice",
            row,
            amount_due=row["total"] - credited,
            amount_overpaid=0,
            amount_paid=paid,
            amount_remaining=row["total"] - credited - paid,
            amount_shipping=0,
            attempt_count=attempts,
            attempted=bool(attempts),
            due_date=row.get("due_date") if days is None else created + days * DAY_S,
            auto_advance=row.get("auto_advance", False),
            automatic_tax={"enabled": False, "liability": None, "status": None},
            billing_reason=row.get("billing_reason", "manual"),
            collection_method=row.get("collection_method", "charge_automatically"),
            currency=row["currency"],
            customer=row["customer"],
            customer_email=customer["email"],
            customer_name=customer["name"],
            default_tax_rates=[],
            discounts=[],
            hosted_invoice_url=row["number"] and f"https://invoice.stripe.test/{row['id']}",
            invoice_pdf=row["number"] and f"https://invoice.stripe.test/{row['id']}/pdf",
            issuer={"type": "self"},
            lines=listing(f"/v1/invoices/{row['id']}/lines", self.lines(row)),
            payment_settings={"payment_method_types": None, **(row.get("payment_settings") or {})},
            period_end=created,
            period_start=row.get("since", created),
            post_payment_credit_notes_amount=credited_after,
            pre_payment_credit_notes_amount=credited,
            starting_balance=row.get("starting_balance", 0),
            status=self.invoice_status(row),
            status_transitions=dict.fromkeys(times) | row.get("transitions", {}),
            subtotal=total + row.get("discount", 0),
            total=total,
        )
        subscription = row.get("subscription")
        details = {"metadata": row.get("subscription_metadata") or {}}
        if self.version < BASIL:
            payments = self._fake.payments.where(invoice=row["id"], out_of_band=None)
            del invoice["parent"]
            invoice["charge"] = charge_id(payments[0]["id"]) if payments else None
            invoice["paid"] = invoice["status"] == "paid"
            invoice["payment_intent"] = payments[0]["id"] if payments else row.get("payment_intent")
            invoice["subscription"] = subscription
            invoice["subscription_details"] = details
            invoice["tax"] = None
        elif subscription:
            details["subscription"] = subscription
            invoice["parent"] = {"type": "subscription_details", "subscription_details": details}
        return invoice

    def lines(self, invoice: Row) -> list[Object]:
        """Return a line for each item, and one for the total of an invoice that set-up has added."""
        items = self._fake.items.where(invoice=invoice["id"], status="billed")
        subtotal = invoice["total"] - invoice.get("from_balance", 0) + invoice.get("discount", 0)
        if rest := subtotal - sum(row["amount"] for row in items):
            items.insert(0, {**invoice, "amount": rest})
        return [self._line(invoice, row) for row in items]

    def _line(self, invoice: Row, item: Row) -> Object:
        created, price = seconds(invoice["created_at"]), item.get("price")
        line = {
            "id": f"il_{item['id'].removeprefix('ii_')}",
            "object": "line_item",
            "amount": item["amount"],
            "currency": invoice["currency"],
            "description": item.get("description"),
            "discountable": not item.get("proration"),
            "discounts": [],
            "invoice": invoice["id"],
            "livemode": False,
            "metadata": item.get("metadata") or {},
            "period": item.get("period") or {"start": created, "end": created},
            "quantity": item.get("quantity", 1),
            "subtotal": item["amount"],
        }
        origin = {
            "proration": bool(item.get("proration")),
            "subscription": item.get("subscription"),
            "subscription_item": item.get("subscription_item"),
        }
        if self.version < BASIL:
            kind = "subscription" if item.get("is_line_only") else "invoiceitem"
            return {**line, **origin, "plan": item.get("plan"), "price": price, "type": kind}
        if price:
            details = {"price": price["id"], "product": price["product"]}
            line["pricing"] = {"type": "price_details", "price_details": details}
        if origin["subscription_item"]:
            line["parent"] = {"type": "subscription_item_details", "subscription_item_details": origin}
        return line

    def invoice_payments(self, invoice: str) -> Object:
        """Return the payments of an invoice, which Stripe includes only on request."""
        data = [
            {
                "id": f"inpay_{row['id']}",
                "object": "invoice_payment",
                "amount_paid": row["captured"],
                "amount_requested": row["authorized"],
                "created": seconds(row["created_at"]),
                "currency": row["currency"],
                "invoice": invoice,
                "is_default": True,
                "livemode": False,
                "payment": {"type": "payment_intent", "payment_intent": row["id"]},
                "status": "paid" if row["invoice"] else "canceled" if row["status"] == "void" else "open",
                "status_transitions": {
                    "canceled_at": None,
                    "paid_at": row["invoice"] and seconds(row["created_at"]),
                },
            }
            for row in self._fake.payments.rows.values()
            if invoice in (row["invoice"], row.get("for_invoice")) and not row.get("out_of_band")
        ]
        return listing("/v1/invoice_payments", data)

    def invoice_item(self, row: Row) -> Object:
        """Return an invoice item."""
        item = base_object(
            "invoiceitem",
            row,
            amount=row["amount"],
            currency=row["currency"],
            customer=row["customer"],
            discountable=True,
            proration=bool(row.get("proration")),
            quantity=row["quantity"],
            quantity_decimal=str(row["quantity"]),
        )
        date = item.pop("created")
        return {**item, "date": date, "period": row.get("period") or {"start": date, "end": date}}

    def credit_note(self, row: Row) -> Object:
        """Return a credit note."""
        after = row["amount"] if self._is_post_payment(row) else 0
        refunds = self._fake.refunds.where(credit_note=row["id"], by_credit_note=None)
        return base_object(
            "credit_note",
            row,
            amount=row["amount"],
            amount_shipping=0,
            currency=row["currency"],
            customer=row["customer"],
            discount_amount=0,
            discount_amounts=[],
            invoice=row["invoice"],
            lines=listing(f"/v1/credit_notes/{row['id']}/lines", []),
            number=f"{self._fake.invoices[row['invoice']]['number']}-{row['id']}",
            pdf=f"https://invoice.stripe.test/{row['id']}/pdf",
            post_payment_amount=after,
            pre_payment_amount=row["amount"] - after,
            pretax_credit_amounts=[],
            refunds=[{"amount_refunded": one["amount"], "refund": one["id"]} for one in refunds],
            status="void" if row["status"] == "reversed" else "issued",
            subtotal=row["amount"],
            total=row["amount"],
            type="post_payment" if after else "pre_payment",
        )
