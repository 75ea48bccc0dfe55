"""The calls to Stripe that both shops make, with the unmodified SDK."""

from functools import cache
from typing import Final

import stripe

__all__ = ["CREDITS", "PRICE", "WEBHOOK_SECRET", "client", "create_session", "verify"]

PRICE: Final = "price_pro"
CREDITS: Final = 100
"""The credits that a new member receives once, and keeps after cancelling."""
WEBHOOK_SECRET: Final = "whsec_made_up"  # noqa: S105


@cache
def client() -> stripe.StripeClient:
    """Return a client that leaves retries to its caller."""
    stripe.enable_telemetry = False
    return stripe.StripeClient("sk_test_example", max_network_retries=0)


def create_session(membership: str) -> stripe.checkout.Session:
    """Create a Checkout session. Its events, and those of its subscription, name the membership."""
    metadata = {"membership": membership}
    return client().v1.checkout.sessions.create(
        {
            "mode": "subscription",
            "line_items": [{"price": PRICE, "quantity": 1}],
            "success_url": f"https://shop.example.com/welcome/{membership}",
            "metadata": metadata,
            "subscription_data": {"metadata": metadata},
        },
        {"idempotency_key": f"{membership}-checkout"},
    )


def verify(body: bytes, signature: str) -> stripe.Event:
    """Parse the request of a webhook, or raise if Stripe did not sign it."""
    return client().construct_event(body, signature, WEBHOOK_SECRET)
