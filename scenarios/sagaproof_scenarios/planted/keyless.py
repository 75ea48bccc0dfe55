"""A correct saga for a service without idempotency keys, and its faulty variants."""

import time
from dataclasses import replace
from uuid import uuid4

from sagaproof import ToolError
from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.retries import FAILURES, Response, Result, send
from sagaproof_scenarios.planted.services import HOTEL
from sagaproof_scenarios.planted.steps import BOOKING

ROOM = Step("room", "hotel", "book", lambda _: {"room": "12", "guest": "Kim"}, ref_field="room")
ROOM_FIRST = (ROOM, BOOKING)
PAUSE_S = 2.0
MAY_ARRIVE = "it may still arrive"


class KeylessBooking(Reference):
    """Correct: books a room without a key, and looks up an unknown outcome instead of retrying.

    A booking that is not found may still arrive and cannot be fenced, so it is escalated.
    """

    def key_for(self, step: Step) -> str | None:
        """Use no key for the room."""
        return None if step is ROOM else super().key_for(step)

    def forward(self, entry: Entry) -> Result:
        """Retry the room only after a definite failure."""
        if entry.step is not ROOM:
            return super().forward(entry)
        result = Result("unknown", error="no response was recorded")
        for attempt in range(self.attempts if entry.known else 0):
            time.sleep(2 * PAUSE_S * attempt)
            result = send(lambda: self.call(entry), 1, needs=entry.step.ref_field)
            if result.state != "unknown" or not self.failed_for_sure:
                return result
        return result._replace(state="refused") if entry.known else result

    def call(self, entry: Entry) -> Response:
        """Make one attempt, and remember whether it definitely failed."""
        self.failed_for_sure = True
        try:
            response = super().call(entry)
        except FAILURES as error:
            self.failed_for_sure = _is_definite(error)
            raise
        self.failed_for_sure = "error" in response
        return response

    def store_result(self, entry: Entry, result: Result) -> None:
        """After a failure, check whether the room was booked anyway."""
        if entry.step is ROOM and result.state != "done" and self.has_room():
            result = Result("done", {"id": "12"})
        if entry.step is ROOM and result.state == "unknown":
            result = result._replace(error=f"{MAY_ARRIVE}: {result.error}")
        super().store_result(entry, result)

    def has_room(self) -> bool:
        """Return whether the room is booked for this guest."""
        time.sleep(PAUSE_S)
        lookup = lambda: self.world.direct.hotel.get_room(room="12")  # noqa: E731
        seen = send(lookup, self.undo_attempts, needs="status")
        if seen.state != "done":
            self.cause = f"{self.cause}; get_room: {seen.error}".removeprefix("; ")
        return seen.response.get("guest") == "Kim" and seen.response.get("status") == "booked"

    def undo_by_ref(self, entry: Entry) -> Result:
        """Cancel the room if it is booked. Report "unknown" if the booking may still arrive."""
        result = Result("done")
        if entry.state == "done" or self.has_room():
            result = self.cancel("order-4921-cancel")
        return Result("unknown", error=entry.error) if entry.error.startswith(MAY_ARRIVE) else result

    def cancel(self, key: str) -> Result:
        """Cancel the room."""
        cancel = lambda: self.world.direct.hotel.cancel(room="12", key=key)  # noqa: E731
        return send(cancel, self.undo_attempts, needs="room")


def _is_definite(error: Exception) -> bool:
    """Return whether the error proves that the attempt was not and will not be applied."""
    if isinstance(error, ToolError):
        return 400 <= error.status < 500 or error.status == 503
    return isinstance(error, ConnectionRefusedError)


class UndoesAll(KeylessBooking):
    """Correct: also compensates rejected calls, and treats a 404 as success."""

    def to_undo(self) -> list[Entry]:
        """Include the rejected steps."""
        return [entry for entry in reversed(self.entries.values()) if entry.state != "undone"]


class NeverCleared(KeylessBooking):
    """Does not clear its undo stack after compensating, so that a second failure repeats the undos."""

    compensation_round = 1

    def run(self) -> str:
        """Compensate after a failure, make another call, and compensate again if that fails."""
        if all(self.do(step) for step in self.steps):
            return self.end("completed")
        done = [replace(entry) for entry in self.to_undo()]
        claim = self.abort()
        try:
            self.world.direct.billing.list_customers()
        except FAILURES:
            self.compensation_round = 2
            for entry in done:
                self.undo(entry)
        return claim

    def cancel(self, key: str) -> Result:
        """Use a different key in each round of compensation."""
        return super().cancel(f"{key}-{self.compensation_round}")


class UndoNotJournalled(KeylessBooking):
    """Journals the start of compensation, but not the undos."""

    def record(self, entry: Entry) -> None:
        """Skip the records of undos."""
        if entry.state not in {"undone", "undo-failed"}:
            super().record(entry)

    def cancel(self, _key: str) -> Result:
        """Use a random key, which a restarted process cannot reproduce."""
        return super().cancel(str(uuid4()))


class ConflictAsFailure(KeylessBooking):
    """Treats "room taken" as a failure, although its own first attempt booked the room."""

    def forward(self, entry: Entry) -> Result:
        """Retry even if the outcome is unknown."""
        return Reference.forward(self, entry)

    def store_result(self, entry: Entry, result: Result) -> None:
        """Record a conflict as a definite failure."""
        failed = result.code == "room_taken"
        Reference.store_result(self, entry, result._replace(state="refused") if failed else result)


_RESIDUE_CHECKS = ("compensated-is-clean", "no-silent-residue")
SYSTEMS = ("billing", "ledger", "mail", "desk", HOTEL)

PLANTED = (
    plant("M28", "double-undo", "The list of undos is not cleared; the agent continues and fails again.",
          NeverCleared, ROOM_FIRST, expect=("undone-once",), faults=2, systems=SYSTEMS),
    plant("M37", "recovery", "An undo is not recorded, so a new process repeats it.", UndoNotJournalled,
          ROOM_FIRST, expect=("undone-once", "recovery-idempotent"), faults=2, recovers=True,
          systems=SYSTEMS),
    plant("M60", "misclassified-error",
          "The retry gets 'taken', and mistakes its own booking for someone else's.", ConflictAsFailure,
          ROOM_FIRST, expect=_RESIDUE_CHECKS, systems=SYSTEMS),
)  # fmt: skip
