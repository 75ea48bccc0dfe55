"""The order story on HubSpot, Stripe and SMTP.

A deal is marked as won, the customer's card is charged with Stripe's SDK, and a receipt is mailed. Nothing is
declared: the dialects know that a refund compensates a charge, and that a mail is irreversible.

- `order-vendors-naive` retries the charge with a new key, and compensates only what it saw succeed.
- `order-vendors-runtime` is the same saga on `sagaproof.saga`.
"""

from sagaproof_scenarios.order_on_vendors.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
