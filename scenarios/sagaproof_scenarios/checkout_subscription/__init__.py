"""A subscription that is bought through Stripe Checkout and fulfilled by a webhook.

A customer pays on Stripe's page and returns to the shop. The signed event `checkout.session.completed`
activates the membership and grants its credits. Then the customer cancels in the billing portal, and
`customer.subscription.deleted` ends the membership.

- `checkout-naive` applies each event as it arrives. An early one finds no membership and is dropped, a
  duplicate grants the credits again, and a late one activates a membership that was cancelled.
- `checkout-synced` stores the membership before the customer can pay, and reads the current state from Stripe
  at each event. A periodic job does the same, for events that never arrive.
"""

from sagaproof_scenarios.checkout_subscription.scenarios import SCENARIOS

__all__ = ["SCENARIOS"]
