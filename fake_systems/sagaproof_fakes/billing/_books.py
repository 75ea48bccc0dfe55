"""The tables of the billing service, and the helpers that its operations share."""

from typing import Any, Final

from sagaproof import Refusal, Table
from sagaproof_fakes._money import is_currency
from sagaproof_fakes._records import STAMPS, Records, Row
from sagaproof_fakes.billing import _state

ENDED: Final = ("canceled", "incomplete_expired")
"""The statuses that a subscription never leaves."""

_NOT_BINDING: Final = {"is_binding": (False,)}
_OFFSET: Final = {"is_offset": (True,)}
_WITHDRAWN: Final = {"active": (False,), "status": ("deleted",), **_NOT_BINDING}
_CYCLE: Final = ("anchor", "period_start", "period_end", "canceled_at", "ended_at", "latest_invoice")


class Books(Records):
    """The tables of billing. Which rows count as gone is the service's own equivalence.

    Refund and reversal lines stay for ever and never count by themselves: what they took back does.
    Neither does a payment that was never confirmed, or an item that is part of an invoice's total. Only a
    dialect creates those two, the rows from the table `products` on, and rows whose `is_binding` is false.
    Such a row commits nobody to anything, like an invoice over nothing, and so needs no compensation.
    Nor does one that `is_offset` by others, like the invoices of an upgrade and of the change back.
    """

    name = "billing"
    sends = ("payment.captured", "payment.refunded", "invoice.paid")

    customers = Table(gone={"status": ("deleted",)}, volatile=(*STAMPS, "payment_methods"))
    invoices = Table(
        gone={"status": ("void", "deleted"), **_NOT_BINDING, **_OFFSET},
        volatile=(*STAMPS, "due_at", "transitions"),
    )
    payments = Table(
        gone={"status": ("void", "refunded", "unconfirmed"), **_OFFSET},
        volatile=(*STAMPS, "captures", "canceled_at", "authorized_at"),
    )
    items = Table(gone={"status": ("billed", "deleted"), **_NOT_BINDING}, volatile=STAMPS)
    refunds = Table(gone={"kind": ("refund",)}, volatile=STAMPS)
    batches = Table(gone={"status": ("reversed",)}, volatile=STAMPS)
    credits = Table(
        gone={"status": ("reversed",), "kind": ("reversal",), **_NOT_BINDING, **_OFFSET}, volatile=STAMPS
    )

    products = Table(gone=_WITHDRAWN, volatile=STAMPS)
    prices = Table(gone=_WITHDRAWN, volatile=STAMPS)
    coupons = Table(gone=_WITHDRAWN, volatile=(*STAMPS, "times_redeemed"))
    promotion_codes = Table(gone=_WITHDRAWN, volatile=(*STAMPS, "times_redeemed"))
    payment_links = Table(gone=_WITHDRAWN, volatile=STAMPS)
    checkout_sessions = Table(gone={"status": ("open", "expired")}, volatile=(*STAMPS, "due_at"))
    subscriptions = Table(
        gone={"status": ("incomplete", *ENDED)}, volatile=(*STAMPS, *_CYCLE, "billed_rates")
    )
    prorations = Table(gone=_OFFSET, volatile=STAMPS)
    """A row says that the changes to a subscription have billed more, or less, than they have given back."""
    connected_accounts = Table(gone=_WITHDRAWN, volatile=STAMPS)
    transfers = Table(gone={"reversed": (True,), **_NOT_BINDING}, volatile=STAMPS)
    other_objects = Table(gone=_NOT_BINDING, volatile=STAMPS)
    """Portal sessions, setup intents and the like. None of them is binding."""

    _account: str | None = None
    """The account that new rows belong to. A row without one exists on every account."""

    def _insert(self, table: Table, row: Row) -> Row:
        return super()._insert(table, row if self._account is None else {**row, "account": self._account})

    def _is_visible(self, row: Row) -> bool:
        return self._account is None or row.get("account", self._account) == self._account

    def _customer(self, customer: str) -> Row:
        row = self._find(self.customers, customer)
        if row["status"] == "deleted":
            raise Refusal(404, "not_found", f"billing: customer {customer!r} has been deleted")
        return row

    def _currency(self, customer: Row, currency: str | None) -> str:
        """The currency of what is booked for a customer: theirs, and no other."""
        own = str(customer["currency"])
        if currency is not None and currency.lower() != own:
            raise Refusal(
                422, "currency_mismatch", f"{customer['id']} is billed in {own!r}, not {currency!r}"
            )
        return own

    def _new_payment(
        self,
        customer: str,
        amount: int,
        currency: str | None,
        *,
        wanted_id: str | None = None,
        invoice: str | None = None,
        reference: str | None = None,
        reusable: bool = False,
    ) -> Row:
        """A payment that is authorized and no more; not written yet."""
        owner = self._customer(customer)
        return {
            "authorized": _state.positive(amount, "amount"),
            "currency": self._currency(owner, currency),
            "id": self._new_id(self.payments, "pay", wanted_id),
            "status": "authorized",
            "customer": customer,
            "captured": 0,
            "refunded": 0,
            "captures": 0,
            "invoice": invoice,
            "reference": reference,
            "reusable": reusable,
        }

    def _credited(self, invoice: str) -> int:
        """The unreversed credit on an invoice."""
        return sum(
            row["amount"] for row in self._credit_lines(invoice=invoice) if row["status"] != "reversed"
        )

    def _credit_lines(self, **fields: str) -> list[Row]:
        return self.credits.where(kind="credit", **fields)


def known_currency(currency: str) -> str:
    """The code in lower case, as billing keeps it, if it has the form of one."""
    code = currency.lower()
    if not is_currency(code):
        raise Refusal(
            422, "invalid_currency", f"{currency!r} is not a currency: use three letters, such as 'usd'"
        )
    return code


def invoice_view(row: Row) -> dict[str, Any]:
    """An invoice as responses show it."""
    return {**row, "amount_remaining": row["total"] - row["amount_paid"]}


def payment_view(row: Row) -> dict[str, Any]:
    """A payment as responses show it; `amount` is what was captured, before that what is authorized."""
    return {**row, "amount": row["captured"] or row["authorized"]}
