"""Compute the age of an idempotency key, unless the clock is unreliable."""

import math
from collections.abc import Callable
from typing import Final

from sagaproof.saga._journal.state import SagaState

_JITTER_S: Final = 0.05
"""The clocks of two runtimes differ by the time that each took to read the system clock."""

_DRIFT_S: Final = 60.0
"""How far the clock of another live process may be ahead, since each reads the system clock only once."""


class KeyAges:
    """The ages of one saga's keys.

    A clock that is behind the journal when the saga is loaded is wrong by an unknown amount. It stays wrong
    when it has passed the journal's times, so the keys that existed then are never trusted again.
    """

    def __init__(self, clock: Callable[[], float], state: SagaState, journal: object) -> None:
        self._clock = clock
        self._unknown: frozenset[float] = frozenset()
        sent = [step.at for step in state.steps.values()]
        sent += [step.undoing_at for step in state.steps.values() if step.undoing_at]
        if not sent:
            return
        in_saga = max(
            sent
            + [decision.at for decision in state.decisions]
            + [question.at for question in state.questions]
        )
        in_journal: float = getattr(journal, "_latest_time", -math.inf)
        if clock() < max(in_saga - _JITTER_S, in_journal - _DRIFT_S):
            self._unknown = frozenset(sent)

    def of(self, sent_at: float) -> float:
        """Return the seconds since a key was first sent; infinity if that is unknown."""
        age = self._clock() - sent_at
        if age < -_JITTER_S:
            self._unknown |= {sent_at}
        return math.inf if sent_at in self._unknown else age
