"""Stripe's objects, built from the rows of the billing fake.

A payment is a payment intent with one charge: `pi_7` has `ch_7`. One whose id starts with `ch_` is a charge
without an intent.
"""

from datetime import datetime
from functools import lru_cache
from typing import Any, Final

from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import Billing
from sagaproof_fakes.billing.dialects.stripe._versions import BASIL, NO_CHARGES, default_version

type Object = dict[str, Any]

DAY_S: Final = 86_400

_NULLS: Final = {
    kind: dict.fromkeys(names.split())
    for kind, names in {
        "customer": "address description discount phone preferred_locales shipping test_clock",
        "payment_intent": "application application_fee_amount automatic_payment_methods canceled_at "
        "cancellation_reason description "
        "last_payment_error next_action payment_method receipt_email review setup_future_usage shipping "
        "statement_descriptor statement_descriptor_suffix transfer_data transfer_group",
        "charge": "balance_transaction description failure_code failure_message outcome payment_method "
        "payment_method_details receipt_email receipt_number receipt_url shipping statement_descriptor "
        "application_fee_amount statement_descriptor_suffix transfer transfer_data transfer_group",
        "refund": "balance_transaction reason receipt_number",
        "invoice": "custom_fields default_payment_method description due_date footer hosted_invoice_url "
        "invoice_pdf next_payment_attempt number parent statement_descriptor",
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
_SIGNS: Final = {"credit": -1, "reversal": 1, "debit": 1}


@lru_cache(maxsize=1024)
def seconds(stamp: str) -> int:
    """Convert a time of the fake to Unix time."""
    return int(datetime.fromisoformat(stamp).timestamp())


def cards_of(customer: Row) -> list[str]:
    """Return the payment methods that are attached to a customer."""
    return [*filter(None, [customer.get("payment_method")]), *(customer.get("payment_methods") or ())]


def sources_of(customer: Row) -> list[str]:
    """Return the tokens that were added to a customer, the default first."""
    return [*filter(None, [customer.get("source")]), *(customer.get("other_sources") or ())]


def source_id(token: str) -> str:
    """Return the id of the card that a token becomes."""
    return f"card_{token.removeprefix('tok_')}" if token.startswith("tok_") else token


def method_types(row: Row) -> list[str]:
    """Return the types of payment method that an intent or a session accepts."""
    return row.get("payment_method_types") or row.get("allowed_payment_method_types") or ["card"]


def charge_id(payment: str) -> str:
    """Return the id of the charge of a payment."""
    return f"ch_{payment.removeprefix('pi_')}" if is_intent(payment) else payment


def is_intent(payment: str) -> bool:
    """Return whether a payment has a payment intent."""
    return not payment.startswith("ch_")


def listing(url: str, data: list[Object], *, has_more: bool = False) -> Object:
    """Return a list object."""
    return {"object": "list", "data": data, "has_more": has_more, "url": url}


def base_object(kind: str, row: Row, **fields: Any) -> Object:
    """Return the fields that all objects of a kind take from their row, and `fields`."""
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
        self.version = default_version()
        """The API version whose fields the objects have."""

    def customer(self, row: Row) -> Object:
        """Return a customer, or the stub of a deleted one."""
        if row["status"] == "deleted":
            return {"id": row["id"], "object": "customer", "deleted": True}
        return base_object(
            "customer",
            row,
            name=row["name"],
            email=row["email"],
            currency=row["currency"],
            balance=sum(
                self._signed(one) for one in self.balance_rows(row["id"]) if one["status"] != "spent"
            ),
            default_source=row.get("source") and source_id(row["source"]),
            delinquent=False,
            invoice_settings={
                "default_payment_method": None,
                "footer": None,
                **(row.get("invoice_settings") or {}),
            },
        )

    def source(self, token: str, customer: str | None) -> Object:
        """Return the card that a token has become."""
        return {**_CARD, "id": source_id(token), "object": "card", "brand": "Visa", "customer": customer}

    def sources(self, customer: Row) -> list[Object]:
        """Return the cards of a customer that were added as tokens."""
        return [self.source(token, customer["id"]) for token in sources_of(customer)]

    def payment_method(self, row: Row) -> Object:
        """Return a card. Every id names one, and it belongs to the customer who lists it."""
        owners = (one for one in self._fake.customers.rows.values() if row["id"] in cards_of(one))
        created = self._fake.other_objects.get(row["id"]) or {}
        return {
            "id": row["id"],
            "object": "payment_method",
            "billing_details": dict.fromkeys(_BILLING_DETAILS) | (created.get("billing_details") or {}),
            "card": _CARD | created.get("card", {}),
            "created": _CARDS_CREATED,
            "customer": row.get("customer") or next((one["id"] for one in owners), None),
            "livemode": False,
            "metadata": created.get("metadata") or {},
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
        return base_object(
            "customer_balance_transaction",
            row,
            amount=self._signed(row),
            currency=row["currency"],
            customer=row["customer"],
            ending_balance=sum(map(self._signed, so_far)),
            type="credit_note" if row.get("credit_note") else row.get("type", "adjustment"),
            invoice=row.get("for_invoice"),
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
        intent = base_object(
            "payment_intent",
            row,
            amount=row["authorized"],
            amount_capturable=row["authorized"] if status == "requires_capture" else 0,
            amount_received=self.received(row),
            capture_method=row.get("capture_method") or ("manual" if row["reusable"] else "automatic_async"),
            client_secret=f"{row['id']}_secret_test",
            confirmation_method=row.get("confirmation_method") or "automatic",
            currency=row["currency"],
            customer=row["customer"],
            latest_charge=charge_id(row["id"]) if self.has_charge(row) else None,
            payment_method_types=method_types(row),
            status=status,
        )
        if self.version < BASIL:
            intent["invoice"] = row["invoice"] or row.get("for_invoice")
        if self.version < NO_CHARGES:
            intent["charges"] = listing("/v1/charges", [self.charge(row)] if self.has_charge(row) else [])
        return intent

    def charge(self, row: Row) -> Object:
        """Return the charge of a payment."""
        captured = self.received(row)
        refunded = sum(one["amount"] for one in self.card_refunds(row["id"]))
        charge = base_object(
            "charge",
            row,
            id=charge_id(row["id"]),
            amount=row["authorized"],
            amount_captured=captured,
            amount_refunded=refunded,
            billing_details=dict.fromkeys(_BILLING_DETAILS) | row.get("billing_details", {}),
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
            source=row.get("source") and self.source(row["source"], row["customer"]),
            status="succeeded",
        )
        if self.version < BASIL:
            charge["invoice"] = row["invoice"]
        if self.version < NO_CHARGES:
            charge["refunds"] = self.refunds_of(row["id"])
        return charge

    def refunds_of(self, payment: str) -> Object:
        """Return the list of a payment's refunds."""
        return listing("/v1/refunds", [self.refund(row) for row in reversed(self.card_refunds(payment))])

    def refund(self, row: Row) -> Object:
        """Return a refund."""
        payment = row["payment"]
        refund = base_object(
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
