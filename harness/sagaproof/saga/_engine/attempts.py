"""Attempts at one thing under a retry policy, and what they leave known."""

from __future__ import annotations

import threading
from collections.abc import Awaitable, Callable, Hashable
from typing import Any

from tenacity import RetryCallState, retry_if_result, stop_after_attempt, wait_exponential, wait_random
from tenacity.asyncio import AsyncRetrying

from sagaproof.saga._engine.ports import Port
from sagaproof.saga._tools.classify import Verdict, retry_after
from sagaproof.saga.tool import Retry

__all__ = ["Attempts", "RateLimits"]


class RateLimits:
    """Times of the clock, by what was asked for. They are kept in memory, and not longer than they matter.

    What was given up may be wanted again at once: by the agent, or by a person who answers its case.
    """

    def __init__(self) -> None:
        self._until: dict[Hashable, float] = {}
        self._lock = threading.Lock()

    def until(self, what: Hashable) -> float:
        """The time before which it is not to be asked for; 0 if there is none."""
        return self._until.get(what, 0.0)

    def note(self, what: Hashable, until: float, now: float) -> None:
        """Keep such a time, and forget those that are over."""
        with self._lock:
            self._until = {one: at for one, at in self._until.items() if at > now} | {what: until}


def _always() -> bool:
    return True


class Attempts:
    """Tries something until it succeeds, is refused, must not be repeated or has been tried often enough.

    Afterwards `error` is that of the last attempt, None after a success with its `answer`. `doubtful` says
    that some attempt may have been applied although it failed: a refusal after that one proves nothing, and
    it is repeated only as long as `remembered` says that the service still knows the key.
    """

    __slots__ = (
        "_attempt",
        "_classifier",
        "_clock",
        "_is_key_valid",
        "_repeatable",
        "_retry",
        "answer",
        "count",
        "error",
        "maybe_applied",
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
        self.answer: Any = None
        self.error: Exception | None = None
        self.verdict: Verdict | None = None
        self.maybe_applied = False
        self.count = 0
        self.retry_after_s: float | None = None

    async def run(self, port: Port, *, not_before: float = 0.0) -> Attempts:
        """Make the first attempt, and the others if they are called for.

        `not_before`: what was asked for when the same thing was tried last, as a time of the clock.
        """
        wait = not_before and not_before - self._clock()
        if 0 < wait <= self._retry.wait_max_s:
            await port.sleep(wait)
            if self.maybe_applied and not self._is_key_valid():
                self.error = TimeoutError("not sent again: its key ran out while a rate limit was waited for")
                return self
        if await self._once() and self._retry.attempts > 1:
            await self._go_on(port)
        return self

    @property
    def retry_at(self) -> float:
        """The time before which the service does not want to be asked again; 0 if it has not said so."""
        return 0.0 if self.retry_after_s is None or self.error is None else self._clock() + self.retry_after_s

    async def _once(self) -> bool:
        """One attempt: whether another one makes sense."""
        self.count += 1
        try:
            self.answer = await self._attempt()
        except Exception as error:  # noqa: BLE001 - whatever a tool raises is judged; a crash passes through
            return self._failed(error)
        self.error = self.verdict = None
        return False

    def _failed(self, error: Exception) -> bool:
        self.error = error
        self.verdict = self._classifier(error)
        if self.verdict is Verdict.AMBIGUOUS:
            self.maybe_applied = True
        elif self.verdict is not Verdict.TRANSIENT:
            return False
        self.retry_after_s = retry_after(error, self._clock())
        if self.retry_after_s is not None and self.retry_after_s > self._retry.wait_max_s:
            return False
        return self._repeatable or self.verdict is Verdict.TRANSIENT

    async def _go_on(self, port: Port) -> None:
        """The attempts after the first: it counts as made, so that the waits begin where they should."""
        made = 0

        async def attempt() -> bool:
            nonlocal made
            made += 1
            if made > 1 and self.maybe_applied and not self._is_key_valid():
                return False
            return made == 1 or await self._once()

        await AsyncRetrying(
            sleep=port.sleep,
            stop=stop_after_attempt(self._retry.attempts),
            wait=self._wait,
            retry=retry_if_result(bool),
            retry_error_callback=_ignore_exhaustion,
        )(attempt)

    def _wait(self, state: RetryCallState) -> float:
        policy = self._retry
        grown = wait_exponential(policy.wait_s, max=policy.wait_max_s, exp_base=policy.factor)(state)
        wait = max(grown, self.retry_after_s or 0.0)
        return wait + wait_random(0, policy.jitter_s)(state) if policy.jitter_s else wait


def _ignore_exhaustion(_state: RetryCallState) -> None:
    """The attempts itself holds what is known."""
