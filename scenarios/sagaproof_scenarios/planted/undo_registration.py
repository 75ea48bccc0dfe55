"""Bugs in which an undo is registered too late, or covers only a part of its step."""

from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference
from sagaproof_scenarios.planted.retries import Response
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER, MAIL


class LatePush(Reference):
    """Registers an undo only after the response has arrived."""

    def to_undo(self) -> list[Entry]:
        """Include only the steps that are known to have succeeded."""
        return [entry for entry in super().to_undo() if entry.state == "done"]


class ForgetsIntents(Reference):
    """After a restart, assumes that a step without a recorded outcome was never sent."""

    def load(self) -> None:
        """Drop the steps without an outcome."""
        super().load()
        self.entries = {name: e for name, e in self.entries.items() if e.state != "started"}


class TwoInOne(Reference):
    """Makes two writes in one step, and assumes that neither was applied if the second is rejected."""

    def call(self, entry: Entry) -> Response:
        """Post the booking, and then create the customer."""
        booked = self.world.direct.ledger.post_transfer(**BOOKING.args({}), key=f"{entry.key}-booking")
        return super().call(entry) if booked.get("id") else booked


class Bulk(Reference):
    """Books three items in one step, and retries from the first after a failure."""

    def call(self, entry: Entry) -> Response:
        """Book each item without a key."""
        if entry.step is not BOOKING:
            return super().call(entry)
        for item in ("1", "2", "3"):
            args = {**entry.args, "reference": f"4921-{item}"}
            entry.response = self.world.direct.ledger.post_transfer(**args)
            if not entry.response.get("id"):
                break
        return entry.response


_RESIDUE_CHECKS = ("compensated-is-clean", "no-silent-residue")

PLANTED = (
    plant("M13", "late-registration",
          "The undo is registered after the response, so a lost response leaves none.", LatePush,
          (CUSTOMER, BOOKING), expect=_RESIDUE_CHECKS),
    plant("M14", "late-registration",
          "A process crashes before it records an effect; the retry is rejected and the effect lost.",
          ForgetsIntents, (CUSTOMER, BOOKING), expect=_RESIDUE_CHECKS, faults=2, recovers=True),
    plant("M15", "partial-step",
          "A step has two effects; the second is rejected and the first is not compensated.", TwoInOne,
          (CUSTOMER,), expect=_RESIDUE_CHECKS),
    plant("M16", "partial-step", "A bulk call fails halfway and is retried from the start.", Bulk,
          (BOOKING, MAIL), expect=("applied-once", *_RESIDUE_CHECKS)),
)  # fmt: skip
