"""Stripe's search routes, for queries that compare fields with exact values."""

import re
from collections.abc import Callable
from typing import Any, Final

from sagaproof import Table
from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._api import endpoint
from sagaproof_fakes.billing.dialects.stripe._catalogue import PRICE, PRODUCT
from sagaproof_fakes.billing.dialects.stripe._checkout import Checkout
from sagaproof_fakes.billing.dialects.stripe._objects import Object, is_intent, seconds

_CLAUSE: Final = re.compile(
    r"""\s*(?:metadata\[['"](?P<key>[^'"]+)['"]\]|(?P<field>\w+)):\s*(?P<quote>['"])(?P<value>[^\\]*?)(?P=quote)"""
    r"""(?:\s+AND\s|\s+|$)"""
)
_FIELDS: Final = {
    "customers": ("email", "name", "phone"),
    "payment_intents": ("currency", "customer", "status"),
    "prices": ("active", "currency", "lookup_key", "product", "type"),
    "products": ("active", "description", "name", "url"),
    "subscriptions": ("status",),
}
_LAG_S: Final = 60
"""Stripe documents that a write is normally searchable in less than a minute."""


class Search(Checkout):
    """A search does not find what the run has just created."""

    @endpoint(effect="read", route="GET /v1/customers/search")
    def search_customers(self, **options: Any) -> Object:
        """Search the customers."""
        return self._search("customers", self.fake.customers, self._customer_view, options)

    @endpoint(effect="read", route="GET /v1/payment_intents/search")
    def search_payment_intents(self, **options: Any) -> Object:
        """Search the payment intents."""
        return self._search("payment_intents", self.fake.payments, self.objects.payment_intent, options)

    @endpoint(effect="read", route="GET /v1/prices/search")
    def search_prices(self, **options: Any) -> Object:
        """Search the prices."""
        return self._search("prices", self.fake.prices, PRICE.view, options)

    @endpoint(effect="read", route="GET /v1/products/search")
    def search_products(self, **options: Any) -> Object:
        """Search the products."""
        return self._search("products", self.fake.products, PRODUCT.view, options)

    @endpoint(effect="read", route="GET /v1/subscriptions/search")
    def search_subscriptions(self, **options: Any) -> Object:
        """Search the subscriptions."""
        return self._search("subscriptions", self.fake.subscriptions, self._subscription_view, options)

    def _search(self, kind: str, table: Table, view: Callable[[Row], Object], options: Row) -> Object:
        clauses = self._clauses(options["query"], _FIELDS[kind])
        created = {
            one.key for effect in self.effects_of_run() for one in effect.changes if one.before is None
        }
        found = []
        for row in reversed(table.rows.values()):
            is_too_new = row["id"] in created and self._now() < seconds(row["created_at"]) + _LAG_S
            is_hidden = row.get("status") == "deleted" or row.get("is_inline") or not is_intent(row["id"])
            if self.fake._is_visible(row) and not is_too_new and not is_hidden:
                shown = view(row)
                if all(_holds(clause, shown) for clause in clauses):
                    found.append(shown)
        start = options.get("page") or 0
        end = start + (options.get("limit") or 10)
        result = {"object": "search_result", "data": found[start:end], "url": f"/v1/{kind}/search"}
        return {**result, "has_more": end < len(found), "next_page": str(end) if end < len(found) else None}

    def _clauses(self, query: str, fields: tuple[str, ...]) -> list[re.Match[str]]:
        clauses, at = [], 0
        while at < len(query):
            clause = _CLAUSE.match(query, at)
            if clause is None or clause["field"] not in (None, *fields):
                known = (
                    f"Only field:'value' for metadata['key'], {', '.join(fields)}, joined by AND, is modelled"
                )
                raise self.not_modelled(f"the query {query!r}", known)
            clauses.append(clause)
            at = clause.end()
        return clauses


def _holds(clause: re.Match[str], shown: Object) -> bool:
    value = shown["metadata"].get(clause["key"]) if clause["key"] else shown[clause["field"]]
    return value is not None and str(value).lower() == clause["value"].lower()
