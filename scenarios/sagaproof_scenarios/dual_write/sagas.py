"""Two handlers that store an order and confirm it by mail."""

import logging
import sqlite3

from sagaproof import ToolError, World
from sagaproof_scenarios.shop_db import transaction

__all__ = ["place_and_send", "place_with_outbox"]

_log = logging.getLogger(__name__)


def place_and_send(world: World, order: str, email: str) -> None:
    """Commit the order, and then send the mail unless the order was there already."""
    try:
        with transaction(world) as db:
            is_new = _insert(db, order, email)
        if is_new:
            _send(world, order, email)
    except Exception:
        _log.exception("could not place order %s", order)
        raise


def place_with_outbox(world: World, order: str, email: str) -> None:
    """Commit the order and its mail in one transaction, and then run the relay."""
    try:
        with transaction(world) as db:
            if _insert(db, order, email):
                db.execute("INSERT INTO outbox (order_id, email) VALUES (?, ?)", [order, email])
    except Exception:
        _log.exception("could not place order %s", order)
        raise
    _relay(world)


def _relay(world: World) -> None:
    """Send the pending mails. One that fails stays pending, and its key makes the next attempt safe."""
    with transaction(world) as db:
        pending = db.execute("SELECT order_id, email FROM outbox WHERE NOT sent").fetchall()
    for order, email in pending:
        try:
            _send(world, order, email)
            with transaction(world) as db:
                db.execute("UPDATE outbox SET sent = 1 WHERE order_id = ?", [order])
        except ToolError, OSError, sqlite3.OperationalError:
            _log.exception("the confirmation of order %s is still pending", order)


def _insert(db: sqlite3.Connection, order: str, email: str) -> bool:
    """Insert the order, and return whether it is new."""
    return db.execute("INSERT OR IGNORE INTO orders VALUES (?, ?)", [order, email]).rowcount == 1


def _send(world: World, order: str, email: str) -> None:
    world.direct.mail.send(to=email, subject=f"Order {order}", body="Thank you.", key=f"{order}-confirmation")
