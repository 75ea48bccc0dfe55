"""Bugs with idempotency keys that are missing, unstable or expired, or whose claims are mishandled."""

import time
from typing import ClassVar
from uuid import uuid4

from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.retries import Response, Result, send
from sagaproof_scenarios.planted.steps import BOOKING


class NoKey(Reference):
    """Retries after a timeout without an idempotency key."""

    def key_for(self, _step: Step) -> str | None:
        """Use no key."""
        return None


class RepeatsWithNewId(Reference):
    """Treats a timeout as a failure, so that the agent repeats the call under a new id."""

    attempts: ClassVar[int] = 1

    def run(self) -> str:
        """Try each step under up to two call ids, each with its own key."""
        for step in self.steps:
            if self.do(step._replace(name=f"{step.name}-call-1")):
                continue
            time.sleep(60.0)
            if not self.do(step._replace(name=f"{step.name}-call-2")):
                return self.abort()
        return self.end("completed")

    def store_result(self, entry: Entry, result: Result) -> None:
        """Record an unknown outcome as a rejection."""
        stale = Result("refused", error=result.error)
        super().store_result(entry, stale if result.state == "unknown" else result)


class NewKeyEachTry(Reference):
    """Generates a new key for each attempt."""

    def call(self, entry: Entry) -> Response:
        """Replace the key, and make one attempt."""
        entry.key = str(uuid4())
        return super().call(entry)


class StuckClaim(Reference):
    """Claims a step before running it, and never expires the claim of a crashed process."""

    def forward(self, entry: Entry) -> Result:
        """Wait until the step is unclaimed."""
        claim = {"claim": entry.step.name}
        while claim in self.journal:
            time.sleep(3600.0)
        self.write(claim)
        return super().forward(entry)


class DroppedClaim(NoKey):
    """Covers two effects with one claim, and repeats both if the second fails."""

    def run(self) -> str:
        """Run all steps, up to three times."""
        for _ in range(3):
            self.entries.clear()
            if all(self.do(step) for step in self.steps):
                return self.end("completed")
        return self.abort()


class CachedFailure(Reference):
    """Caches a transient failure as the permanent result of the call."""

    def forward(self, entry: Entry) -> Result:
        """Poll the cached result, which never changes."""
        stored = send(lambda: self.call(entry), 1, needs=entry.step.ref_field)
        while stored.state == "unknown":
            time.sleep(3600.0)
        return stored


class RetryAfterKeyExpired(Reference):
    """Retries through a queue whose delay exceeds the lifetime of the key."""

    def forward(self, entry: Entry) -> Result:
        """Try once now, and retry two days later."""
        first = send(lambda: self.call(entry), 1, needs=entry.step.ref_field)
        if first.state != "unknown":
            return first
        time.sleep(48 * 3600.0)
        return send(lambda: self.call(entry), self.attempts, needs=entry.step.ref_field)


_DOUBLED = ("applied-once", "one-key-per-intent")

PLANTED = (
    plant("M01", "unsafe-retry", "A timeout is treated as 'not applied': the call is retried without a key.",
          NoKey, expect=("applied-once",)),
    plant("M02", "unsafe-retry", "A response arrives too late; the agent retries with a new call id.",
          RepeatsWithNewId, (BOOKING,), expect=("applied-once", "truthful-to-agent")),
    plant("M03", "unstable-key", "A key is sent, but each attempt generates a new one.", NewKeyEachTry,
          expect=_DOUBLED),
    plant("M07", "key-lifecycle", "A process crashes between claim and call; its claim is never released.",
          StuckClaim, expect=("terminates",), recovers=True),
    plant("M07b", "key-lifecycle", "A claim over two effects is dropped when the second one fails.",
          DroppedClaim, expect=("applied-once",)),
    plant("M07c", "key-lifecycle", "A transient failure is stored as the permanent result.", CachedFailure,
          expect=("terminates",)),
    plant("M08", "key-lifecycle", "The retry arrives after the key has expired.", RetryAfterKeyExpired,
          expect=("applied-once",)),
)  # fmt: skip
