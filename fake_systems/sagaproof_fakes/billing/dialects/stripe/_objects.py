"""Stripe's objects, built from the rows of the billing fake.

A payment is a payment intent with one charge: `pi_7` has `ch_7`. One whose id starts with `ch_` is a charge
without an intent. The fake reopens an invoice whose payment is refunded, which Stripe does not, so an invoice
is shown as paid once it has a payment.
"""

from __future__ import annotations

from datetime import datetime
from typing import Any, Final, TypeAlias

from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import Billing

__all__ = ["Object", "Objects", "cards_of", "charge_id", "is_intent", "listing", "seconds"]

Object: TypeAlias = dict[str, Any]

_NULLS: Final = {
    kind: dict.fromkeys(names.split())
    for kind, names in {
        "customer": "address default_source description discount phone shipping test_clock",
        "payment_intent": "application automatic_payment_methods canceled_at cancellation_reason description "
        "last_payment_error next_action payment_method receipt_email review setup_future_usage shipping "
        "statement_descriptor statement_descriptor_suffix transfer_data transfer_group",
        "charge": "balance_transaction description failure_code failure_message outcome payment_method "
        "payment_method_details receipt_email receipt_number receipt_url shipping statement_descriptor "
        "statement_descriptor_suffix transfer_group",
        "refund": "balance_transaction reason receipt_number",
        "invoice": "default_payment_method description due_date footer hosted_invoice_url invoice_pdf "
        "next_payment_attempt number parent statement_descriptor",
        "invoiceitem": "description invoice",
        "customer_balance_transaction": "credit_note description invoice",
        "credit_note": "customer_balance_transaction memo out_of_band_amount reason voided_at",
    }.items()
}
"""The fields that are null unless the row has a value of the same name."""

_INTENT_STATUSES: Final = {"captured": "succeeded", "refunded": "succeeded", "void": "canceled"}
_BILLING_DETAILS: Final = ("address", "email", "name", "phone")
_CARD: Final = {
    "brand": "visa",
    "country": "US",
    "exp_month": 12,
    "exp_year": 2034,
    "funding": "credit",
    "last4": "4242",
}
_CARDS_CREATED: Final = 1_767_225_600
_DAY_S: Final = 86_400
_SIGNS: Final = {"credit": -1, "reversal": 1, "debit": 1}


def seconds(stamp: str) -> int:
    """Convert a time of the fake to Unix time."""
    return int(datetime.fromisoformat(stamp).timestamp())


def cards_of(customer: Row) -> list[str]:
    """Return the payment methods that are attached to a customer."""
    return [*filter(None, [customer.get("payment_method")]), *(customer.get("payment_methods") or ())]


def charge_id(payment: str) -> str:
    """Return the id of the charge of a payment."""
    return f"ch_{payment.removeprefix('pi_')}" if is_intent(payment) else payment


def is_intent(payment: str) -> bool:
    """Return whether a payment has a payment intent."""
    return not payment.startswith("ch_")


def listing(url: str, data: list[Object], *, has_more: bool = False) -> Object:
    """Return a list object."""
    return {"object": "list", "data": data, "has_more": has_more, "url": url}


def _object(kind: str, row: Row, **fields: Any) -> Object:
    nulls = _NULLS[kind]
    return {
        "id": row["id"],
        "object": kind,
        "created": seconds(row["created_at"]),
        "livemode": False,
        "metadata": row.get("metadata") or {},
        **nulls,
        **{name: row[name] for name in nulls if name in row},
        **fields,
    }


class Objects:
    """The views of one fake. Each method that is named after an object takes a row."""

    def __init__(self, fake: Billing) -> None:
        self._fake = fake

    def customer(self, row: Row) -> Object:
        """Return a customer, or the stub of a deleted one."""
        if row["status"] == "deleted":
            return {"id": row["id"], "object": "customer", "deleted": True}
        return _object(
            "customer",
            row,
            name=row["name"],
            email=row["email"],
            currency=row["currency"],
            balance=sum(
                self._signed(one) for one in self.balance_rows(row["id"]) if one["status"] != "spent"
            ),
            delinquent=False,
            invoice_settings=row.get("invoice_settings") or {"default_payment_method": None, "footer": None},
        )

    def payment_method(self, row: Row) -> Object:
        """Return a card. Every id names one, and it belongs to the customer who lists it."""
        owners = (one for one in self._fake.customers.rows.values() if row["id"] in cards_of(one))
        return {
            "id": row["id"],
            "object": "payment_method",
            "billing_details": dict.fromkeys(_BILLING_DETAILS),
            "card": _CARD,
            "created": _CARDS_CREATED,
            "customer": next((one["id"] for one in owners), None),
            "livemode": False,
            "metadata": {},
            "type": "card",
        }

    def balance_rows(self, customer: str) -> list[Row]:
        """Return the lines of a customer's balance. A credit note is a credit on an invoice instead."""
        rows = self._fake.credits.where(customer=customer)
        notes = {row["id"] for row in rows if row.get("invoice")}
        return [row for row in rows if row["id"] not in notes and row.get("credit") not in notes]

    def balance_transaction(self, row: Row) -> Object:
        """Return a customer balance transaction. A credit is negative."""
        rows = self.balance_rows(row["customer"])
        so_far = rows[: next(at for at, one in enumerate(rows, 1) if one["id"] == row["id"])]
        return _object(
            "customer_balance_transaction",
            row,
            amount=self._signed(row),
            currency=row["currency"],
            customer=row["customer"],
            ending_balance=sum(map(self._signed, so_far)),
            type="credit_note" if row.get("credit_note") else "adjustment",
        )

    @staticmethod
    def _signed(row: Row) -> int:
        return _SIGNS[row["kind"]] * int(row["amount"])

    def card_refunds(self, payment: str) -> list[Row]:
        """Return the refunds of a payment, without what a credit note has given back in another way."""
        return [row for row in self._fake.refunds.where(payment=payment) if not row.get("by_credit_note")]

    def received(self, payment: Row) -> int:
        """Return what was captured. The fake forgets that when it restores an authorization."""
        refunded = sum(row["amount"] for row in self._fake.refunds.where(payment=payment["id"]))
        return int(payment["captured"] or refunded)

    @staticmethod
    def intent_status(row: Row) -> str:
        """Return the status of a payment intent."""
        if row["status"] == "authorized":
            return "succeeded" if row["captures"] else "requires_capture"
        waiting = "requires_confirmation" if row.get("payment_method") else "requires_payment_method"
        return _INTENT_STATUSES.get(row["status"], waiting)

    @staticmethod
    def has_charge(row: Row) -> bool:
        """Return whether a payment has been confirmed."""
        return row["status"] != "unconfirmed" and bool(row.get("was_confirmed", True))

    def payment_intent(self, row: Row) -> Object:
        """Return a payment intent."""
        status = self.intent_status(row)
        return _object(
            "payment_intent",
            row,
            amount=row["authorized"],
            amount_capturable=row["authorized"] if status == "requires_capture" else 0,
            amount_received=self.received(row),
            capture_method=row.get("capture_method") or ("manual" if row["reusable"] else "automatic_async"),
            client_secret=f"{row['id']}_secret_test",
            confirmation_method="automatic",
            currency=row["currency"],
            customer=row["customer"],
            latest_charge=charge_id(row["id"]) if self.has_charge(row) else None,
            payment_method_types=["card"],
            status=status,
        )

    def charge(self, row: Row) -> Object:
        """Return the charge of a payment."""
        captured = self.received(row)
        refunded = sum(one["amount"] for one in self.card_refunds(row["id"]))
        return _object(
            "charge",
            row,
            id=charge_id(row["id"]),
            amount=row["authorized"],
            amount_captured=captured,
            amount_refunded=refunded,
            billing_details=dict.fromkeys(_BILLING_DETAILS),
            captured=bool(captured),
            currency=row["currency"],
            customer=row["customer"],
            disputed=False,
            outcome={"network_status": "approved_by_network", "risk_level": "normal", "type": "authorized"},
            paid=True,
            payment_method_details={"card": _CARD, "type": "card"},
            receipt_url=f"https://pay.stripe.test/receipts/{charge_id(row['id'])}",
            payment_intent=row["id"] if is_intent(row["id"]) else None,
            refunded=0 < captured <= refunded,
            status="succeeded",
        )

    def refund(self, row: Row) -> Object:
        """Return a refund."""
        payment = row["payment"]
        refund = _object(
            "refund",
            row,
            amount=row["amount"],
            charge=charge_id(payment),
            currency=row["currency"],
            payment_intent=payment if is_intent(payment) else None,
            status="succeeded",
        )
        del refund["livemode"]
        return refund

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
        return _object(
            "invoice",
            row,
            amount_due=row["total"] - credited,
            amount_overpaid=0,
            amount_paid=paid,
            amount_remaining=row["total"] - credited - paid,
            amount_shipping=0,
            attempt_count=int(bool(paid)),
            attempted=bool(paid),
            due_date=row.get("due_date") if days is None else created + days * _DAY_S,
            auto_advance=row.get("auto_advance", False),
            automatic_tax={"enabled": False, "liability": None, "status": None},
            billing_reason="manual",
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
            payment_settings={"payment_method_types": None},
            period_end=created,
            period_start=created,
            post_payment_credit_notes_amount=credited_after,
            pre_payment_credit_notes_amount=credited,
            starting_balance=0,
            status=self.invoice_status(row),
            status_transitions=dict.fromkeys(times),
            subtotal=row["total"],
            total=row["total"],
        )

    def lines(self, invoice: Row) -> list[Object]:
        """Return a line for each item, and one for the total of an invoice that set-up has added."""
        items = self._fake.items.where(invoice=invoice["id"], status="billed")
        rest = invoice["total"] - sum(row["amount"] for row in items)
        created = seconds(invoice["created_at"])
        return [
            {
                "id": f"il_{row['id'].removeprefix('ii_')}",
                "object": "line_item",
                "amount": row["amount"],
                "currency": invoice["currency"],
                "description": row.get("description"),
                "discountable": True,
                "discounts": [],
                "invoice": invoice["id"],
                "livemode": False,
                "metadata": row.get("metadata") or {},
                "period": {"start": created, "end": created},
                "quantity": row.get("quantity", 1),
                "subtotal": row["amount"],
            }
            for row in (*([{**invoice, "amount": rest}] if rest else ()), *items)
        ]

    def invoice_payments(self, invoice: str) -> Object:
        """Return the payments of an invoice, which Stripe includes only on request."""
        data = [
            {
                "id": f"inpay_{row['id']}",
                "object": "invoice_payment",
                "amount_paid": row["captured"],
                "amount_requested": row["captured"],
                "created": seconds(row["created_at"]),
                "currency": row["currency"],
                "invoice": invoice,
                "is_default": True,
                "livemode": False,
                "payment": {"type": "payment_intent", "payment_intent": row["id"]},
                "status": "paid",
                "status_transitions": {"canceled_at": None, "paid_at": seconds(row["created_at"])},
            }
            for row in self._fake.payments.where(invoice=invoice)
            if not row.get("out_of_band")
        ]
        return listing("/v1/invoice_payments", data)

    def invoice_item(self, row: Row) -> Object:
        """Return an invoice item."""
        item = _object(
            "invoiceitem",
            row,
            amount=row["amount"],
            currency=row["currency"],
            customer=row["customer"],
            discountable=True,
            proration=False,
            quantity=row["quantity"],
            quantity_decimal=str(row["quantity"]),
        )
        date = item.pop("created")
        return {**item, "date": date, "period": {"start": date, "end": date}}

    def credit_note(self, row: Row) -> Object:
        """Return a credit note."""
        after = row["amount"] if self._is_post_payment(row) else 0
        refunds = self._fake.refunds.where(credit_note=row["id"], by_credit_note=None)
        return _object(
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
