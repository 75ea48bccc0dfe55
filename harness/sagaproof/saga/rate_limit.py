"""Until when services have asked to be left alone (Retry-After, RFC 9110, 10.2.3)."""

from __future__ import annotations

import threading
from collections.abc import Hashable

__all__ = ["RateLimits"]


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
