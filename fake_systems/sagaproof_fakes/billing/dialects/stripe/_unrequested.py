"""What happens at Stripe without a request: the set-up of a test, and the passing of time."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._catalogue import COUPON, PRICE, PRODUCT
from sagaproof_fakes.billing.dialects.stripe._checkout import Checkout
from sagaproof_fakes.billing.dialects.stripe._objects import DAY_S, seconds
from sagaproof_fakes.billing.dialects.stripe._parameters import PARAMETERS
from sagaproof_fakes.billing.dialects.stripe._schema import invalid
from sagaproof_fakes.billing.dialects.stripe._versions import default_version

_AUTHORIZATION_S: Final = 7 * DAY_S


class _Timer(NamedTuple):
    at: int
    row: Row
    action: Callable[[Row], object]
    verb: str


class Unrequested(Checkout):
    """Its writes are no effects of the saga."""

    _is_silent = False

    def emit(self, type: str, data: Row, *, now: bool = False) -> None:  # noqa: A002
        """Send an event, unless the set-up causes it."""
        if not self._is_silent:
            super().emit(type, data, now=now)

    @contextmanager
    def _acting(self, row: Row, cause: str) -> Iterator[None]:
        """Act on the account of a row. Reports show the `cause` in place of the writes."""
        self.objects.version = default_version()
        self.fake._cause, self._caused = cause, []
        try:
            with self.fake.on_account(row.get("account")):
                yield
        finally:
            self.fake._cause = ""

    # Time

    def catch_up(self) -> None:
        """Renew, collect and expire what is due, in order, and each at its own time."""
        clock = self.fake.clock
        if self._is_in_request or self.fake._cause:
            return
        while due := [timer for timer in self._timers() if timer.at <= clock.now()]:
            timer, elapsed = min(due, key=lambda one: one.at), clock.elapsed
            clock.elapsed = round(elapsed - (clock.now() - timer.at))
            try:
                with self._acting(timer.row, f"Stripe {timer.verb} {timer.row['id']}"):
                    timer.action(timer.row)
            finally:
                clock.elapsed = elapsed

    def _timers(self) -> Iterator[_Timer]:
        fake = self.fake
        for row in fake.invoices.rows.values():
            if row.get("due_at") is not None:
                yield _Timer(row["due_at"], row, self._advance_invoice, "collects")
        for row in fake._billed_subscriptions():
            if (at := self._next_step_at(row)) is not None:
                yield _Timer(at, row, self._advance_subscription, "updates")
        for row in fake.checkout_sessions.rows.values():
            if "due_at" in row and row["status"] == "open":
                yield _Timer(row["due_at"], row, self._expire, "expires")
        for row in fake.payments.rows.values():
            if row["status"] == "authorized" and not row["captures"]:
                since = row.get("authorized_at") or seconds(row["created_at"])
                yield _Timer(since + _AUTHORIZATION_S, row, self._release, "releases")

    def _release(self, payment: Row) -> None:
        self.publish(self.objects.charge(payment), "charge.expired")
        self._cancel_intent(payment, "automatic")

    # Set-up

    def _checked(self, route: str, parameters: dict[str, Any]) -> dict[str, Any]:
        self.objects.version = default_version()
        for name in parameters.keys() - PARAMETERS[route].keys():
            raise invalid(f"{name!r} is not among the parameters of {route}: {', '.join(PARAMETERS[route])}")
        return self._converted(route, parameters)

    def _add_price(self, name: str | None, product: str | None, interval: str | None, fields: Row) -> Row:
        if product not in self.fake.products:
            product = self._store(PRODUCT, {"id": product, "name": product or name or "Product"})["id"]
        given = {**fields, "product": product, "recurring": interval and {"interval": interval}}
        return self._store(
            PRICE, {**self._checked("POST /v1/prices", given), "id": name, "is_from_set_up": True}
        )

    def _add_coupon(self, name: str | None, parameters: dict[str, Any]) -> Row:
        return self._store(COUPON, self._checked("POST /v1/coupons", {**parameters, "id": name}))

    def _add_subscription(self, name: str | None, customer: str, price: str | None, parameters: Row) -> Row:
        if price is None:
            recurring = (row["id"] for row in self.fake.prices.rows.values() if row.get("recurring"))
            price = next(recurring, "price_1")
        details = self._checked("POST /v1/subscriptions", {"items": [{"price": price}], **parameters})
        self._is_silent = True
        try:
            return self.fake.subscriptions[
                self.create_subscription(customer=customer, id=name, **details)["id"]
            ]
        finally:
            self._is_silent = False
