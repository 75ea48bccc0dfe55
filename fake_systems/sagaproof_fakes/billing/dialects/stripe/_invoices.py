"""Stripe's invoices and invoice items."""

from typing import Any

from sagaproof import Refusal
from sagaproof.dialects import variant
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing._customers import matches
from sagaproof_fakes.billing.dialects.stripe._amounts import minimum, supported, times
from sagaproof_fakes.billing.dialects.stripe._api import DECLINES, endpoint
from sagaproof_fakes.billing.dialects.stripe._catalogue import Catalogue
from sagaproof_fakes.billing.dialects.stripe._collection import Collection
from sagaproof_fakes.billing.dialects.stripe._objects import Object
from sagaproof_fakes.billing.dialects.stripe._payments import Payments
from sagaproof_fakes.billing.dialects.stripe._schema import invalid
from sagaproof_fakes.billing.dialects.stripe._versions import LATE_INTENTS


class Invoices(Collection, Catalogue):
    """The routes below `/v1/invoices` and `/v1/invoiceitems`."""

    @endpoint(effect="reversible", route="POST /v1/invoices", ref="id", undo="delete_invoice")
    def create_invoice(
        self,
        *,
        customer: str,
        currency: str | None = None,
        collection_method: str = "charge_automatically",
        days_until_due: int | None = None,
        due_date: int | None = None,
        auto_advance: bool = False,
        pending_invoice_items_behavior: str = "exclude",
        **details: Any,
    ) -> Object:
        """Create a draft. It has the customer's pending items only if they are included."""
        fake = self.fake
        owner = self.row(fake.customers, "customer", customer, 400)
        is_due = due_date is not None or days_until_due is not None
        if collection_method != ("send_invoice" if is_due else "charge_automatically"):
            raise invalid("An invoice has a due date exactly if its collection_method is send_invoice.")
        if pending_invoice_items_behavior not in {"exclude", "include"}:
            raise invalid(f"Invalid pending_invoice_items_behavior: {pending_invoice_items_behavior}")
        is_including = pending_invoice_items_behavior == "include"
        pending = fake.items.where(customer=customer, status="pending") if is_including else []
        row = {
            "description": None,
            **self.fields(details),
            "id": fake._new_id(fake.invoices, "in", None),
            "status": "draft",
            "customer": customer,
            "total": 0,
            "amount_paid": 0,
            "currency": supported(currency or (pending[0] if pending else owner)["currency"]),
            "number": None,
            "reference": None,
            "collection_method": collection_method,
            "due_date": due_date,
            "days_until_due": days_until_due,  # a date from the clock would differ after a retry
            **self._advancing(enabled=auto_advance),
        }
        fake._insert(fake.invoices, row)
        included = [item for item in pending if item["currency"] == row["currency"]]
        for item in included:
            fake._update(fake.items, item, {"status": "billed", "invoice": row["id"]})
        if included:
            # They are added together, since a credit may come before the charge that covers it.
            self._add_to_draft(row["id"], sum(item["amount"] for item in included))
        return self._published(row["id"], "invoice.created")

    @endpoint(effect="convergent", route="POST /v1/invoices/{invoice}", ref="invoice")
    def update_invoice(self, *, invoice: str, auto_advance: bool | None = None, **details: Any) -> Object:
        """Change the metadata or another label of an invoice."""
        row = self.invoice(invoice)
        if auto_advance is not None:
            self._check_resumable(row, auto_advance=auto_advance)
            details |= self._advancing(enabled=auto_advance)
        return self.objects.invoice(self.update(self.fake.invoices, row, details))

    @endpoint(
        effect="reversible",
        route="DELETE /v1/invoices/{invoice}",
        ref="invoice",
        key=False,
    )
    def delete_invoice(self, *, invoice: str) -> Object:
        """Delete a draft with its items."""
        if self.invoice(invoice, "be deleted", "draft").get("subscription"):
            raise invalid("The invoice of a subscription cannot be deleted.")
        self._published(invoice, "invoice.deleted")
        self.fake.delete_invoice(invoice_id=invoice)
        for item in self.fake.items.where(invoice=invoice, status="billed"):
            self.fake._update(self.fake.items, item, {"status": "deleted"})
        return {"id": invoice, "object": "invoice", "deleted": True}

    @endpoint(
        effect="reversible", route="POST /v1/invoices/{invoice}/finalize", ref="invoice", undo="void_invoice"
    )
    def finalize_invoice(self, *, invoice: str, auto_advance: bool | None = None) -> Object:
        """Turn a draft into an open invoice."""
        row = self.invoice(invoice)
        if auto_advance is not None:
            self._check_resumable(row, auto_advance=auto_advance)
            row = self.update(self.fake.invoices, row, self._advancing(enabled=auto_advance))
        return self.objects.invoice(self._finalize(row))

    @endpoint(
        effect="reversible",
        route="POST /v1/invoices/{invoice}/void",
        ref="invoice",
    )
    def void_invoice(self, *, invoice: str) -> Object:
        """Void an invoice that is not paid."""
        self.invoice(invoice, "be voided", "open", "uncollectible", done="void")
        return self._void(self.fake.invoices[invoice])

    @endpoint(effect="irreversible", route="POST /v1/invoices/{invoice}/send", ref="invoice")
    def send_invoice(self, *, invoice: str) -> Object:
        """Have Stripe mail an invoice to the customer. A draft is finalized first."""
        row = self._finalized(self.invoice(invoice, "be sent", "draft", "open", "paid"))
        if row.get("collection_method", "send_invoice") != "send_invoice":
            raise invalid("Only an invoice whose collection_method is send_invoice can be sent.")
        self.fake._update(self.fake.invoices, row, {"times_sent": row.get("times_sent", 0) + 1})
        return self._published(invoice, "invoice.sent")

    @endpoint(
        effect="compensable",
        route="POST /v1/invoices/{invoice}/pay",
        ref="invoice",
        amount="amount_paid",
        undo="refund_invoice",
    )
    def pay_invoice(
        self, *, invoice: str, payment_method: str | None = None, paid_out_of_band: bool = False
    ) -> Object:
        """Pay the rest of an invoice. A draft is finalized first."""
        row = self.invoice(invoice, "be paid", "draft", "open", "uncollectible", done="paid")
        card = payment_method or self._card_of(row)
        is_charged = not paid_out_of_band and row["total"] >= minimum(row["currency"])
        if is_charged and (reason := self.decline_of(card)) is not None:
            self.emit("invoice.payment_failed", {"object": self.objects.invoice(row)}, now=True)
            raise Refusal(402, f"declined:{reason}:", DECLINES[reason][2])
        row = self._finalized(row)
        if self.objects.invoice_status(row) != "paid":
            self._take_payment(row, card, is_out_of_band=paid_out_of_band)
        return self.objects.invoice(self.fake.invoices[invoice])

    refund_invoice = variant(
        Payments.refund_payment,
        effect="compensable",
        route="POST /v1/refunds",
        ref="invoice",
        amount="amount",
    )

    @endpoint(effect="read", route="GET /v1/invoices/{invoice}", ref="invoice")
    def get_invoice(self, *, invoice: str) -> Object:
        """Read an invoice."""
        return self.objects.invoice(self.invoice(invoice))

    @endpoint(effect="read", route="GET /v1/invoices/{invoice}/lines", ref="invoice")
    def list_invoice_lines(self, *, invoice: str, **paging: Any) -> Object:
        """List the lines of an invoice in their order."""
        return self.page(
            f"/v1/invoices/{invoice}/lines", self.objects.lines(self.invoice(invoice))[::-1], dict, paging
        )

    @endpoint(effect="read", route="GET /v1/invoices")
    def list_invoices(
        self, *, customer: str | None = None, status: str | None = None, **paging: Any
    ) -> Object:
        """List the invoices."""
        rows = [
            row
            for row in self.fake.invoices.rows.values()
            if row["status"] != "deleted" and customer in {None, row["customer"]}
            if status in {None, self.objects.invoice_status(row)}
            if paging.get("subscription") in {None, row.get("subscription")}
        ]
        return self.page("/v1/invoices", rows, self.objects.invoice, paging)

    # Items

    @endpoint(effect="reversible", route="POST /v1/invoiceitems", ref="id", undo="delete_invoice_item")
    def create_invoice_item(
        self,
        *,
        customer: str,
        amount: int | None = None,
        unit_amount_decimal: float | None = None,
        quantity: int = 1,
        currency: str | None = None,
        invoice: str | None = None,
        **details: Any,
    ) -> Object:
        """Add an item to a draft, or keep it pending for a later invoice."""
        fake = self.fake
        owner = self.row(fake.customers, "customer", customer, 400)
        pricing = details.pop("pricing", None) or {}
        name = details.pop("price", None) or pricing.get("price")
        units = [one for one in (unit_amount_decimal, details.pop("unit_amount", None)) if one is not None]
        if name:
            price = self._price_of({"price": name}, recurs=False)
            if price.get("recurring"):
                raise invalid(f"Invalid value: price is {name}, which is not a one-time price.")
            units.append(price["unit_amount_decimal"])
            currency, details["price"] = price["currency"], self._price_view(price)
        if len(units) != (amount is None) or (amount is not None and quantity != 1):
            raise Refusal(
                400, "missing_field", "Provide either amount, or a price or unit amount with a quantity."
            )
        amount = times(units[0], quantity) if amount is None else amount
        draft = None if invoice is None else self.row(fake.invoices, "invoice", invoice, 400)
        code = supported(currency or (draft or owner)["currency"])
        if draft is not None:
            if (draft["customer"], draft["currency"]) != (customer, code):
                raise invalid(f"The invoice {invoice} has another customer or currency.")
            self._add_to_draft(draft["id"], amount)
        row = {
            **self.fields(details),
            "id": fake._new_id(fake.items, "ii", None),
            "status": "pending" if draft is None else "billed",
            "customer": customer,
            "invoice": invoice,
            "amount": amount,
            "quantity": quantity,
            "currency": code,
        }
        return self.objects.invoice_item(fake._insert(fake.items, row))

    @endpoint(
        effect="reversible",
        route="DELETE /v1/invoiceitems/{item}",
        ref="item",
        key=False,
    )
    def delete_invoice_item(self, *, item: str) -> Object:
        """Delete an item that is pending or on a draft."""
        row = self.row(self.fake.items, "invoiceitem", item)
        if row["invoice"] is not None:
            self._add_to_draft(row["invoice"], -row["amount"])
        self.fake._update(self.fake.items, row, {"status": "deleted"})
        return {"id": item, "object": "invoiceitem", "deleted": True}

    @endpoint(effect="read", route="GET /v1/invoiceitems/{item}", ref="item")
    def get_invoice_item(self, *, item: str) -> Object:
        """Read an item."""
        return self.objects.invoice_item(self.row(self.fake.items, "invoiceitem", item))

    @endpoint(effect="read", route="GET /v1/invoiceitems")
    def list_invoice_items(
        self,
        *,
        customer: str | None = None,
        invoice: str | None = None,
        pending: bool | None = None,
        **paging: Any,
    ) -> Object:
        """List the items."""
        rows = [
            row
            for row in self.fake.items.rows.values()
            if row["status"] != "deleted" and matches(row, {"customer": customer, "invoice": invoice})
            if pending in {None, row["status"] == "pending"} and not row.get("is_line_only")
        ]
        return self.page("/v1/invoiceitems", rows, self.objects.invoice_item, paging)

    # Shared

    def _converted(self, route: str, args: dict[str, Any]) -> dict[str, Any]:
        if route == "POST /v1/invoices" and self.objects.version < LATE_INTENTS:
            args = {"pending_invoice_items_behavior": "include", **args}  # the default of these versions
        return super()._converted(route, args)

    def choose(self, name: str, args: dict[str, Any]) -> str:
        """Treat the refund of an invoice's payment as the compensation of paying that invoice."""
        name = super().choose(name, args)
        payment = (
            self.fake.payments.get(str(args.get("payment_intent"))) if name == "refund_payment" else None
        )
        if payment is None or payment["invoice"] is None:
            return name
        args["invoice"] = payment["invoice"]
        return "refund_invoice"

    def invoice(self, name: str, action: str = "", *statuses: str, done: str = "") -> Row:
        """Return an invoice, which must have one of the statuses for an action whose result is `done`."""
        row = self.row(self.fake.invoices, "invoice", name)
        status = self.objects.invoice_status(row)
        if action and status not in statuses:
            code = f"already_{status}" if status == done else "wrong_status"
            raise Refusal(400, code, f"The invoice {name} is {status} and cannot {action}.")
        return row

    def _check_resumable(self, invoice: Row, *, auto_advance: bool) -> None:
        subscription = self.fake.subscriptions.get(invoice.get("subscription") or "") or {}
        if auto_advance and subscription.get("ended_at"):
            raise self.not_modelled("auto_advance for the invoice of a subscription that has ended")

    def _finalized(self, row: Row) -> Row:
        if row["status"] == "draft":
            self.finalize_invoice(invoice=row["id"])
        return self.fake.invoices[row["id"]]

    def _add_to_draft(self, invoice: str, amount: int) -> None:
        row = self.fake.invoices[invoice]
        if row["status"] != "draft":
            raise Refusal(400, "invoice_not_editable", f"The invoice {invoice} is no longer a draft.")
        if row["total"] + amount < 0:
            raise self.not_modelled("an invoice with a negative total")
        self.fake._update(self.fake.invoices, row, {"total": row["total"] + amount})
