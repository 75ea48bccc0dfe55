"""Billing as Stripe's v1 API."""

from collections.abc import Collection, Mapping
from typing import ClassVar

from sagaproof_fakes.billing.dialects.stripe._browser import Browser
from sagaproof_fakes.billing.dialects.stripe._expansion import Expansion
from sagaproof_fakes.billing.dialects.stripe._parameters import WIRE_NAMES
from sagaproof_fakes.billing.dialects.stripe._prorations import Prorations
from sagaproof_fakes.billing.dialects.stripe._search import Search

__all__ = ["Stripe"]


class Stripe(Browser, Expansion, Prorations, Search):
    """Customers, payments, invoices, subscriptions, Checkout, the catalogue, Connect and signed webhooks."""

    wire_names: ClassVar[Mapping[str, Collection[str]] | None] = WIRE_NAMES
