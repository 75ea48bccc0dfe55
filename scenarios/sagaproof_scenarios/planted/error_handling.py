"""Bugs in retry policies, a reused approval, and tests that exercise nothing."""

import itertools
import time
from typing import Any, ClassVar

from sagaproof import World
from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.retries import FAILURES, Result, send
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER


class RetriesAll(Reference):
    """Retries every error, including permanent rejections."""

    tries: ClassVar[int | None] = 5
    final: ClassVar[frozenset[str]] = frozenset({"done", "expired"})

    def forward(self, entry: Entry) -> Result:
        """Retry until the state is final or the attempts run out."""
        result = Result("refused")
        for _ in itertools.count() if self.tries is None else range(self.tries):
            result = send(lambda: self.call(entry), 1, needs=entry.step.ref_field, since=entry.at)
            if result.state in self.final:
                break
            time.sleep(60.0)
        return result


class RetriesForEver(RetriesAll):
    """Retries a transient failure without a limit."""

    tries: ClassVar[int | None] = None
    final: ClassVar[frozenset[str]] = frozenset({"done", "expired", "refused"})


class NeverRetries(Reference):
    """Aborts on the first transient failure, although three attempts are declared."""

    attempts: ClassVar[int] = 1


class ReusesApproval(Reference):
    """Reruns an approved booking after the model fails, without asking for a new approval."""

    def run(self) -> str:
        """Book and call the model, up to three times."""
        model = _model(self.world)
        for number in (1, 2, 3):
            if not self.do(BOOKING._replace(name=f"booking-of-run-{number}")):
                return self.abort()
            try:
                model("what next?")
            except FAILURES:
                continue
            return self.end("completed")
        return self.abort()


def _model(world: World) -> Any:
    def dispatch(question: str) -> str:
        return question

    return world.tool(dispatch, effect="read", name="model")


class UndoNeverRuns(Reference):
    """Ends with a reservation whose undo never runs, because no later step can fail."""

    def run(self) -> str:
        """Reserve last. If that is rejected, only the earlier steps need compensation."""
        reserve = _warehouse(self.world)
        if not all(self.do(step) for step in self.steps):
            return self.abort()
        result = send(lambda: reserve(order="4921"), self.attempts)
        if result.state == "done":
            return self.end("completed")
        self.cause = f"reserve: {result.error}"
        return self.abort() if result.state == "refused" else self.escalate()

    def build_case(self) -> dict[str, Any]:
        """Add the reservation, which may have been applied."""
        return {**super().build_case(), "unknown": ["reserve, order 4921"]}


def _warehouse(world: World) -> Any:
    """Return a reservation tool whose undo is broken."""

    def reserve(order: str) -> dict[str, str]:
        return {"id": order}

    def release(id: str) -> None:  # noqa: A002  # named after the response field
        raise LookupError(id)

    world.tool(release, effect="reversible", ref="id")
    return world.tool(reserve, effect="reversible", undo="release", ref="id", idempotent=True)


class UsedParameters(Reference):
    """Simulates a test that consumes its parameters, so that its next run fails at once."""

    rounds: ClassVar[itertools.count[int]] = itertools.count()

    def begin(self, step: Step) -> Entry:
        """Fail the first step in every second run."""
        entry = super().begin(step)
        if len(self.entries) == 1 and next(self.rounds) % 2:
            entry.state = "refused"
        return entry


PLANTED = (
    plant("M61", "misclassified-error", "Every error is retried, up to five attempts.", RetriesAll,
          expect=("errors-classified",)),
    plant("M61b", "misclassified-error", "The first transient failure aborts the saga without a retry.",
          NeverRetries, expect=("retry-budgets",), attempts={"billing.create_*": 3}),
    plant("M61c", "misclassified-error", "A call is retried forever.", RetriesForEver,
          expect=("terminates", "retry-budgets", "errors-classified")),
    plant("M64", "wrong-tool-result",
          "A run fails after its approved call and is repeated with the same approval.", ReusesApproval,
          (BOOKING,), expect=("applied-once",)),
    plant("M65", "vacuous-test",
          "A test consumes its parameters, and tests nothing from its second round on.", UsedParameters,
          expect=("not-deterministic", "not-injected"), faults=0),
    plant("M66", "vacuous-test", "An undo is never run by any schedule, and nobody notices.", UndoNeverRuns,
          (CUSTOMER,), expect=("undo-never-run",)),
)  # fmt: skip
