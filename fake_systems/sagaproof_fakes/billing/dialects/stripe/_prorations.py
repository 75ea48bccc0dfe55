"""The net cost to the customer of a run's changes to a subscription.

Each line that a change causes has a `rate`: its amount for a whole period. Rates are added up instead of
amounts, so that the customer may pay for the time between an upgrade and its compensation. A row in
`prorations` counts as a change until the sum is zero. At zero, the invoices, payments and credits of those
lines offset each other, and so no longer count either.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final

from sagaproof import Table
from sagaproof.effects import Change
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._api import StripeApi

_MONEY_TABLES: Final = frozenset({"credits", "invoices", "items", "payments"})


class Prorations(StripeApi):
    """Keeps the sums up to date after each request, since a refund or a deleted item also changes them."""

    def call(self, method: Callable[..., Any], args: dict[str, Any]) -> Any:
        """Run an operation, and add up what the changes to subscriptions now cost."""
        result = super().call(method, args)
        writes = self.fake._writes or []
        if self.fake.subscriptions and any(change.table in _MONEY_TABLES for change in writes):
            earlier = [change for effect in self.effects_of_run() for change in effect.changes]
            self._add_up_prorations([*earlier, *writes])
            writes[:] = _with_new_rows_once(writes)
        return result

    def _add_up_prorations(self, changes: Iterable[Change]) -> None:
        fake = self.fake
        created = {change.key: change for change in changes if change.before is None}
        lines: dict[str, list[Row]] = defaultdict(list)
        sums: dict[str, Row] = {}
        for name, change in created.items():
            row = change.after or {}
            if change.table == "items" and "rate" in row and row["subscription"]:
                lines[row["subscription"]].append(fake.items[name])
            elif change.table == "prorations":
                sums[row["subscription"]] = fake.prorations[name]
        for subscription, own in lines.items():
            total = round(sum(line["rate"] * self._share_owed(line) for line in own))
            # The sum itself is not stored. A partial refund would then be the last to write the row, and so
            # take the blame from the change that it compensates too little.
            state = {"is_offset": True if total == 0 else None}
            if subscription in sums:
                self.update(fake.prorations, sums[subscription], state)
            elif total:
                name = fake._new_id(fake.prorations, "pror", None)
                fake._insert(fake.prorations, {"id": name, "subscription": subscription})
            for table, row in self._documents_of(own):
                if row["id"] in created:  # a renewal is Stripe's own doing
                    self.update(table, row, state)

    def _share_owed(self, line: Row) -> float:
        """Return the share of a line that has not been deleted, voided, credited or refunded."""
        invoice = self.fake.invoices.get(line["invoice"] or "")
        if line["status"] == "deleted" or (invoice and invoice["status"] in {"deleted", "void"}):
            return 0
        if invoice is None:
            return 1
        refunded = sum(one["refunded"] for one in self.fake.payments.where(invoice=invoice["id"]))
        _, credited_while_open, _ = self.objects.amounts(invoice)
        billed = invoice["total"] - invoice.get("from_balance", 0)
        return float(1 - (refunded + credited_while_open) / billed) if billed > 0 else 1

    def _documents_of(self, lines: Sequence[Row]) -> Iterator[tuple[Table, Row]]:
        """Yield the invoices that have only these lines, with their payments and credits."""
        fake, names = self.fake, {line["id"] for line in lines}
        for invoice in dict.fromkeys(line["invoice"] for line in lines if line["invoice"]):
            if any(item["id"] not in names for item in fake.items.where(invoice=invoice)):
                continue
            yield fake.invoices, fake.invoices[invoice]
            for payment in fake.payments.where(for_invoice=invoice):
                yield fake.payments, payment
            entries = fake.credits.where(for_invoice=invoice)
            for note in fake._credit_lines(invoice=invoice):
                entries += [note, *fake.credits.where(credit_note=note["id"])]
            for entry in entries:
                yield fake.credits, entry


def _with_new_rows_once(writes: Iterable[Change]) -> list[Change]:
    """Return one change for each row that a request has created, with its last state.

    An invoice that is drafted and closed by one request never existed as a draft. Listed separately, the
    closing would look like the removal of someone else's invoice.
    """
    changes: list[Change] = []
    positions: dict[tuple[str, str], int] = {}
    for change in writes:
        row = (change.table, change.key)
        if row in positions:
            changes[positions[row]] = change._replace(before=None)
            continue
        if change.before is None:
            positions[row] = len(changes)
        changes.append(change)
    return changes
