"""A shop that expects each event once, in order, and after the customer has returned."""

from sagaproof import World
from sagaproof_scenarios.checkout_subscription import payments
from sagaproof_scenarios.shop_db import transaction

__all__ = ["on_return", "on_webhook", "start_checkout"]


def start_checkout(membership: str) -> str:
    """Return the URL at which the customer pays."""
    return str(payments.create_session(membership).url)


def on_return(world: World, membership: str) -> None:
    """Handle the success page: store the membership, which is pending until Stripe confirms the payment."""
    with transaction(world) as db:
        db.execute("INSERT OR IGNORE INTO memberships (id) VALUES (?)", [membership])


def on_webhook(world: World, body: bytes, signature: str) -> None:
    """Apply an event to its membership."""
    event = payments.verify(body, signature)
    membership = event.data.object["metadata"]["membership"]
    with transaction(world) as db:
        if not db.execute("SELECT 1 FROM memberships WHERE id = ?", [membership]).fetchall():
            # Early: there is no row yet. The endpoint reports success, so Stripe does not try again.
            return
        if event.type == "checkout.session.completed":
            # Twice: the credits are added twice.
            # Late: a membership that has ended becomes active.
            db.execute(
                "UPDATE memberships SET status = 'active', credits = credits + ? WHERE id = ?",
                [payments.CREDITS, membership],
            )
        elif event.type == "customer.subscription.deleted":
            db.execute("UPDATE memberships SET status = 'ended' WHERE id = ?", [membership])
