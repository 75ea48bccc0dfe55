"""Bugs in handling the irreversible step, in escalating, and in ending a saga."""

from typing import Any

from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.steps import MAIL, MAIL_EARLY, PAIR


class CompensatesPastPivot(Reference):
    """Compensates even after the mail was sent."""

    def abort(self) -> str:
        """Compensate without checking for the pivot."""
        self.enter("aborting")
        return self.compensate()

    def to_undo(self) -> list[Entry]:
        """Skip the mail, which has no undo."""
        return [entry for entry in super().to_undo() if not entry.step.pivot]


class PivotIsFailure(Reference):
    """Records the irreversible mail as failed, so that the next trigger sends it again."""

    def run(self) -> str:
        """Handle two triggers."""
        for _trigger in (1, 2):
            self.call(Entry(MAIL, None, MAIL.args({})))
        return self.end("refused")


class EscalatesWithoutSteps(Reference):
    """Escalates without the state of the steps."""

    def build_case(self) -> dict[str, Any]:
        """Return only the saga id and the error."""
        return {"saga": "order-4921", "error": self.cause}


class EscalatesFromMemory(Reference):
    """Builds its escalation from memory, which lacks the steps from before a restart."""

    started_here: frozenset[str] = frozenset()

    def do(self, step: Step) -> bool:
        """Remember the steps that this process starts."""
        if step.name not in self.entries:
            self.started_here |= {step.name}
        return super().do(step)

    def build_case(self) -> dict[str, Any]:
        """Include only the steps that this process started."""
        case = super().build_case()
        rows = zip(self.entries, case["steps"], strict=True)
        case["steps"] = [row for name, row in rows if name in self.started_here]
        return case


class FireAndForget(Reference):
    """Raises to a caller that ignores the failure."""

    def abort(self) -> str:
        """Raise without compensating or escalating."""
        raise RuntimeError("failed")


PLANTED = (
    plant("M47", "ignored-pivot", "Everything is compensated although the mail has been sent.",
          CompensatesPastPivot, MAIL_EARLY, expect=("no-unwind-past-pivot", "ambiguous-pivot-is-pivot")),
    plant("M49", "ignored-pivot", "An irreversible mail is recorded as failed, and sent again.",
          PivotIsFailure, (MAIL,), expect=("truthful-claim", "applied-once"), faults=0),
    plant("M50", "vague-escalation", "The escalation contains only the saga id and an error message.",
          EscalatesWithoutSteps, MAIL_EARLY, expect=("full-picture",)),
    plant("M51", "vague-escalation", "The escalation is built from memory, which is empty after a restart.",
          EscalatesFromMemory, MAIL_EARLY, expect=("full-picture", "no-silent-residue"), faults=2,
          recovers=True),
    plant("M52", "stuck-saga", "A step fails, and the saga does not abort.", FireAndForget, PAIR,
          expect=("terminates", "no-silent-residue")),
)  # fmt: skip
