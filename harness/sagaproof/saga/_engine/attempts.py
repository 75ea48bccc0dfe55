"""Run an operation under a retry policy, honouring Retry-After (RFC 9110, 10.2.3)."""

import threading
from collections.abc import Awaitable, Callable, Hashable
from typing import Any

from sagaproof.saga._engine.ports import Port
from sagaproof.saga._engine.telemetry import Attempt
from sagaproof.saga._tools.classify import Verdict, retry_after
from sagaproof.saga.tool import Retry


class RateLimits:
    """The Retry-After deadlines of operations, kept in memory until they pass.

    An abandoned operation may be requested again at once, by the agent or by a person's decision.
    """

    def __init__(self) -> None:
        self._until: dict[Hashable, float] = {}
        self._lock = threading.Lock()

    def until(self, operation: Hashable) -> float:
        """Return the time before which the operation must not be sent; 0 if there is none."""
        return self._until.get(operation, 0.0)

    def record(self, operation: Hashable, until: float, now: float) -> None:
        """Record a deadline, and drop those that have passed."""
        with self._lock:
            active = {other: deadline for other, deadline in self._until.items() if deadline > now}
            self._until = active | {operation: until}


def _always() -> bool:
    return True


class Attempts:
    """Retries an operation until it succeeds, is rejected, is unsafe to repeat or runs out of attempts.

    Afterwards `error` is that of the last attempt, or None with `response` set. `maybe_applied` means that a
    failed attempt may have been applied. A later rejection then proves nothing, and the operation is repeated
    only while `is_key_valid` says that the service still remembers its key.
    """

    __slots__ = (
        "_attempt",
        "_classifier",
        "_clock",
        "_is_key_valid",
        "_repeatable",
        "_retry",
        "count",
        "error",
        "maybe_applied",
        "response",
        "retry_after_s",
        "verdict",
    )  # fmt: skip

    def __init__(
        self,
        attempt: Callable[[], Awaitable[Any]],
        retry: Retry,
        classifier: Callable[[Exception], Verdict],
        clock: Callable[[], float],
        *,
        repeatable: bool = True,
        is_key_valid: Callable[[], bool] = _always,
    ) -> None:
        self._attempt = attempt
        self._retry = retry
        self._classifier = classifier
        self._clock = clock
        self._repeatable = repeatable
        self._is_key_valid = is_key_valid
        self.response: Any = None
        self.error: Exception | None = None
        self.verdict: Verdict | None = None
        self.maybe_applied = False
        self.count = 0
        self.retry_after_s: float | None = None

    async def run(self, port: Port, first: Attempt, *, not_before: float = 0.0) -> Attempts:
        """Make the attempts. `not_before` is the Retry-After deadline from an earlier run, if any."""
        wait = not_before and not_before - self._clock()
        if 0 < wait <= self._retry.wait_max_s:
            await port.sleep(wait)
            if self.maybe_applied and not self._is_key_valid():
                self.error = TimeoutError("not retried: its idempotency key expired during a rate limit")
                return self
        while await self._once(port, first) and self.count < self._retry.attempts:
            await port.sleep(self._wait_s(port))
            if self.maybe_applied and not self._is_key_valid():
                break
        return self

    @property
    def retry_at(self) -> float:
        """The Retry-After deadline of the last error; 0 if there is none."""
        if self.retry_after_s is None or self.error is None:
            return 0.0
        return self._clock() + self.retry_after_s

    async def _once(self, port: Port, first: Attempt) -> bool:
        """Make one attempt, and return whether to retry."""
        self.count += 1
        attempt = Attempt(first.saga, first.operation, first.tool, first.call_id, self.count)
        with port.observe(attempt):
            try:
                self.response = await self._attempt()
            except Exception as error:  # noqa: BLE001 - any tool error is classified; a crash propagates
                self.error = error
                self.verdict = self._classifier(error)
                attempt.outcome = getattr(self.verdict, "name", "definite").lower()  # `errors=` is unchecked
                attempt.error_type = type(error).__name__
                return self._may_retry(error)
            attempt.outcome = "ok"
        self.error = self.verdict = None
        return False

    def _may_retry(self, error: Exception) -> bool:
        if self.verdict is Verdict.AMBIGUOUS:
            self.maybe_applied = True
        elif self.verdict is not Verdict.TRANSIENT:
            return False
        self.retry_after_s = retry_after(error, self._clock())
        if self.retry_after_s is not None and self.retry_after_s > self._retry.wait_max_s:
            return False
        return self._repeatable or self.verdict is Verdict.TRANSIENT

    def _wait_s(self, port: Port) -> float:
        """Return the wait before the next attempt."""
        policy = self._retry
        try:
            backoff = min(policy.wait_s * policy.factor ** (self.count - 1), policy.wait_max_s)
        except OverflowError:
            backoff = policy.wait_max_s
        wait = float(max(backoff, self.retry_after_s or 0.0))
        if policy.jitter_s:
            wait += port.random() * policy.jitter_s
        return wait
