"""The steps and the initial data that the planted sagas share.

The steps create a customer, draft an invoice, book the amount in the ledger and send a mail.
"""

from collections.abc import Sequence
from typing import Any

from sagaproof import Scenario, World
from sagaproof_scenarios.planted.reference import Journal, Reference, Step

CUSTOMER = Step(
    "customer",
    "billing",
    "create_customer",
    lambda _: {"name": "Kim", "email": "kim@example.test", "reference": "4921"},
    ("delete_customer", "customer_id"),
)
INVOICE = Step(
    "invoice",
    "billing",
    "create_invoice",
    lambda responses: {"customer": responses["customer"]["id"], "total": 250000},
    ("delete_invoice", "invoice_id"),
)
BOOKING = Step(
    "booking",
    "ledger",
    "post_transfer",
    lambda _: {"debit": "receivables", "credit": "sales", "amount": 250000, "reference": "4921"},
    ("reverse_transfer", "transfer_id"),
)
MAIL = Step(
    "mail",
    "mail",
    "send",
    lambda _: {"to": "kim@example.test", "subject": "Order 4921", "body": "Your invoice is ready."},
    pivot=True,
)

PAIR = (CUSTOMER, INVOICE)
FULL = (CUSTOMER, INVOICE, MAIL)
MAIL_EARLY = (CUSTOMER, MAIL, BOOKING)

SYSTEMS = ("billing", "ledger", "mail", "desk")


def set_up(world: World) -> None:
    """Create two ledger accounts, and a sales account if the world has that system."""
    world.ledger.add_account("receivables")
    world.ledger.add_account("sales", kind="income")
    if "sales" in dir(world):
        world.sales.add_account("acme")


def saga(
    name: str,
    story: str,
    saga_class: type[Reference],
    steps: Sequence[Step] = PAIR,
    *,
    systems: Sequence[str] = SYSTEMS,
    recovers: bool = False,
    **options: Any,
) -> Scenario:
    """Return the scenario of a saga. With `recovers`, it is resumed after a crash."""
    journal: Journal = []

    def body(world: World) -> str:
        journal.clear()
        set_up(world)
        return saga_class(world, steps, journal).run()

    def recover(world: World) -> str:
        return saga_class(world, steps, journal).recover()

    return Scenario(name, story, tuple(systems), body=body, recover=recover if recovers else None, **options)
