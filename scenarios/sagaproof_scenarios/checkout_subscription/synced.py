"""A shop that takes an event only as a reason to read the current state from Stripe."""

import sqlite3
import time
from collections.abc import Callable
from functools import partial

import stripe

from sagaproof import ToolError, World
from sagaproof_scenarios.checkout_subscription import payments
from sagaproof_scenarios.shop_db import transaction

__all__ = ["on_webhook", "reconcile", "start_checkout"]


def start_checkout(world: World, membership: str) -> str:
    """Store a pending membership, and return the URL at which the customer pays."""
    session = _retry(partial(payments.create_session, membership))
    # Early: the row is committed before the customer gets the URL, so every event finds it.
    # If the commit fails, nobody can pay, and the session expires by itself.
    _commit(world, "INSERT OR IGNORE INTO memberships (id, session) VALUES (?, ?)", membership, session.id)
    return str(session.url)


def on_webhook(world: World, body: bytes, signature: str) -> None:
    """Update the membership that an event names. If this raises, Stripe sends the event again."""
    event = payments.verify(body, signature)
    subject = event.data.object
    if "membership" not in subject["metadata"]:
        return  # the endpoint also gets the events of other sales on this account
    subscription = subject["subscription"] if event.type == "checkout.session.completed" else subject["id"]
    # Late: an event describes the past, so ask Stripe for the present.
    _store(world, _retry(partial(payments.client().v1.subscriptions.retrieve, subscription)))


def reconcile(world: World) -> str:
    """Update all memberships that have not ended. Run this periodically, since an event can be lost."""
    with transaction(world) as db:
        memberships = db.execute("SELECT id, session FROM memberships WHERE status != 'ended'").fetchall()
    outcome = "completed"
    for membership, session in memberships:
        try:
            if subscription := _retry(partial(_subscription_of, session)):
                _store(world, subscription)
        except Exception as error:  # noqa: BLE001  # one membership must not stop the others
            _retry(partial(_escalate, world, membership, error), attempts=8)
            outcome = "escalated"
    return outcome


def _subscription_of(session: str) -> stripe.Subscription | None:
    """Return the subscription of a Checkout session, or None if the customer has not paid."""
    found = payments.client().v1.checkout.sessions.retrieve(session, {"expand": ["subscription"]})
    return found.subscription if isinstance(found.subscription, stripe.Subscription) else None


def _store(world: World, subscription: stripe.Subscription) -> None:
    """Copy the state of a subscription to its membership. It is safe to do this at any time, and again."""
    status = {"active": "active", "canceled": "ended"}.get(subscription.status)
    if status is None:
        return  # a payment is outstanding: change nothing until it is made or Stripe cancels
    # Twice: only the update that leaves 'pending' grants the credits.
    # 'ended' is final, so a concurrent handler with an older response cannot activate the membership again.
    update = """
        UPDATE memberships
        SET status = ?, credits = credits + CASE status WHEN 'pending' THEN ? ELSE 0 END
        WHERE id = ? AND status != 'ended'
    """
    _commit(world, update, status, payments.CREDITS, subscription.metadata["membership"])


def _escalate(world: World, membership: str, error: Exception) -> None:
    """Ask a person to settle a membership."""
    case = world.direct.desk.open_case(
        title=f"Compare membership {membership} with Stripe",
        package={"membership": membership, "error": str(error)},
        key=f"{membership}-case",
    )
    if "id" not in case:  # a 200 can have an error in its body
        raise ConnectionError(f"the desk did not confirm the case of {membership}")


def _commit(world: World, statement: str, *values: object) -> None:
    """Commit an idempotent statement. A commit that raises may have been applied."""

    def attempt() -> None:
        with transaction(world) as db:
            db.execute(statement, values)

    _retry(attempt)


def _retry[T](action: Callable[[], T], attempts: int = 3) -> T:
    """Repeat an idempotent action after a transient error, with backoff."""
    retry_after: str | float | None
    for attempt in range(attempts - 1):
        try:
            return action()
        except (stripe.APIConnectionError, stripe.APIError, stripe.RateLimitError) as error:
            retry_after = (error.headers or {}).get("Retry-After")
        except ToolError as error:  # from the desk
            if error.status in {400, 401, 403, 404, 422}:
                raise
            retry_after = error.retry_after
        except sqlite3.OperationalError, OSError:
            retry_after = None
        time.sleep(float(retry_after or 2**attempt))
    return action()
