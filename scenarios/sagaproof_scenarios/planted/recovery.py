"""Bugs in which recovery forgets an effect, or resumes a saga in the wrong direction."""

import time

from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER, FULL

_LEASE_S = 4.0


class LeaseLost(Exception):
    """The lease has expired, and another runner takes over."""


class ExpiredLease(Reference):
    """Drops an outcome that arrives after its lease has expired. The successor assumes a failure."""

    def run(self) -> str:
        """Run under a lease, then hand over."""
        try:
            return super().run()
        except LeaseLost:
            return _Successor(self.world, self.steps, self.journal).recover()

    def begin(self, step: Step) -> Entry:
        """Renew the lease."""
        self.renewed = time.monotonic()
        return super().begin(step)

    def record(self, entry: Entry) -> None:
        """Journal the step only while the lease is valid."""
        if time.monotonic() - self.renewed > _LEASE_S:
            raise LeaseLost
        super().record(entry)


class _Successor(Reference):
    def recover(self) -> str:
        self.load()
        self.entries = {name: e for name, e in self.entries.items() if e.state != "started"}
        return self.abort()


class FailedIsForgotten(Reference):
    """Ends as "failed" if an undo fails, a status that recovery ignores."""

    def escalate(self) -> str:
        """Record the status without notifying anyone."""
        self.enter("failed")
        raise RuntimeError("the saga has failed")

    def recover(self) -> str:
        """Do not resume a failed saga."""
        self.load()
        if self.status == "failed":
            raise RuntimeError("the saga has failed")
        return super().recover()


class PhaseTooLate(Reference):
    """Journals the abort only after the first undo, so that a crash in between resumes forward."""

    def abort(self) -> str:
        """Undo one step before recording the abort."""
        todo = self.to_undo()
        if todo and self.status == "running" and not any(e.step.pivot for e in todo):
            self.undo(todo[0])
            time.sleep(2.0 if todo[0].state == "undo-failed" else 0.0)
        return super().abort()

    def load(self) -> None:
        """Resume at the step that failed."""
        super().load()
        if self.status == "running":
            self.entries = {name: e for name, e in self.entries.items() if e.state != "refused"}
            for entry in self.entries.values():
                if entry.state == "undone":
                    entry.state = "done"


_RESIDUE_CHECKS = ("compensated-is-clean", "no-silent-residue")

PLANTED = (
    plant("M38", "recovery",
          "An outcome that arrives after the lease is dropped; the successor assumes failure.", ExpiredLease,
          (CUSTOMER, BOOKING), expect=(*_RESIDUE_CHECKS, "no-silent-undo-failure")),
    plant("M39", "recovery", "A saga whose undo failed ends as 'failed', a state that nothing monitors.",
          FailedIsForgotten, FULL, expect=("no-silent-residue", "no-silent-undo-failure", "terminates"),
          faults=2, recovers=True),
    plant("M67", "recovery",
          "The phase is recorded after the first undo: a crash in between resumes forward.", PhaseTooLate,
          FULL, expect=("no-forward-in-unwind",), faults=2, recovers=True),
)  # fmt: skip
