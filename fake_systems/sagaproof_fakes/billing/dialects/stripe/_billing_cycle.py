"""The life of a subscription: its periods, their invoices, and its end."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final

from sagaproof_fakes._records import Row
from sagaproof_fakes.billing._books import ENDED
from sagaproof_fakes.billing.dialects.stripe._amounts import times
from sagaproof_fakes.billing.dialects.stripe._catalogue import PLAN, PRICE
from sagaproof_fakes.billing.dialects.stripe._credit_notes import CreditNotes
from sagaproof_fakes.billing.dialects.stripe._objects import DAY_S, Object, listing, seconds
from sagaproof_fakes.billing.dialects.stripe._periods import later, period_end
from sagaproof_fakes.billing.dialects.stripe._resources import Resource
from sagaproof_fakes.billing.dialects.stripe._versions import BASIL

_INCOMPLETE_S: Final = 23 * 3600
_TRIAL_NOTICE_S: Final = 3 * DAY_S
_PRORATION_STEP_S: Final = DAY_S // 2
"""Stripe prorates by the second. Here, that would make a retry charge less than the fault-free run does."""


def ends_at(subscription: Row) -> int | None:
    """Return when a subscription is set to end. Unlike the flag, `cancel_at` does not follow the period."""
    end: int | None = subscription["period_end" if subscription["cancel_at_period_end"] else "cancel_at"]
    return end


SUBSCRIPTION: Final = Resource(
    "subscription",
    prefix="sub",
    verbs="get",
    table="subscriptions",
    fields={
        "automatic_tax": {"enabled": False},
        "billing_schedules": [],
        "invoice_settings": {"issuer": {"type": "self"}},
    },
    nulls="cancel_at_period_end canceled_at cancellation_details collection_method currency customer "
    "days_until_due default_payment_method description ended_at latest_invoice pause_collection "
    "payment_settings pending_setup_intent pending_update schedule status trial_end trial_settings "
    "trial_start",
    computed=lambda row: {
        "billing_cycle_anchor": row["anchor"],
        "billing_mode": {
            "type": row["billing_mode"],
            "flexible": {"proration_discounts": "included"} if row["billing_mode"] == "flexible" else None,
        },
        "cancel_at": ends_at(row),
        "discounts": [f"di_{row['id']}"] if row.get("discount") else [],
        "start_date": seconds(row["created_at"]),
    },
)


class BillingCycle(CreditNotes):
    """What happens to a subscription, whoever causes it. Each of its invoices has the next `cycle` number."""

    _unannounced: str | None = None
    """The subscription whose changes are being collected into one event."""

    # Objects

    def _subscription_view(self, row: Row) -> Object:
        items = [self._item_view(row, item) for item in row["items"]]
        shown = {
            **SUBSCRIPTION.view(row),
            "items": listing(f"/v1/subscription_items?subscription={row['id']}", items),
        }
        # Stripe still sends these two for a single item, although its SDK no longer declares them.
        shown |= {name: items[0][name] if len(items) == 1 else None for name in ("plan", "quantity")}
        if self.objects.version < BASIL:
            shown |= _current_period(row)
            shown["discount"] = row.get("discount") and {
                "id": shown["discounts"][0],
                "object": "discount",
                "coupon": self._coupon_view(self.fake.coupons[row["discount"]["coupon"]]),
                "start": row["discount"]["start"],
            }
        return shown

    def _item_view(self, row: Row, item: Row) -> Object:
        price = self.fake.prices[item["price"]]
        shown = {
            **item,
            "object": "subscription_item",
            "created": seconds(row["created_at"]),
            "discounts": [],
            "metadata": item["metadata"] or {},
            "plan": PLAN.view(price),
            "price": PRICE.view(price),
            "subscription": row["id"],
        }
        return shown if self.objects.version < BASIL else shown | _current_period(row)

    def _set(self, row: Row, **fields: Any) -> Row:
        """Change the current version of a subscription."""
        current = self.fake.subscriptions[row["id"]]
        changed = {name: value for name, value in fields.items() if current.get(name) != value}
        return self.fake._update(self.fake.subscriptions, current, changed) if changed else current

    @contextmanager
    def _announcing(self, row: Row, *, is_new: bool = False) -> Iterator[None]:
        """Send one event for all that happens to a subscription in this context."""
        if self._unannounced == row["id"]:
            yield
            return
        self._unannounced = row["id"]
        try:
            yield
        finally:
            self._unannounced = None
        after = self._subscription_view(self.fake.subscriptions[row["id"]])
        if is_new:
            self.publish(after, "customer.subscription.created")
        elif after["status"] == "canceled" and row["status"] != "canceled":
            self.publish(after, "customer.subscription.deleted")
        else:
            self._publish_change(self._subscription_view(row), after, "customer.subscription.updated")

    # Invoices

    def _recurrence(self, items: Sequence[Row]) -> Row:
        recurring: Row = self.fake.prices[items[0]["price"]]["recurring"]
        return {name: recurring[name] for name in ("interval", "interval_count")}

    def _cost(self, item: Row) -> int:
        return times(self.fake.prices[item["price"]]["unit_amount_decimal"], item["quantity"])

    def _rate(self, row: Row, item: Row) -> int:
        """Return what an item costs for a whole period, after the discount."""
        return self._cost(item) - self._amount_off(row.get("discount"), self._cost(item))

    def _line_for(self, row: Row, item: Row, amount: int) -> dict[str, Any]:
        price = self.fake.prices[item["price"]]
        return {
            "amount": amount,
            "quantity": item["quantity"],
            "description": self.fake.products[price["product"]]["name"],
            "metadata": row.get("metadata"),
            "period": {"start": self._now(), "end": row["period_end"]},
            "plan": PLAN.view(price),
            "price": PRICE.view(price),
            "subscription": row["id"],
            "subscription_item": item["id"],
        }

    def _add_item(self, owner: Row, line: Row, invoice: str | None) -> None:
        item = {
            **line,
            "id": self.fake._new_id(self.fake.items, "ii", None),
            "status": "billed" if invoice else "pending",
            "customer": owner["customer"],
            "currency": owner["currency"],
            "invoice": invoice,
            "is_binding": False,
        }
        self.fake._insert(self.fake.items, item)

    def _prorate(self, row: Row, items: Sequence[Row], sign: int) -> None:
        """Charge items for the rest of the period on the next invoice, or with the sign -1 credit them."""
        if row["status"] == "trialing":
            return
        used = max(0, self._now() - row["period_start"])
        used -= used % _PRORATION_STEP_S
        share = 1 - used / (row["period_end"] - row["period_start"])
        billed = dict(self.fake.subscriptions[row["id"]]["billed_rates"])
        for item in items:
            rate = self._rate(row, item)
            if sign > 0:
                billed[item["id"]] = rate
            elif row["billing_mode"] == "flexible":
                # It credits what was charged, which a change without proration has left as it was.
                rate = billed.pop(item["id"], 0)
            line = self._line_for(row, item, sign * times(rate, share))
            self._add_item(row, {**line, "proration": True, "rate": sign * rate}, None)
        self._set(row, billed_rates=billed)

    def _draft(self, owner: Row, lines: Sequence[Row], pending: Sequence[Row], fields: Row) -> Row:
        """Create an invoice that Stripe issues by itself, for a subscription or a Checkout session."""
        fake = self.fake
        name = fake._new_id(fake.invoices, "in", None)
        discountable = sum(one["amount"] for one in (*lines, *pending) if not one.get("proration"))
        discount = self._amount_off(owner.get("discount"), discountable)
        total = sum(one["amount"] for one in (*lines, *pending)) - discount
        for item in pending:
            fake._update(fake.items, item, {"status": "billed", "invoice": name})
        for line in lines:
            self._add_item(owner, {**line, "is_line_only": True}, name)
        invoice = {
            **dict.fromkeys(("description", "number", "reference")),
            "id": name,
            "status": "draft",
            "customer": owner["customer"],
            "currency": owner["currency"],
            "total": max(0, total),
            "from_balance": max(0, -total),
            "discount": discount,
            "amount_paid": 0,
            **fields,
        }
        fake._insert(fake.invoices, invoice)
        self._published(name, "invoice.created")
        return fake.invoices[name]

    def _bill(self, row: Row, reason: str, lines: Sequence[Row] = (), **fields: Any) -> Row:
        """Create a draft for a subscription, with these lines and the customer's pending items."""
        pending = self.fake.items.where(customer=row["customer"], currency=row["currency"], status="pending")
        fields |= {
            "billing_reason": reason,
            "collection_method": row["collection_method"],
            "cycle": len(self.fake.invoices.where(subscription=row["id"])) + 1,
            "days_until_due": row.get("days_until_due"),
            "subscription": row["id"],
            "subscription_metadata": row.get("metadata"),
            # The invoice of an incomplete subscription is voided with it.
            "is_binding": row["status"] != "incomplete",
        }
        own = [one for one in pending if one.get("subscription") in {None, row["id"]}]
        invoice = self._draft(row, lines, own, fields)
        self._set(row, latest_invoice=invoice["id"])
        if (
            invoice["discount"]
            and (self.fake.coupons[row["discount"]["coupon"]].get("duration") or "once") == "once"
        ):
            self._set(row, discount=None)
        return invoice

    def _begin_period(self, row: Row, reason: str, extras: Sequence[Row] = ()) -> Row:
        """Start a trial or a paid period now, and return its draft."""
        now, is_trial = self._now(), row["status"] == "trialing"
        since = row["period_start"]
        end = row["trial_end"] if is_trial else period_end(row["anchor"], self._recurrence(row["items"]), now)
        row = self._set(row, period_start=now, period_end=end)
        if discount := row.get("discount"):
            months = self.fake.coupons[discount["coupon"]].get("duration_in_months")
            if months and now >= later(discount["start"], "month", months):
                row = self._set(row, discount=None)
        rates = {item["id"]: 0 if is_trial else self._rate(row, item) for item in row["items"]}
        row = self._set(row, billed_rates=rates)
        lines = [self._line_for(row, item, 0 if is_trial else self._cost(item)) for item in row["items"]]
        if reason == "subscription_update":  # the new period is part of what the change costs
            lines = [{**line, "rate": rates[line["subscription_item"]]} for line in lines]
        return self._bill(row, reason, [*lines, *extras], since=since)

    def _schedule(self, draft: Row, pause: Mapping[str, str] | None = None) -> None:
        """Have a draft collected in an hour, unless collection is paused."""
        if not pause:
            self.fake._update(self.fake.invoices, draft, self._advancing(enabled=True))
        elif pause["behavior"] != "keep_as_draft" and self._finalize(draft)["status"] == "open":
            if pause["behavior"] == "void":
                self._void(self.fake.invoices[draft["id"]])
            else:
                self.fake.mark_uncollectible(invoice_id=draft["id"])

    def _on_invoice(self, invoice: Row, outcome: str, card: str | None = None) -> None:
        row = self.fake.subscriptions.get(invoice.get("subscription") or "")
        if row is None or row["status"] in ENDED or row["latest_invoice"] != invoice["id"]:
            return
        with self._announcing(row):
            if outcome == "unpaid":
                if row["status"] == "active":
                    self._set(row, status="past_due")
            elif outcome == "void" and row["status"] == "incomplete":
                self._mark_ended(row, "incomplete_expired")
            elif row["status"] != "trialing":
                self._set(row, status="active")
            saving = (row.get("payment_settings") or {}).get("save_default_payment_method")
            if card and saving == "on_subscription":
                self._attach(card, row["customer"])
                self._set(row, default_payment_method=card)

    # The end

    def _end(self, row: Row) -> None:
        """Cancel a subscription now."""
        with self._announcing(row):
            self._mark_ended(row, "incomplete_expired" if row["status"] == "incomplete" else "canceled")
            invoice = self.fake.invoices[row["latest_invoice"]]
            if (
                row["status"] == "incomplete"
                and invoice["status"] == "open"
                and not self.fake._credited(invoice["id"])
            ):
                self._void(invoice)

    def _mark_ended(self, row: Row, status: str) -> None:
        invoices = self.fake.invoices.where(subscription=row["id"])
        canceled_at = row.get("canceled_at") or self._now()
        self._set(row, status=status, canceled_at=canceled_at, ended_at=self._now(), last_cycle=len(invoices))
        for invoice in invoices:
            if invoice.get("due_at") is not None:
                stopped = {**self._advancing(enabled=False), "is_binding": invoice["status"] != "draft"}
                self.fake._update(self.fake.invoices, invoice, stopped)

    def _bill_the_rest(self, row: Row) -> None:
        """Collect the pending items of a subscription that is about to end."""
        if self.fake.items.where(subscription=row["id"], status="pending"):
            self._advance_invoice(self._bill(row, "subscription_update"))

    def _before_deleting(self, customer: Row) -> None:
        for row in self.fake._billed_subscriptions():
            if row["customer"] == customer["id"] and row["status"] not in ENDED:
                self._end(row)

    # The schedule

    @staticmethod
    def _next_step_at(row: Row) -> int | None:
        if row["status"] in ENDED:
            return None
        if row["status"] == "incomplete":
            return int(row["period_start"] + _INCOMPLETE_S)
        step_at = row["period_end"]
        if row["status"] == "trialing" and row.get("announced_trial_end") != row["trial_end"]:
            step_at = max(row["period_start"], row["trial_end"] - _TRIAL_NOTICE_S)
        return int(min(step_at, ends_at(row) or step_at))

    def _advance_subscription(self, row: Row) -> None:
        """Take the step that `_next_step_at` has scheduled."""
        is_trial = row["status"] == "trialing"
        end = ends_at(row)
        is_over = end is not None and end <= self._now()
        if is_trial and not is_over and row.get("announced_trial_end") != row["trial_end"]:
            row = self._set(row, announced_trial_end=row["trial_end"])
            self.publish(self._subscription_view(row), "customer.subscription.trial_will_end")
            return
        without_card = (row.get("trial_settings") or {}).get("end_behavior", {}).get("missing_payment_method")
        lacks_card = is_trial and without_card == "cancel" and self._card_of(row) is None
        with self._announcing(row):
            if row["status"] == "incomplete" or is_over or lacks_card:
                self._bill_the_rest(row)
                self._end(row)
            else:
                renewed = self._set(row, status="active") if is_trial else row
                self._schedule(self._begin_period(renewed, "subscription_cycle"), row.get("pause_collection"))


def _current_period(row: Row) -> Object:
    return {"current_period_start": row["period_start"], "current_period_end": row["period_end"]}
