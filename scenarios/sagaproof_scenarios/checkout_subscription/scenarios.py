"""What the customer and Stripe do in each shop. Stripe's SDK is imported only when a scenario runs."""

# ruff: noqa: PLC0415

import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from sagaproof import Scenario, World, database
from sagaproof.settings import Settings
from sagaproof_scenarios import shop_db

__all__ = ["DATABASE", "SCENARIOS"]

DATABASE = database(shop_db.path)

_MEMBERSHIP: Final = "m-4921"
_SCHEMA: Final = """
    CREATE TABLE memberships (
        id TEXT PRIMARY KEY, session TEXT, status TEXT DEFAULT 'pending', credits INTEGER DEFAULT 0
    )
"""


def _set_up(world: World, endpoint: Callable[[World, bytes, str], None]) -> None:
    """Create the price and the table, and send Stripe's signed events to the shop's endpoint."""
    from sagaproof_scenarios.checkout_subscription.payments import PRICE, WEBHOOK_SECRET

    def deliver(event: Any) -> None:
        endpoint(world, event.body, event.headers(WEBHOOK_SECRET)["Stripe-Signature"])

    world.billing.add_price(PRICE, amount="20.00", interval="month")
    world.db.execute(_SCHEMA)
    world.on_event(deliver, "checkout.session.completed", "customer.subscription.deleted")


def _pay(world: World, url: str) -> str:
    """Pay on Stripe's page, and return the id of the new subscription."""
    event = world.billing.customer_pays(url, email="ada@example.com")
    return str(event["data"]["object"]["subscription"])


def _cancel_later(world: World, subscription: str) -> None:
    """Cancel in the billing portal. Events that are on time arrive during the sleeps, which are virtual."""
    time.sleep(60)
    world.billing.customer_cancels(subscription, at_period_end=False)
    time.sleep(60)


def _naive(world: World) -> None:
    from sagaproof_scenarios.checkout_subscription import naive

    _set_up(world, naive.on_webhook)
    subscription = _pay(world, naive.start_checkout(_MEMBERSHIP))
    naive.on_return(world, _MEMBERSHIP)
    _cancel_later(world, subscription)


def _synced(world: World) -> str:
    from sagaproof_scenarios.checkout_subscription import synced

    _set_up(world, synced.on_webhook)
    subscription = _pay(world, synced.start_checkout(world, _MEMBERSHIP))
    _cancel_later(world, subscription)
    return synced.reconcile(world)


def _scenario(name: str, story: str, body: Callable[[World], object]) -> Scenario:
    return Scenario(
        name,
        story,
        ("billing", "desk", f"{__name__}:DATABASE"),
        body=body,
        dialects={"billing": "stripe"},
        # The database adds early events. "+event" adds late, duplicate, lost and reordered ones.
        settings=Settings(level="standard", families=("+event",)),
        expected=Path(__file__).with_name(f"{name}.expected.json"),
        needs="stripe",
    )


SCENARIOS = (
    _scenario(
        "checkout-naive",
        "Stripe Checkout: a webhook that comes early, twice or late leaves the membership wrong.",
        _naive,
    ),
    _scenario(
        "checkout-synced",
        "Stripe Checkout: each webhook reads the current state, and a job covers lost ones.",
        _synced,
    ),
)
