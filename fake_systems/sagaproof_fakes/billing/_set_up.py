"""Set-up methods of the billing service."""

from typing import TYPE_CHECKING, Any

from sagaproof.errors import UsageError, suggest
from sagaproof_fakes._money import Money, exponent, minor
from sagaproof_fakes._people import person
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import _state
from sagaproof_fakes.billing._books import invoice_view, payment_view
from sagaproof_fakes.billing._credit_batches import CreditBatches
from sagaproof_fakes.billing._customers import Customers
from sagaproof_fakes.billing._payments import Payments

if TYPE_CHECKING:
    from sagaproof.effects import Effect

_INVOICES = ("draft", "open", "paid", "uncollectible")
_PAYMENTS = ("authorized", "captured")


class SetUp(Customers, Payments, CreditBatches):
    """Set-up methods. They get no faults, and a saga does not have to undo them.

    Each returns the row. An amount is a string ("2500.00"), a `Decimal`, or an int of minor units. `customer`
    defaults to the first customer, who is generated if there is none.
    """

    def add_customer(
        self,
        id: str | None = None,  # noqa: A002  # what everyone calls it
        *,
        name: str | None = None,
        email: str | None = None,
        currency: str = "usd",
        locale: str | None = None,
    ) -> dict[str, Any]:
        """Add a customer. A missing name or address is generated deterministically.

        With a `locale`, such as "ja_JP", the name comes from Faker.
        """
        exponent(currency)
        number = len(self.customers) + 1
        row = {
            "id": self._new_id(self.customers, "cus", id),
            "status": "active",
            "name": name or person(number, locale).name,
            "email": email or person(number, locale).email,
            "currency": currency.lower(),
            "reference": None,
        }
        return dict(self._insert(self.customers, row))

    def add_invoice(
        self,
        id: str | None = None,  # noqa: A002
        *,
        customer: str | None = None,
        total: Money = "100.00",
        status: str = "open",
        reference: str | None = None,
    ) -> dict[str, Any]:
        """Add an invoice that is draft, open, paid (with its payment) or uncollectible."""
        _one_of(status, _INVOICES, "the status of an invoice")
        owner = self._owner(customer)
        row: Row = {
            "id": self._new_id(self.invoices, "in", id),
            "status": "draft" if status == "draft" else "open",
            "customer": owner["id"],
            "total": _amount(total, owner["currency"]),
            "amount_paid": 0,
            "currency": owner["currency"],
            "number": None if status == "draft" else self._number(),
            "description": None,
            "reference": reference,
        }
        if status == "uncollectible":
            row = {**row, **_state.write_off(row)}
        row = self._insert(self.invoices, row)
        if status == "paid":
            self.pay_invoice(invoice_id=row["id"])
        return invoice_view(self.invoices[row["id"]])

    def add_payment(
        self,
        id: str | None = None,  # noqa: A002
        *,
        customer: str | None = None,
        amount: Money = "100.00",
        status: str = "captured",
        reference: str | None = None,
    ) -> dict[str, Any]:
        """Add a payment that is captured or authorized. A refund restores a reusable authorization."""
        _one_of(status, _PAYMENTS, "the status of a payment")
        owner = self._owner(customer)
        row = self._new_payment(
            owner["id"],
            _amount(amount, owner["currency"]),
            None,
            wanted_id=id,
            reference=reference,
            reusable=status == "authorized",
        )
        if status == "captured":
            row = {**row, **_state.capture(row, None)}
        return payment_view(self._insert(self.payments, row))

    def add_credit(
        self,
        id: str | None = None,  # noqa: A002
        *,
        customer: str | None = None,
        amount: Money = "100.00",
        invoice: str | None = None,
        reference: str | None = None,
    ) -> dict[str, Any]:
        """Add an issued credit, optionally on an invoice."""
        owner = self._owner(customer)
        if invoice is not None and invoice not in self.invoices:
            raise UsageError(
                f"billing has no invoice {invoice!r}",
                advice=suggest(invoice, self.invoices) or "Add it first: billing.add_invoice(...).",
            )
        row = self._new_credit(
            owner,
            _amount(amount, owner["currency"]),
            wanted_id=id,
            invoice=invoice,
            reference=reference,
        )
        return dict(self._insert(self.credits, row))

    def _customer_credited(self, effect: Effect) -> None:
        self.add_credit(customer=str(effect.ref), amount="1.00")

    def _owner(self, customer: str | None) -> Row:
        if customer is None:
            return next(iter(self.customers.rows.values()), None) or self.add_customer()
        row = self.customers.get(customer)
        if row is None:
            raise UsageError(
                f"billing has no customer {customer!r}",
                advice=suggest(customer, self.customers) or "Add it first: billing.add_customer(...).",
            )
        return row


def _amount(amount: Money, currency: str) -> int:
    units = minor(amount, currency)
    if units <= 0:
        raise UsageError(f"{amount!r} is not a billable amount", advice="Use one above zero.")
    return units


def _one_of(value: str, known: tuple[str, ...], what: str) -> None:
    if value not in known:
        raise UsageError(f"{value!r} is not {what}", advice=suggest(value, known))
