"""The saga on `sagaproof.saga`. Only Stripe has idempotency keys, and none of the vendors has a fence."""

import logging
from typing import Any

from sagaproof import World
from sagaproof.saga import CallableDesk, Case, Ending, Runtime, Step, tool
from sagaproof_scenarios.order_on_vendors import vendors

__all__ = ["confirm"]

_log = logging.getLogger(__name__)


def confirm(world: World, order: str) -> Ending:
    """Confirm an order, or continue after a crash."""
    tools = [read_order, set_stage, charge, send_receipt]
    saga = Runtime(tools, journal=world.journal, desk=CallableDesk(_alert)).resume(f"order-{order}")
    read = saga.call("read_order", {"order": order}, "read")
    if not read.ok:
        return saga.give_up(read.error)
    steps: list[tuple[str, dict[str, Any]]] = [
        ("set_stage", {"order": order, "stage": "closedwon"}),
        ("charge", {"order": order, "amount": read.value["amount"]}),
        ("send_receipt", {"to": read.value["email"], "order": order}),
    ]
    for name, args in steps:
        result = saga.call(name, args, name)
        if not result.ok:
            return saga.give_up(f"{name}: {result.error}")
    return saga.finish()


def _alert(case: Case, _key: str) -> None:
    _log.error("a saga needs a person: %s", case)


def _restore_stage(step: Step) -> None:
    vendors.set_stage(step.args["order"], step.before)


def _refund(step: Step, *, key: str) -> None:
    vendors.refund(step.ref, key=key)


read_order = tool(effect="read")(vendors.read_order)
set_stage = tool(
    effect="reversible", before=lambda args: vendors.stage_of(args["order"]), undo=_restore_stage
)(vendors.set_stage)
charge = tool(effect="compensable", ref="id", undo=_refund)(vendors.charge)
send_receipt = tool(effect="irreversible")(vendors.send_receipt)
