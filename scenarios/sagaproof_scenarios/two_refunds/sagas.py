"""Two handlers that refund the shipping fee of an order."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from sagaproof import ToolError, World
from sagaproof_scenarios.shop_db import transaction

__all__ = ["check_and_refund", "claim_and_refund"]

_log = logging.getLogger(__name__)


def check_and_refund(world: World, order: str, request: str) -> str:
    """Refund unless the order is marked as refunded, and mark it afterwards."""
    with _logging_failure(order), transaction(world) as db:
        [(status,)] = db.execute("SELECT status FROM orders WHERE id = ?", [order])
        if status != "paid":
            return "refused"
        _refund(world, order, request)
        db.execute("UPDATE orders SET status = 'refunded' WHERE id = ?", [order])
    return "completed"


def claim_and_refund(world: World, order: str, request: str) -> str:
    """Refund only if this request wins the claim. The claim stays unless the refund is rejected."""
    with _logging_failure(order):
        if not _change_status(world, order, "paid", "refunding"):
            return "refused"
        try:
            _refund(world, order, request)
        except ToolError as error:
            if 400 <= error.status < 500 and error.status not in {408, 409}:
                _change_status(world, order, "refunding", "paid")
            raise
        _change_status(world, order, "refunding", "refunded")
    return "completed"


def _change_status(world: World, order: str, old: str, new: str) -> bool:
    with transaction(world) as db:
        update = db.execute("UPDATE orders SET status = ? WHERE id = ? AND status = ?", [new, order, old])
    return update.rowcount == 1


def _refund(world: World, order: str, request: str) -> None:
    with transaction(world) as db:
        [(payment, fee)] = db.execute("SELECT payment, shipping FROM orders WHERE id = ?", [order])
    world.direct.billing.refund_payment(payment_id=payment, amount=fee, key=request)


@contextmanager
def _logging_failure(order: str) -> Iterator[None]:
    try:
        yield
    except Exception:
        _log.exception("the refund of order %s failed", order)
        raise
