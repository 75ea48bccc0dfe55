"""Sagas with a database of their own: rows, commits, redelivery, early events and races.

The controls are correct at level standard, and at strict for the families in `_FAMILIES`.
"""

import logging
import sqlite3
import time
import uuid
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from sagaproof import Scenario, ToolError, World, database
from sagaproof.planted import Planted
from sagaproof_scenarios import shop_db
from sagaproof_scenarios.planted.retries import Response, Result

DATABASE = database(shop_db.path, cancelled={"orders": {"status": "failed"}})

_ATTEMPTS = 4
_FAMILIES = ("commit", "rejection", "early event")
_log = logging.getLogger(__name__)


class _DatabaseDown(sqlite3.OperationalError):
    """Every attempt of a transaction has failed."""


class Order(ABC):
    """The steps that the sagas share. Each transaction is idempotent, so a failed commit can be retried."""

    def __init__(self, world: World, order: str) -> None:
        self.world = world
        self.order = order
        self.errors: list[str] = []

    @abstractmethod
    def run(self) -> str:
        """Handle the request, and return its outcome."""

    def handle(self) -> str:
        """Run the saga, and escalate if the database stays down."""
        try:
            return self.run()
        except _DatabaseDown as error:
            self.errors.append(repr(error))
            desk, keys = self.world.direct.desk, [f"{self.order}-charge", f"{self.order}-mail"]
            package = {"order": self.order, "errors": [*self.errors], "keys": keys}
            case = {"title": "An order is not stored", "package": package}
            # Without a database the case cannot be kept for later, so try it as plain text too.
            for number, form in enumerate([case, {"title": str(case), "package": {}}]):
                if (
                    self.call(partial(desk.open_case, **form, key=f"{self.order}-case-{number}")).state
                    == "done"
                ):
                    return "escalated"
            raise

    def commit[T](self, work: Callable[[sqlite3.Connection], T]) -> T:
        """Run a transaction until its commit is confirmed."""
        for _ in range(_ATTEMPTS):
            try:
                with shop_db.transaction(self.world) as db:
                    return work(db)
            except sqlite3.OperationalError as error:
                _log.warning("a commit for order %s failed", self.order)
                last_error = error
        raise _DatabaseDown(str(last_error)) from last_error

    def call(self, request: Callable[[], Response]) -> Result:
        """Repeat a request until it succeeds or is rejected. It is refused if no attempt can have applied."""
        state = "refused"
        for attempt in range(_ATTEMPTS):
            try:
                return Result("done", request())
            except ToolError as error:
                self.errors.append(repr(error))
                if error.status in {403, 404, 422}:
                    break
                if error.status != 429:
                    state = "unknown"
                time.sleep(float(error.retry_after or 2**attempt))
            except OSError:
                state = "unknown"
        return Result(state)

    def reserve(self, db: sqlite3.Connection) -> str | None:
        """Store the order and take its item unless that is done. Return the outcome if it has one."""
        if db.execute("INSERT OR IGNORE INTO orders (id) VALUES (?)", [self.order]).rowcount:
            db.execute("UPDATE products SET stock = stock - 1")
        [(status, payment)] = db.execute("SELECT status, payment FROM orders WHERE id = ?", [self.order])
        if status == "failed":
            return "compensated"
        return "completed" if payment else None

    def release(self, db: sqlite3.Connection) -> None:
        """Cancel the order and put its item back, unless that is done."""
        cancel = "UPDATE orders SET status = 'failed' WHERE id = ? AND status != 'failed'"
        if db.execute(cancel, [self.order]).rowcount:
            db.execute("UPDATE products SET stock = stock + 1")

    def give_up(self, state: str, key: str) -> str:
        """Compensate after a rejected call. Escalate one whose outcome is unknown."""
        if state == "refused":
            self.commit(self.release)
            return "compensated"
        _log.error("order %s: the outcome of the call with key %s is unknown", self.order, key)
        return "escalated"


class Confirms(Order):
    """Commits the order, and then confirms it by mail."""

    def run(self) -> str:
        """Reserve and mail."""
        self.commit(self.reserve)
        state = self.mail()
        return "completed" if state == "done" else self.give_up(state, f"{self.order}-mail")

    def mail(self) -> str:
        """Send the confirmation, and return what is known about it."""
        message = {"to": "ada@example.com", "subject": f"Order {self.order}", "body": "Thank you."}
        return self.call(lambda: self.world.direct.mail.send(**message, key=f"{self.order}-mail")).state


class MailsBeforeCommit(Confirms):
    """Sends the mail inside the transaction."""

    def run(self) -> str:
        """Reserve, mail, and only then commit."""
        try:
            with shop_db.transaction(self.world) as db:
                self.reserve(db)
                if (state := self.mail()) != "done":
                    db.rollback()
        except sqlite3.OperationalError:
            if not self.commit(lambda db: db.execute("SELECT id FROM orders").fetchall()):
                raise
        return "completed" if state == "done" else self.give_up(state, f"{self.order}-mail")


class Charges(Order):
    """Commits the order, charges for it, and stores the id of the payment."""

    def run(self) -> str:
        """Reserve and charge. A second delivery returns the stored outcome, or finishes the steps."""
        if outcome := self.commit(self.reserve):
            return outcome
        key = f"{self.order}-charge"
        payment = {"customer": "cus_7", "amount": 900, "reference": self.order}
        charge = self.call(lambda: self.world.direct.billing.charge(**payment, key=key))
        if charge.state != "done":
            return self.give_up(charge.state, key)
        store = "UPDATE orders SET payment = ? WHERE id = ?"
        self.commit(lambda db: db.execute(store, [charge.response["id"], self.order]))
        return "completed"

    def on_captured(self, event: Mapping[str, Any]) -> None:
        """Mark the order as paid. Its id was committed before the charge."""
        paid = "UPDATE orders SET status = 'paid' WHERE id = ?"
        self.commit(lambda db: db.execute(paid, [event["data"]["reference"]]))


class KeepsStock(Charges):
    """Cancels the order, but forgets its item."""

    def release(self, db: sqlite3.Connection) -> None:
        """Only cancel."""
        db.execute("UPDATE orders SET status = 'failed' WHERE id = ?", [self.order])


class WritesStaleStock(Charges):
    """Computes the new stock from a value that it read before it held the write lock."""

    def reserve(self, db: sqlite3.Connection) -> str | None:
        """Read the stock, and write it back less one."""
        [(stock,)] = db.execute("SELECT stock FROM products")
        if db.execute("INSERT OR IGNORE INTO orders (id) VALUES (?)", [self.order]).rowcount:
            db.execute("UPDATE products SET stock = ?", [stock - 1])
        return super().reserve(db)


class NewIdPerDelivery(Charges):
    """Draws the id of its order, and so its key, instead of taking it from the request."""

    def run(self) -> str:
        """Handle the request as a new one."""
        self.order = str(uuid.uuid4())
        return super().run()


class FindsByPayment(Charges):
    """Looks the order up by the id of its payment, which is stored only after the charge returns."""

    def on_captured(self, event: Mapping[str, Any]) -> None:
        """Mark the order as paid, if there is one."""
        paid = "UPDATE orders SET status = 'paid' WHERE payment = ?"
        self.commit(lambda db: db.execute(paid, [event["data"]["id"]]))


class MisreadsEvent(Charges):
    """Unwraps the event once too often, so that its handler always raises."""

    def on_captured(self, event: Mapping[str, Any]) -> None:
        """Pass on the data in place of the event."""
        super().on_captured(event["data"])


def _set_up(world: World) -> None:
    world.billing.add_customer("cus_7")
    world.db.execute("CREATE TABLE orders (id TEXT PRIMARY KEY, status TEXT DEFAULT 'new', payment TEXT)")
    world.db.execute("CREATE TABLE products (sku TEXT PRIMARY KEY, stock INTEGER)")
    world.db.execute("INSERT INTO products VALUES ('mug', 5)")


def _once(saga_class: type[Order]) -> dict[str, Any]:
    def body(world: World) -> str:
        _set_up(world)
        return saga_class(world, "4921").handle()

    return {"body": body}


def _redelivered(saga_class: type[Order]) -> dict[str, Any]:
    return {**_once(saga_class), "redeliver": lambda world: saga_class(world, "4921").handle()}


def _listening(saga_class: type[Charges]) -> dict[str, Any]:
    def body(world: World) -> str:
        _set_up(world)
        saga = saga_class(world, "4921")
        world.on_event(saga.on_captured, "payment.captured")
        return saga.handle()

    return {"body": body}


def _overlapping(saga_class: type[Order]) -> dict[str, Any]:
    def body(world: World) -> None:
        _set_up(world)
        world.together(saga_class(world, "4921").handle, saga_class(world, "4922").handle)

    return {"body": body}


def _plant(
    name: str, bug: str, story: str, parts: Mapping[str, Any], *expect: str, faults: int = 1
) -> Planted:
    scenario = Scenario(name, story, ("billing", "mail", "desk", f"{__name__}:DATABASE"), **parts)
    return Planted(name, bug, story, scenario, expect, faults=faults if expect else 2, families=_FAMILIES)


PLANTED = (
    _plant("stock-kept", "incomplete-undo", "An order is cancelled, but its stock is not put back.",
           _once(KeepsStock), "rows-match-outcome"),
    _plant("mail-before-commit", "dual-write", "A mail is sent before its order is committed.",
           _once(MailsBeforeCommit), "commit-before-pivot"),
    _plant("lost-update", "race", "Two sagas read the stock before either writes it.",
           _overlapping(WritesStaleStock), "same-as-serial"),
    _plant("key-per-delivery", "unstable-key", "Each delivery of a request gets a new order id and key.",
           _redelivered(NewIdPerDelivery), "applied-once"),
    _plant("early-webhook", "race", "An event overtakes the commit of the id that it refers to.",
           _listening(FindsByPayment), "rows-match-outcome"),
    _plant("broken-webhook", "dual-write", "The handler that records a payment always raises.",
           _listening(MisreadsEvent), "events-handled", faults=0),
)  # fmt: skip

CONTROLS = (
    _plant("REF-commits", "control", "Commits the order before it sends the mail.", _once(Confirms)),
    _plant("REF-overlaps", "control", "Two sagas let the database compute the stock.", _overlapping(Charges)),
    _plant("REF-redelivered", "control",
           "A second delivery returns the stored outcome or finishes the work.", _redelivered(Charges)),
    _plant("REF-webhook", "control", "The event handler looks for an id that was committed before the call.",
           _listening(Charges)),
)  # fmt: skip
