"""The virtual clock and the ids of a world. Both are deterministic."""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import lru_cache

from sagaproof._model.timestamps import START

__all__ = ["START", "Clock", "Ids"]


class Clock:
    """Virtual time in seconds, which advances only when it is told to.

    `skew` is how far the saga's wall clock is ahead of the services'. `asked` says whether the saga has read
    its wall clock, and `timed` its monotonic clock. `skipped` is the part of `elapsed` that the test has
    added with `advance`. `lag` is added to the duration of each call. `on_move` lets the services do what
    has become due.
    """

    __slots__ = ("asked", "elapsed", "lag", "on_move", "skew", "skipped", "timed")

    def __init__(self) -> None:
        self.elapsed = self.skew = self.skipped = self.lag = 0.0
        self.asked = self.timed = False
        self.on_move: Callable[[], None] | None = None

    @property
    def spent(self) -> float:
        """The time that the saga itself has taken."""
        return self.elapsed - self.skipped

    def now(self) -> float:
        """Return the services' time, in seconds since the epoch."""
        return START + self.elapsed

    def begin(self) -> None:
        """Reset the clock for a new run."""
        self.elapsed = self.skew = self.skipped = self.lag = 0.0
        self.asked = self.timed = False

    def isoformat(self) -> str:
        """Return the time in ISO 8601 format, in UTC."""
        return _isoformat(self.elapsed)

    def advance(self, seconds: float) -> None:
        """Advance the clock. `seconds` must not be negative."""
        self.sleep(seconds)
        self.skipped += seconds

    def sleep(self, seconds: float) -> None:
        """Advance the clock for a saga that waits. This counts towards its time limit."""
        if seconds < 0:
            msg = f"time cannot go back by {seconds} s"
            raise ValueError(msg)
        self.elapsed += seconds
        if self.on_move is not None:
            self.on_move()


@lru_cache(maxsize=1024)
def _isoformat(elapsed: float) -> str:
    # Cached, because runs repeat the same times.
    return datetime.fromtimestamp(START + elapsed, UTC).isoformat().replace("+00:00", "Z")


class Ids:
    """Sequential ids, counted for each prefix: `cr_1`, `cr_2`, `inv_1`."""

    __slots__ = ("_counts", "minted")

    def __init__(self) -> None:
        self._counts: dict[str, int] = {}
        self.minted: dict[str, str] = {}

    def next(self, prefix: str) -> str:
        """Return the next id with this prefix."""
        count = self._counts.get(prefix, 0) + 1
        self._counts[prefix] = count
        name = f"{prefix}_{count}"
        self.minted[name] = prefix
        return name

    def state(self) -> tuple[tuple[str, int], ...]:
        """Return the counter of each prefix."""
        return tuple(sorted(self._counts.items()))

    def reset(self) -> None:
        """Start all sequences again."""
        self._counts.clear()
        self.minted.clear()
