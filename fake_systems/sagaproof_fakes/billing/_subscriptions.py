"""Subscriptions and Checkout in the billing fake: their set-up, the customer's actions, and their invariants.

The fake's own API has no routes for them, so the dialect does the work.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from sagaproof import Refusal, invariant
from sagaproof.errors import UsageError
from sagaproof_fakes._money import Money, minor
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing._books import ENDED
from sagaproof_fakes.billing._set_up import SetUp


class Subscriptions(SetUp):
    """The part of billing that needs the Stripe dialect."""

    def add_price(
        self,
        id: str | None = None,  # noqa: A002
        *,
        amount: Money = "10.00",
        currency: str = "usd",
        interval: str | None = None,
        product: str | None = None,
        lookup_key: str | None = None,
    ) -> dict[str, Any]:
        """Stripe only: add a price and its product. It recurs if it has an `interval`, such as "month"."""
        fields = {"unit_amount": minor(amount, currency), "currency": currency, "lookup_key": lookup_key}
        return dict(self._ask_dialect("add_price", id, product, interval, fields))

    def add_coupon(self, id: str | None = None, **parameters: Any) -> dict[str, Any]:  # noqa: A002
        """Stripe only: add a coupon with Stripe's parameters, such as `percent_off=20`."""
        return dict(self._ask_dialect("add_coupon", id, parameters))

    def add_subscription(
        self,
        id: str | None = None,  # noqa: A002
        *,
        customer: str | None = None,
        price: str | None = None,
        **parameters: Any,
    ) -> dict[str, Any]:
        """Stripe only: add a subscription that begins now. `parameters` are Stripe's, such as `metadata`."""
        return dict(self._ask_dialect("add_subscription", id, self._owner(customer)["id"], price, parameters))

    @contextmanager
    def on_account(self, account: str | None) -> Iterator[None]:
        """Stripe only: what is added in this context exists only on a connected account, or on "platform"."""
        outer, self._account = self._account, account
        try:
            yield
        finally:
            self._account = outer

    def customer_pays(self, what: str, *, card: str = "pm_card_visa", email: str | None = None) -> Any:
        """Stripe only: the customer enters a card in the browser. Return the event with the outcome.

        `what` is the id, URL or client secret of a Checkout session, a payment link, a payment intent, a
        setup intent or an invoice. `email` is what they type if Checkout asks for it.
        """
        return self._ask_dialect("customer_pays", what, card, email)

    def customer_cancels(self, subscription: str, *, at_period_end: bool = True) -> Any:
        """Stripe only: the customer cancels in the billing portal. Return the event that this sends."""
        return self._ask_dialect("customer_cancels", subscription, at_period_end=at_period_end)

    def _ask_dialect(self, name: str, *args: Any, **options: Any) -> Any:
        method = getattr(self._dialect, f"_{name}", None)
        if method is None:
            raise UsageError(
                f"{self.name}.{name} needs the Stripe dialect",
                advice=f'Pass dialects={{"{self.name}": "stripe"}}.',
            )
        try:
            return method(*args, **options)
        except Refusal as refusal:
            raise UsageError(
                f"{self.name}.{name} failed: {refusal.message}", advice="Correct this call in the test."
            ) from None

    @invariant
    def each_checkout_has_one_subscription(self) -> str | None:
        """A completed Checkout session has one subscription, and no call creates an active duplicate."""
        if not self.checkout_sessions:
            return None
        subscriptions = self._billed_subscriptions()
        started = Counter(row["session"] for row in subscriptions)
        for session in self.checkout_sessions.where(object="checkout.session", mode="subscription"):
            count = started[session["id"]]
            if "due_at" in session and count != (session["status"] == "complete"):
                return f"{session['id']} is {session['status']} and has {count} subscriptions"
        bought: list[Row] = []
        for row in subscriptions:
            if row["status"] in ENDED or row["cancel_at_period_end"] or row.get("cancel_at"):
                continue
            if row["session"] is not None:
                bought.append(row)
                continue
            for original in bought:
                if _is_copy(row, original):
                    return (
                        f"{row['id']} bills {row['customer']} for the same items as {original['id']}, "
                        f"which the Checkout session {original['session']} has started"
                    )
        return None

    @invariant
    def no_charge_after_cancellation(self) -> str | None:
        """An ended subscription has no invoice for a later period, and none that is being collected."""
        for row in self._billed_subscriptions():
            if row["status"] not in ENDED:
                continue
            for invoice in self.invoices.where(subscription=row["id"]):
                is_later = invoice["cycle"] > row["last_cycle"]
                if is_later or invoice.get("due_at") is not None:
                    return f"{row['id']} is {row['status']}, but {invoice['id']} still charges for it"
        return None

    def _billed_subscriptions(self) -> list[Row]:
        """Return the subscriptions, but not rows that a user's subclass keeps in a table of the same name."""
        return [row for row in self.subscriptions.rows.values() if "anchor" in row]


def _is_copy(row: Row, original: Row) -> bool:
    """Return whether nothing tells two subscriptions apart. Other metadata may stand for another project."""
    ours, theirs = ({item["price"] for item in one["items"]} for one in (row, original))
    is_labelled = row.get("metadata") not in (None, original.get("metadata"))
    return row["customer"] == original["customer"] and ours == theirs and not is_labelled
