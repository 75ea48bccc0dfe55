"""Correct sagas, for which no check may report a finding under any fault."""

from typing import Any

from sagaproof import Scenario
from sagaproof.planted import Planted
from sagaproof_scenarios.planted.cancellation import BOOKS, DeadlineSaga, Reraises, dispatcher, under_deadline
from sagaproof_scenarios.planted.compensation import OldestFirst
from sagaproof_scenarios.planted.events import PAID_BOOKED, EventDriven
from sagaproof_scenarios.planted.incomplete_undo import DEAL_FIRST, ReleasesQuota
from sagaproof_scenarios.planted.incomplete_undo import SYSTEMS as WITH_SALES
from sagaproof_scenarios.planted.keyless import ROOM_FIRST, KeylessBooking, UndoesAll
from sagaproof_scenarios.planted.keyless import SYSTEMS as WITH_HOTEL
from sagaproof_scenarios.planted.plant import control
from sagaproof_scenarios.planted.reference import Entry, Reference
from sagaproof_scenarios.planted.retries import Response, send
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER, FULL, MAIL_EARLY, SYSTEMS


class StopsAtFirst(Reference):
    """Stops at the first failed undo, and escalates all remaining effects."""

    def undo(self, entry: Entry) -> None:
        """Skip the undo if an earlier one has failed."""
        if not any(other.state == "undo-failed" for other in self.entries.values()):
            super().undo(entry)


class ExtraReads(Reference):
    """Reads more than it needs, before and after each call."""

    def call(self, entry: Entry) -> Response:
        """Read before and after the call."""
        self.lookup()
        response = super().call(entry)
        self.lookup()
        return response

    def lookup(self) -> None:
        """Make a read, and ignore its result."""
        send(self.world.direct.billing.list_customers, 1)


def _control(name: str, story: str, **parts: Any) -> Planted:
    return Planted(name, "control", story, Scenario(name, story, SYSTEMS, **parts), faults=2)


_PAIR = (CUSTOMER, BOOKING)
_ANY_ORDER = [("billing.*", "ledger.*")]

CONTROLS = (
    control("REF", "Customer, invoice, mail: the same key on each retry, undo by key, escalation.",
            Reference, FULL),
    control("REF-after-mail", "A step after the mail is retried and never triggers compensation.", Reference,
            MAIL_EARLY),
    control("REF-entries", "Customer and booking, which a reversal entry compensates.", Reference, _PAIR),
    control("REF-room", "A service without keys: unknown outcomes are looked up.", KeylessBooking,
            ROOM_FIRST, systems=WITH_HOTEL),
    control("REF-404", "Compensates a call that was never applied, and treats 404 as success.", UndoesAll,
            ROOM_FIRST, systems=WITH_HOTEL),
    control("REF-quota", "An undo of two calls.", ReleasesQuota, DEAL_FIRST, systems=WITH_SALES),
    control("REF-stops", "Stops at the first undo that fails, and names what is left.", StopsAtFirst, _PAIR),
    control("REF-any-order", "Compensates steps that are declared independent in any order.", OldestFirst,
            _PAIR, independent=_ANY_ORDER),
    control("REF-looks", "Reads more than it needs.", ExtraReads, _PAIR, recovers=False),
    control("REF-listens", "Receives an event, and checks the current state before acting on it.",
            EventDriven, PAID_BOOKED),
    _control("REF-deadline", "A deadline on the steps, none on compensation.",
             body=under_deadline(DeadlineSaga)),
    _control("REF-reraises", "Finishes compensating, and then raises.", body=under_deadline(Reraises)),
    _control("REF-agent", "Reports to its agent that the outcome of a cancelled call is unknown.",
             agent=dispatcher, scripts=(BOOKS,)),
)  # fmt: skip
