"""An event as Stripe posts it to a webhook endpoint."""

import hashlib
import hmac
import json
import time
from collections.abc import Mapping
from typing import Any, Final

_ACTIONS: Final = {
    "account": "updated",
    "billing_portal.session": "created",
    "charge": "succeeded failed captured refunded expired",
    "checkout.session": "completed expired",
    "coupon": "created updated deleted",
    "credit_note": "created voided",
    "customer": "created updated deleted",
    "customer.subscription": "created updated deleted trial_will_end",
    "invoice": "created finalized sent voided deleted paid payment_succeeded payment_failed",
    "payment_intent": "created succeeded payment_failed amount_capturable_updated canceled",
    "payment_link": "created updated",
    "payment_method": "attached detached",
    "plan": "created updated deleted",
    "price": "created updated",
    "product": "created updated deleted",
    "promotion_code": "created updated",
    "refund": "created",
    "setup_intent": "created succeeded setup_failed",
    "transfer": "created reversed",
}
EVENT_TYPES: Final = tuple(f"{kind}.{one}" for kind, actions in _ACTIONS.items() for one in actions.split())


def previous_attributes(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, Any]:
    """Return the old values of the fields that differ. A list appears whole, and a dict only in part."""
    previous = {}
    for name in {**before, **after}:
        old, new = before.get(name), after.get(name)
        if old != new:
            are_dicts = isinstance(old, Mapping) and isinstance(new, Mapping)
            previous[name] = previous_attributes(before[name], after[name]) if are_dicts else old
    return previous


class Webhook(dict[str, Any]):
    """The event as a dict, with the `body` and the `headers` of the request that delivers it."""

    def __init__(self, event: Mapping[str, Any]) -> None:
        super().__init__(event)
        self.body = json.dumps(event, indent=2).encode()

    def headers(self, secret: str) -> dict[str, str]:
        """Return the headers of the request, signed now with the secret of the endpoint."""
        now = int(time.time())  # the clock that the endpoint compares it with, also outside a run
        signed = f"{now}.".encode() + self.body
        signature = hmac.new(secret.encode(), signed, hashlib.sha256).hexdigest()
        return {
            "Content-Type": "application/json; charset=utf-8",
            "Stripe-Signature": f"t={now},v1={signature}",
        }
