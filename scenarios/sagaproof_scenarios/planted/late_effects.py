"""Bugs in which an effect arrives after compensation, or compensation overlooks an effect."""

from typing import ClassVar

from sagaproof_scenarios.planted.events import PAID, RECEIPT, Event, EventDriven
from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.reruns import local_commit
from sagaproof_scenarios.planted.retries import FAILURES, Result, send
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER


class NoFence(Reference):
    """Skips the undo if a lookup finds nothing, although the call may still be in flight."""

    attempts: ClassVar[int] = 1

    def undo_call(self, entry: Entry) -> Result:
        """Undo the step unless the lookup reports it as absent."""
        system = getattr(self.world.direct, entry.step.system)
        lookup = {"operation": entry.step.operation, "key": entry.key}
        seen = send(lambda: system.lookup(**lookup), self.undo_attempts)
        return seen if seen.response.get("state") == "absent" else super().undo_call(entry)


class MarkerRolledBack(Reference):
    """Marks each step in a local transaction, and does not undo a step whose marker was rolled back."""

    def run(self) -> str:
        """Run the saga, starting without markers."""
        self.commit = local_commit(self.world)
        self.marked: set[str] = set()
        return super().run()

    def do(self, step: Step) -> bool:
        """Run the step, and then commit its marker."""
        done = super().do(step)
        try:
            self.commit(step.name)
        except FAILURES as error:
            self.cause = self.cause or f"commit: {error}"
            return False
        self.marked.add(step.name)
        return done

    def undo_call(self, entry: Entry) -> Result:
        """Skip a step that has no marker."""
        return super().undo_call(entry) if entry.step.name in self.marked else Result("done")


class TrustsLateEvent(EventDriven):
    """Acts on an event and adopts its status, even after the saga has ended."""

    status_of: ClassVar[dict[str, str]] = {"payment.captured": "completed"}

    def on_event(self, event: Event) -> str:
        """Book the receipt without checking the status of the saga."""
        self.status = self.status_of[event["type"]]
        self.do(RECEIPT)
        return self.status


_RESIDUE_CHECKS = ("compensated-is-clean", "no-silent-residue")

PLANTED = (
    plant("M42", "late-effect", "The undo finds nothing to undo; then the delayed call arrives.", NoFence,
          (CUSTOMER, BOOKING), expect=(*_RESIDUE_CHECKS, "rest-is-rest", "late-effect-fenced")),
    plant("M44", "late-effect", "A late success event overwrites the terminal status.", TrustsLateEvent,
          PAID, expect=("rest-is-rest", "truthful-claim"), faults=2, families=("rejection", "event")),
    plant("M46", "skipped-undo", "The record of a step is rolled back, so the step is not compensated.",
          MarkerRolledBack, (CUSTOMER, BOOKING), expect=_RESIDUE_CHECKS),
)  # fmt: skip
