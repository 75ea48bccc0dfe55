"""The saga as it is often written: retry the charge, and undo what is known to have succeeded."""

import stripe

from sagaproof_scenarios.order_on_vendors import vendors

__all__ = ["confirm"]


def confirm(order: str) -> None:
    """Confirm an order, or compensate and raise."""
    read, previous = vendors.read_order(order), vendors.stage_of(order)
    vendors.set_stage(order, "closedwon")
    payment = None
    try:
        try:
            payment = vendors.charge(order, read["amount"])
        except stripe.APIConnectionError:
            payment = vendors.charge(order, read["amount"])
        vendors.send_receipt(read["email"], order)
    except Exception:
        if payment is not None:
            vendors.refund(payment["id"])
        vendors.set_stage(order, previous)
        raise
