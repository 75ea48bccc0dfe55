"""Stripe's customers and their balance transactions."""

from typing import Any, Final

from sagaproof.dialects import variant
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing import _state
from sagaproof_fakes.billing.dialects.stripe._amounts import supported
from sagaproof_fakes.billing.dialects.stripe._api import endpoint, missing
from sagaproof_fakes.billing.dialects.stripe._cards import Cards
from sagaproof_fakes.billing.dialects.stripe._objects import Object
from sagaproof_fakes.billing.dialects.stripe._schema import invalid

_BALANCE: Final = "POST /v1/customers/{customer}/balance_transactions"


class Customers(Cards):
    """The routes below `/v1/customers`."""

    @endpoint(effect="reversible", route="POST /v1/customers", ref="id", undo="delete_customer")
    def create_customer(self, **details: Any) -> Object:
        """Create a customer."""
        fake = self.fake
        row = {"status": "active", "name": None, "email": None, "currency": "usd", "reference": None}
        row |= {**self.fields(details), "id": fake._new_id(fake.customers, "cus", None)}
        row |= self._card_fields({"id": row["id"], "payment_method": details.get("payment_method")}, details)
        # Only a customer from the set-up is taken to have a card already.
        stored = fake._insert(fake.customers, {**row, "needs_card": True})
        return self.publish(self._customer_view(stored), "customer.created")

    @endpoint(
        effect="reversible",
        route="POST /v1/customers/{customer}",
        ref="customer",
        restores=("customers", "*"),
    )
    def update_customer(self, *, customer: str, **details: Any) -> Object:
        """Change a customer."""
        row = self.row(self.fake.customers, "customer", customer)
        details |= self._card_fields(row, details)
        details.pop("default_source", None)
        after = self.update(self.fake.customers, row, details)
        return self._publish_change(self._customer_view(row), self._customer_view(after), "customer.updated")

    @endpoint(
        effect="reversible",
        route="DELETE /v1/customers/{customer}",
        ref="customer",
        key=False,
    )
    def delete_customer(self, *, customer: str) -> Object:
        """Delete a customer. Their subscriptions end, and their payments and invoices remain."""
        row = self.row(self.fake.customers, "customer", customer)
        self._before_deleting(row)
        self.publish(self.objects.customer(row), "customer.deleted")
        return self.objects.customer(self.fake._update(self.fake.customers, row, {"status": "deleted"}))

    @endpoint(effect="read", route="GET /v1/customers/{customer}", ref="customer")
    def get_customer(self, *, customer: str) -> Object:
        """Read a customer, also a deleted one."""
        row = self.fake.customers.get(customer)
        if row is None or not self.fake._is_visible(row):
            raise missing("customer", customer)
        return self._customer_view(row)

    @endpoint(effect="read", route="GET /v1/customers")
    def list_customers(self, *, email: str | None = None, **paging: Any) -> Object:
        """List the customers."""
        rows = [row for row in self.fake.customers.where(status="active") if email in {None, row["email"]}]
        return self.page("/v1/customers", rows, self._customer_view, paging)

    @endpoint(effect="compensable", route=_BALANCE, ref="id", amount="amount", undo="reverse_adjustment")
    def adjust_balance(
        self, *, customer: str, amount: int, currency: str, reverses: str | None = None, **details: Any
    ) -> Object:
        """Credit the customer with a negative amount, or debit them with a positive one."""
        fake = self.fake
        self.row(fake.customers, "customer", customer)
        if not amount:
            raise invalid("The amount must not be zero.")
        row = {
            **self.fields(details),
            "id": fake._new_id(fake.credits, "cbtxn", None),
            "kind": "credit" if amount < 0 else "debit",
            "status": "issued" if amount < 0 else "posted",
            "customer": customer,
            "amount": abs(amount),
            "currency": supported(currency),
            "invoice": None,
        }
        credit = fake.credits.get(reverses or "")
        if credit is not None and (credit["status"], credit["amount"]) == ("issued", amount):
            fake._update(fake.credits, credit, _state.reverse(credit))
            row |= {"kind": "reversal", "credit": reverses}
        return self.objects.balance_transaction(fake._insert(fake.credits, row))

    reverse_adjustment = variant(
        adjust_balance,
        effect="compensable",
        route=_BALANCE,
        ref="reverses",
        amount="amount",
    )

    @endpoint(effect="read", route="GET /v1/customers/{customer}/balance_transactions")
    def list_balance_transactions(self, *, customer: str, **paging: Any) -> Object:
        """List the balance transactions of a customer."""
        self.row(self.fake.customers, "customer", customer)
        url, rows = f"/v1/customers/{customer}/balance_transactions", self.objects.balance_rows(customer)
        return self.page(url, rows, self.objects.balance_transaction, paging)

    def _customer_view(self, row: Row) -> Object:
        return self.objects.customer(row)

    def _before_deleting(self, customer: Row) -> None:
        """End what depends on a customer."""

    def choose(self, name: str, args: dict[str, Any]) -> str:
        """Treat the opposite of an earlier balance transaction of the run as its compensation."""
        if name != "adjust_balance":
            return super().choose(name, args)
        effects = self.effects_of_run()
        undone = {effect.undoes for effect in effects}
        opposites = [
            effect
            for effect in effects
            if (effect.operation, effect.args.get("customer")) == (name, args.get("customer"))
            and -effect.args["amount"] == args.get("amount")
        ]
        if not opposites:
            return name
        args["reverses"] = max(opposites, key=lambda effect: (effect.id not in undone, effect.id)).ref
        return "reverse_adjustment"
