"""The versions of Stripe's API that the dialect tells apart. Versions begin with a date, and sort by it."""

import sys
from typing import Final

NO_CUSTOMER_LISTS: Final = "2020-08-27"
"""A customer includes its sources and subscriptions only on request."""
LATE_INTENTS: Final = "2022-08-01"
"""Checkout needs prices, and creates its payment intent only when the customer pays."""
NO_CHARGES: Final = "2022-11-15"
"""A payment intent has no `charges`, and a charge includes its refunds only on request."""
BASIL: Final = "2025-03-31"
"""Periods move from a subscription to its items, and an invoice no longer names its payment."""
CLOVER: Final = "2025-09-30"
"""Discounts and promotion codes no longer contain their coupon, and new subscriptions are `flexible`."""
DAHLIA: Final = "2026-03-25"
"""The values of Checkout's `ui_mode` have new names."""
ENDIVE: Final = "2026-09-30"
"""`allowed_payment_method_types` replaces the parameter `payment_method_types`."""

_OF_OLD_ACCOUNTS: Final = "2020-03-02"


def default_version() -> str:
    """Return the version of the SDK that is in use. Old SDKs name none, and get that of the account."""
    sdk = sys.modules.get("stripe")
    if sdk is None:
        return f"{CLOVER}.clover"
    version = getattr(sdk, "api_version", None)
    return version if isinstance(version, str) else _OF_OLD_ACCOUNTS
