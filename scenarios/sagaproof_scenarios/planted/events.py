"""An event-driven saga, which books a receipt when billing reports that the payment was captured."""

import time
from collections.abc import Sequence
from typing import Any

from sagaproof import World
from sagaproof_scenarios.planted.reference import Journal, Reference, Step
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER

type Event = dict[str, Any]

PAYMENT = Step(
    "payment",
    "billing",
    "charge",
    lambda responses: {"customer": responses["customer"]["id"], "amount": 250000, "reference": "4921"},
    ("refund_payment", "payment_id"),
)
RECEIPT = Step(
    "receipt",
    "ledger",
    "post_transfer",
    lambda _: {"debit": "receivables", "credit": "sales", "amount": 250000, "reference": "4921-receipt"},
    ("reverse_transfer", "transfer_id"),
)

PAID = (CUSTOMER, PAYMENT, BOOKING)
PAID_BOOKED = (CUSTOMER, PAYMENT, RECEIPT)

_WAIT_S = 1.0
"""How long to wait for the event after a payment."""


class EventDriven(Reference):
    """Correct: books the receipt when the event arrives, or without it after a short wait.

    It ignores an event that arrives before the payment is recorded, or after the saga has stopped running.
    """

    def __init__(self, world: World, steps: Sequence[Step], journal: Journal) -> None:
        super().__init__(world, steps, journal)
        self.received = False
        world.on_event(self.on_event, "payment.captured")

    def on_event(self, _event: Event) -> str | None:
        """Book the receipt if the state of the saga allows it."""
        payment = self.entries.get(PAYMENT.name)
        if self.status == "running" and payment is not None and payment.state == "done":
            self.do(RECEIPT)
        return None

    def do(self, step: Step) -> bool:
        """Run a step, and wait for the event after a payment. The receipt step runs only once."""
        if step is RECEIPT:
            if self.received and RECEIPT.name in self.entries:  # its first journal write may have failed
                return self.entries[RECEIPT.name].state == "done"
            self.received = True
        done = super().do(step)
        if done and step is PAYMENT:
            time.sleep(_WAIT_S)
        return done
