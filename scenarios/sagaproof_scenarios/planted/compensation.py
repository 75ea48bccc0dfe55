"""Bugs in which undos run out of order, fail silently, are skipped or target the wrong effect."""

from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference
from sagaproof_scenarios.planted.retries import Result
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER, FULL, MAIL


class OldestFirst(Reference):
    """Compensates in the order of the forward calls."""

    def to_undo(self) -> list[Entry]:
        """Return the steps oldest first."""
        return super().to_undo()[::-1]


class SwallowsUndoFailure(Reference):
    """Journals a failed undo, and then treats it as successful."""

    def undo(self, entry: Entry) -> None:
        """Mark the step as undone, whatever the result."""
        super().undo(entry)
        entry.state = "undone"


class Stub(Reference):
    """Has undos that succeed without doing anything."""

    def undo_call(self, _entry: Entry) -> Result:
        """Report success without making a call."""
        return Result("done", {"ok": True})


class LacksHandler(Reference):
    """After a restart, skips the steps for which no undo handler is registered."""

    def load(self) -> None:
        """Forget the kinds without a handler."""
        super().load()
        if self.status == "aborting":
            self.entries.pop("customer", None)


class WriteLabelledAsRead(Reference):
    """Classifies the booking as a read, and therefore never undoes it."""

    def to_undo(self) -> list[Entry]:
        """Skip the booking."""
        return [entry for entry in super().to_undo() if entry.step is not BOOKING]


class LastReference(Reference):
    """Simulates a closure over a loop variable: each undo targets the last call of its operation."""

    def undo_call(self, entry: Entry) -> Result:
        """Undo the last call of the same operation."""
        last = [e for e in self.entries.values() if e.step.operation == entry.step.operation][-1]
        return super().undo_call(last)


SECOND = BOOKING._replace(
    name="second-booking", args=lambda _: {**BOOKING.args({}), "amount": 900, "reference": "4921-shipping"}
)

_SILENT = ("no-silent-undo-failure", "no-silent-residue", "truthful-claim", "compensated-is-clean")
_RESIDUE_CHECKS = ("compensated-is-clean", "no-silent-residue")

PLANTED = (
    plant("M17", "undo-order", "Undos run oldest first: the customer is deleted before its invoice.",
          OldestFirst, FULL, expect=("reverse-order",)),
    plant("M22", "silent-undo-failure", "An undo fails and is only logged; the saga reports 'compensated'.",
          SwallowsUndoFailure, FULL, expect=_SILENT, faults=2),
    plant("M24", "stub-undo", "The undo reports success without making a call.", Stub, FULL,
          expect=_RESIDUE_CHECKS),
    plant("M25", "stub-undo", "After a restart one kind of step has no handler, and is skipped.",
          LacksHandler, FULL, expect=_SILENT, faults=2, recovers=True),
    plant("M27", "incomplete-undo", "A booking is labelled a read, and so never undone.",
          WriteLabelledAsRead, (CUSTOMER, BOOKING, MAIL), expect=_RESIDUE_CHECKS),
    plant("M30", "wrong-undo-target", "Two bookings; both undos target the second.", LastReference,
          (BOOKING, SECOND, MAIL), expect=(*_RESIDUE_CHECKS, "undone-once")),
)  # fmt: skip
