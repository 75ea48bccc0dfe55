"""The routes of Stripe's subscriptions and their items."""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from sagaproof import Refusal
from sagaproof.dialects import variant
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing._books import ENDED
from sagaproof_fakes.billing.dialects.stripe._api import DECLINES, endpoint, missing
from sagaproof_fakes.billing.dialects.stripe._billing_cycle import SUBSCRIPTION, BillingCycle, ends_at
from sagaproof_fakes.billing.dialects.stripe._cards import SETUP_INTENT
from sagaproof_fakes.billing.dialects.stripe._objects import DAY_S, Object
from sagaproof_fakes.billing.dialects.stripe._payments import Payments
from sagaproof_fakes.billing.dialects.stripe._resources import serves
from sagaproof_fakes.billing.dialects.stripe._schema import invalid
from sagaproof_fakes.billing.dialects.stripe._versions import CLOVER

_CANCEL: Final = "DELETE /v1/subscriptions/{subscription}"
_CHANGE: Final[dict[str, Any]] = {"effect": "reversible", "restores": ("subscriptions", "*")}
_KEPT: Final = (
    *("automatic_tax", "cancellation_details", "days_until_due", "default_payment_method", "description"),
    *("metadata", "pause_collection", "payment_settings", "trial_settings"),
)
"""The parameters that become fields as they are."""
_NOT_ENDING: Final[dict[str, Any]] = {"cancel_at": None, "cancel_at_period_end": False, "canceled_at": None}
_ITEMS_MAX: Final = 20
_BEHAVIOURS: Final = ("payment_behavior", "proration_behavior")


@serves(SUBSCRIPTION)
class Subscriptions(BillingCycle):
    """The routes below `/v1/subscriptions` and `/v1/subscription_items`."""

    undo_parts: ClassVar = {"create_subscription": ("revoke_subscription", "refund_subscription")}

    @endpoint(
        effect="compensable",
        route="POST /v1/subscriptions",
        ref="id",
        undo=("revoke_subscription", "refund_subscription"),
    )
    def create_subscription(self, *, customer: str, **details: Any) -> Object:
        """Create a subscription, and charge its first invoice unless the request defers that."""
        row = self._new_subscription(customer, self._items([], details["items"]), details)
        with self._announcing(row, is_new=True):
            self._charge_now(self._begin_period(row, "subscription_create"), details)
            if row["status"] == "trialing" and self._card_of(row) is None:
                setup = self._create(SETUP_INTENT, {"customer": customer, "for_subscription": row["id"]})
                self._set(row, pending_setup_intent=setup["id"])
        return self._subscription_view(self.fake.subscriptions[row["id"]])

    @endpoint(route="POST /v1/subscriptions/{subscription}", ref="subscription", **_CHANGE)
    def update_subscription(self, *, subscription: str, **details: Any) -> Object:
        """Change a subscription. A change to its items is prorated."""
        row = self._find(SUBSCRIPTION, subscription)
        if row["status"] in ENDED and details.keys() - {"metadata", "cancellation_details"}:
            raise Refusal(400, "subscription_ended", f"{subscription} has ended. Only its labels can change.")
        with self._announcing(row):
            self._change_billing(self._set(row, **self._settings(row, details)), details)
        return self._subscription_view(self.fake.subscriptions[subscription])

    @endpoint(effect="irreversible", route=_CANCEL, ref="subscription", key=False)
    def cancel_subscription(self, *, subscription: str, **details: Any) -> Object:
        """End a subscription now. It cannot be resumed, and nothing is refunded."""
        row = self._find(SUBSCRIPTION, subscription)
        if row["status"] in ENDED:
            raise Refusal(404, "already_canceled", f"No such subscription: '{subscription}'")
        with self._announcing(row):
            self._set(row, **_NOT_ENDING, **self._settings(row, details))
            if details.get("prorate") and row["status"] != "incomplete":
                self._prorate(row, row["items"], -1)
            if details.get("invoice_now"):
                self._bill_the_rest(row)
            for item in self.fake.items.where(subscription=subscription, status="pending"):
                left = {"subscription": None} if details.get("prorate") else {"status": "deleted"}
                self.fake._update(self.fake.items, item, left)
            self._end(self.fake.subscriptions[subscription])
        return self._subscription_view(self.fake.subscriptions[subscription])

    revoke_subscription = variant(
        cancel_subscription,
        effect="reversible",
        route=_CANCEL,
        ref="subscription",
        key=False,
    )
    refund_subscription = variant(
        Payments.refund_payment,
        effect="compensable",
        route="POST /v1/refunds",
        ref="of_subscription",
    )

    @endpoint(effect="read", route="GET /v1/subscriptions")
    def list_subscriptions(
        self, *, customer: str | None = None, price: str | None = None, **paging: Any
    ) -> Object:
        """List the subscriptions, by default those that have not ended."""
        if customer is not None:
            self.get_customer(customer=customer)
        return self._subscriptions_page(customer, price, paging)

    def _subscriptions_page(self, customer: str | None, price: str | None, paging: Row) -> Object:
        rows = []
        for row in self.fake._billed_subscriptions():
            statuses = {"all", row["status"], "ended" if row["status"] in ENDED else None}
            prices = {None, *(item["price"] for item in row["items"])}
            if customer in {None, row["customer"]} and price in prices and paging.get("status") in statuses:
                rows.append(row)
        return self.page("/v1/subscriptions", rows, self._subscription_view, paging)

    # Items

    @endpoint(route="POST /v1/subscription_items", ref="subscription", **_CHANGE)
    def create_subscription_item(self, *, subscription: str, **details: Any) -> Object:
        """Add an item."""
        return self._change_item(subscription, details)[-1]

    @endpoint(route="POST /v1/subscription_items/{item}", ref="item", **_CHANGE)
    def update_subscription_item(self, *, item: str, **details: Any) -> Object:
        """Change the price or the quantity of an item."""
        self._change_item(self.get_subscription_item(item=item)["subscription"], {**details, "id": item})
        return self.get_subscription_item(item=item)

    @endpoint(route="DELETE /v1/subscription_items/{item}", ref="item", key=False, **_CHANGE)
    def delete_subscription_item(self, *, item: str, **details: Any) -> Object:
        """Remove an item, unless it is the last."""
        subscription = self.get_subscription_item(item=item)["subscription"]
        self._change_item(subscription, {**details, "id": item, "deleted": True})
        return {"id": item, "object": "subscription_item", "deleted": True}

    @endpoint(effect="read", route="GET /v1/subscription_items/{item}", ref="item")
    def get_subscription_item(self, *, item: str) -> Object:
        """Read an item."""
        for row in filter(self.fake._is_visible, self.fake._billed_subscriptions()):
            for one in row["items"]:
                if one["id"] == item:
                    return self._item_view(row, one)
        raise missing("subscription_item", item)

    @endpoint(effect="read", route="GET /v1/subscription_items")
    def list_subscription_items(self, *, subscription: str, **paging: Any) -> Object:
        """List the items of a subscription in their order."""
        items = self._subscription_view(self._find(SUBSCRIPTION, subscription, 400))["items"]
        return self.page("/v1/subscription_items", items["data"][::-1], dict, paging)

    def _change_item(self, subscription: str, change: dict[str, Any]) -> list[Object]:
        behaviours = {name: change.pop(name, None) for name in _BEHAVIOURS}
        return list(
            self.update_subscription(subscription=subscription, items=[change], **behaviours)["items"]["data"]
        )

    # Shared

    def choose(self, name: str, args: dict[str, Any]) -> str:
        """Treat the cancellation and the refund of a subscription of the run as its compensation."""
        name = super().choose(name, args)
        if name == "cancel_subscription" and self._is_of_run(args.get("subscription")):
            return "revoke_subscription"
        if name == "refund_invoice" and not self.has_run(args["invoice"], "pay_invoice"):
            invoice = self.fake.invoices[args["invoice"]]
            if invoice.get("cycle") == 1 and self._is_of_run(invoice["subscription"]):
                args["of_subscription"] = invoice["subscription"]
                return "refund_subscription"
        return name

    def _is_of_run(self, subscription: object) -> bool:
        row = self.fake.subscriptions.get(str(subscription)) or {}
        return "anchor" in row and self.has_run(row["id"], "create_subscription")

    def _new_subscription(self, customer: str, items: list[Row], details: Mapping[str, Any]) -> Row:
        """Store a subscription whose first period has yet to begin."""
        self.row(self.fake.customers, "customer", customer, 400)
        now, price = self._now(), self.fake.prices[items[0]["price"]]
        method = details.get("collection_method") or "charge_automatically"
        if (method == "send_invoice") != (details.get("days_until_due") is not None):
            raise invalid(
                "A subscription has days_until_due exactly if its collection_method is send_invoice."
            )
        row = {
            "id": self.fake._new_id(self.fake.subscriptions, "sub", details.get("id")),
            "status": "active" if method == "send_invoice" else "incomplete",
            "customer": customer,
            "currency": price["currency"],
            "items": items,
            "collection_method": method,
            "billing_mode": self._billing_mode(details),
            **_NOT_ENDING,
            "session": details.get("session"),
            **dict.fromkeys(("anchor", "period_start", "period_end"), now),
        }
        days = price["recurring"]["trial_period_days"] if details.get("trial_from_plan") else None
        days = details.get("trial_period_days") or days
        if days and details.get("trial_end"):
            raise invalid("Invalid parameter: trial_end is not allowed with another length of the trial.")
        trial_end = now + days * DAY_S if days else details.get("trial_end")
        if isinstance(trial_end, int):
            row |= self._trial_until(trial_end)
        return self.fake._insert(self.fake.subscriptions, row | self._settings(row, details))

    def _billing_mode(self, details: Mapping[str, Any]) -> str:
        """Return the mode of a new subscription. It keeps it, whatever the version of later requests."""
        if details.get("billing_mode"):
            return str(details["billing_mode"]["type"])
        return "classic" if self.objects.version < CLOVER else "flexible"

    def _trial_until(self, end: int) -> dict[str, Any]:
        if not self._now() < end <= self._now() + 730 * DAY_S:
            raise invalid("Invalid value: trial_end is not within the next two years.")
        return {"status": "trialing", "trial_start": self._now(), "trial_end": end, "anchor": end}

    def _settings(self, row: Row, details: Mapping[str, Any]) -> dict[str, Any]:
        """Return the fields that a request changes without causing an invoice."""
        self._check_tax(details)
        self._check_attached(details.get("default_payment_method"), self.fake.customers[row["customer"]])
        fields = self.fields({name: details[name] for name in _KEPT if name in details}, row)
        fields |= self._notice(row, details)
        if details.keys() & {"discounts", "coupon", "promotion_code"}:
            in_old_form = [
                {name: details[name]} for name in ("coupon", "promotion_code") if details.get(name)
            ]
            discount = self._discount_of(details.get("discounts") or in_old_form, row["currency"])
            fields["discount"] = discount and {**discount, "start": self._now()}
            if discount:
                self._redeem(discount)
        return fields

    def _notice(self, row: Row, details: Mapping[str, Any]) -> dict[str, Any]:
        """Return the fields that schedule or withdraw a cancellation. Each form of it replaces the other."""
        date, flag = details.get("cancel_at"), details.get("cancel_at_period_end")
        if date is not None:
            if isinstance(date, int) and date != row["period_end"]:
                raise self.not_modelled("a cancel_at other than the end of the current period")
            fields = {"cancel_at": row["period_end"], "cancel_at_period_end": False}
        elif flag:
            fields = {"cancel_at": None, "cancel_at_period_end": True}
        else:
            is_withdrawn = flag is False or "cancel_at" in details
            return _NOT_ENDING if is_withdrawn else {}
        return fields if ends_at(row) else {**fields, "canceled_at": self._now()}

    def _items(self, current: Sequence[Row], changes: Sequence[Row]) -> list[Row]:
        """Apply changes to items. One without an id adds an item, and a new price resets the quantity."""
        items = {item["id"]: item for item in current}
        for change in changes:
            name = change.get("id")
            if name and name not in items:
                raise missing("subscription_item", name, 400)
            if name and change.get("deleted"):
                del items[name]
                continue
            item = dict(items[name]) if name else self._new_item(None)
            named = change.get("price") or change.get("plan") or change.get("price_data")
            if not name or (named and named != item["price"]):
                item |= {"price": self._price_of(change, recurs=True)["id"], "quantity": 1}
            if change.get("quantity") is not None:
                item["quantity"] = change["quantity"]
            if "metadata" in change:
                item |= self.fields({"metadata": change["metadata"]}, item)
            items[item["id"]] = item
        self._check_items(list(items.values()))
        return list(items.values())

    def _new_item(self, price: str | None, quantity: int = 1) -> dict[str, Any]:
        return {"id": self.fake.ids.next("si"), "price": price, "quantity": quantity, "metadata": None}

    def _check_items(self, items: Sequence[Row]) -> None:
        prices = [self.fake.prices[item["price"]] for item in items]
        if not prices or not all(price.get("recurring") for price in prices):
            raise invalid("A subscription needs at least one item, and each needs a recurring price.")
        if len(prices) > _ITEMS_MAX:
            raise invalid(f"A subscription can have at most {_ITEMS_MAX} items.")
        if len({price["id"] for price in prices}) < len(prices):
            raise invalid("Two items of a subscription cannot have the same price.")
        if len({price["currency"] for price in prices}) > 1:
            raise invalid("The prices of a subscription must have one currency.")
        if any(self._recurrence([item]) != self._recurrence(items) for item in items):
            raise self.not_modelled("a subscription whose items have different intervals")

    def _change_billing(self, row: Row, details: Mapping[str, Any]) -> None:
        old = row["items"]
        new = self._items(old, details["items"]) if details.get("items") else old
        if self.fake.prices[new[0]["price"]]["currency"] != row["currency"]:
            raise invalid("The currency of a subscription cannot change.")
        restart = self._restart(row, new, details)
        removed, added = _unmatched(old, new), _unmatched(new, old)
        if row["status"] == "incomplete" and (restart or removed or added):
            raise invalid(f"{row['id']} is incomplete, so a change must not cause an invoice.")
        proration = details.get("proration_behavior")
        if proration != "none":
            self._prorate(row, old if restart else removed, -1)
            self._prorate(row, [] if restart else added, 1)
        row = self._set(row, items=new, **restart)
        if restart:
            self._charge_now(self._begin_period(row, "subscription_update"), details)
        elif proration == "always_invoice" and (removed or added):
            self._charge_now(self._bill(row, "subscription_update"), details)

    def _restart(self, row: Row, items: Sequence[Row], details: Mapping[str, Any]) -> dict[str, Any]:
        """Return the fields of a new period if a change begins one now."""
        trial_end, now = details.get("trial_end"), self._now()
        if isinstance(trial_end, int) and trial_end != row.get("trial_end"):
            return self._trial_until(trial_end)
        is_requested = details.get("billing_cycle_anchor") in ("now", {"type": "now"})
        if row["status"] == "trialing":
            if is_requested and trial_end != "now":
                raise invalid("Invalid value: billing_cycle_anchor is before the end of the trial.")
            return {"status": "active", "trial_end": now, "anchor": now} if trial_end == "now" else {}
        has_other_interval = self._recurrence(items) != self._recurrence(row["items"])
        stops_being_free = any(map(self._cost, items)) and not any(map(self._cost, row["items"]))
        return {"anchor": now} if is_requested or has_other_interval or stops_being_free else {}

    def _charge_now(self, draft: Row, details: Mapping[str, Any]) -> None:
        """Collect the invoice that a request has caused, as its `payment_behavior` says."""
        pause = self.fake.subscriptions[draft["subscription"]].get("pause_collection")
        if draft["collection_method"] == "send_invoice" or pause:
            self._schedule(draft, pause)
            return
        invoice, behaviour = self._finalize(draft), details.get("payment_behavior")
        if behaviour == "default_incomplete":
            if invoice["status"] == "open":
                self._on_invoice(invoice, "unpaid")
            return
        reason = self._collect(invoice, self._card_of(invoice))
        if reason == "no card":
            raise Refusal(
                400, "not_found", f"The customer {draft['customer']} has no default payment method."
            )
        if reason is not None and behaviour == "error_if_incomplete":
            raise Refusal(402, f"declined:{reason}:", DECLINES[reason][2])


def _unmatched(items: Sequence[Row], others: Sequence[Row]) -> list[Row]:
    billed = {(one["price"], one["quantity"]) for one in others}
    return [item for item in items if (item["price"], item["quantity"]) not in billed]
