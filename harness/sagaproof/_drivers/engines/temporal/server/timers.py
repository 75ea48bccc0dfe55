"""The clock and the timers of the stand-in."""

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from google.protobuf.duration_pb2 import Duration
from google.protobuf.timestamp_pb2 import Timestamp

from sagaproof._sandbox.active_run import run_of_thread

_DIGITS: Final = 6

_BEFORE_SKIPPING_S: Final = 0.05
"""Outside a run, the real time that a test gets for its next request before the clock skips ahead."""


def seconds(duration: Duration) -> float:
    """Return a duration in seconds. One that is not set is 0, which to Temporal means no limit."""
    return duration.ToNanoseconds() / 1e9


@dataclass(eq=False, slots=True)
class Timer:
    """A callback, the time at which it is due, and what it belongs to."""

    due: float
    callback: Callable[[], object]
    owner: object


class Timers:
    """Timers on the clock of the world.

    In a run, the event loop jumps to the next timer by itself. Before and after the run that clock stands
    still, so time is skipped here, as by Temporal's time-skipping test server.
    """

    def __init__(self, clock: Callable[[], float], after_firing: Callable[[], None]) -> None:
        self._clock = clock
        self._after_firing = after_firing
        self._skipped = 0.0
        self._pending: list[Timer] = []
        self._wake_up: asyncio.TimerHandle | None = None

    def __len__(self) -> int:
        return len(self._pending)

    def now(self) -> float:
        """Return the seconds since the test began."""
        return round(self._clock() + self._skipped, _DIGITS)

    def timestamp(self) -> Timestamp:
        """Return the wall-clock time of the server."""
        stamp = Timestamp()
        stamp.FromMicroseconds(round((time.time() + self._skipped) * 1e6))
        return stamp

    def add(self, owner: object, delay: float, callback: Callable[[], object]) -> None:
        """Call back after a delay. Timers due together fire in the order in which they were added."""
        self._pending.append(Timer(round(self.now() + delay, _DIGITS), callback, owner))
        self._pending.sort(key=lambda timer: timer.due)

    def cancel(self, owner: object) -> None:
        """Cancel the timers of one owner."""
        self._pending = [timer for timer in self._pending if timer.owner != owner]

    def fire_due(self) -> None:
        """Fire the timers that are due. A call that blocks the loop advances the clock past them."""
        while self._pending and self._pending[0].due <= self.now():
            self._pending.pop(0).callback()

    def arm(self, *, may_skip: bool) -> None:
        """Have the running loop wake up for the next timer."""
        self.disarm()
        if not self._pending:
            return
        due = self._pending[0].due
        delay = due - self.now()
        if may_skip and run_of_thread() is None:
            delay = min(delay, _BEFORE_SKIPPING_S)
        self._wake_up = asyncio.get_running_loop().call_later(delay, self._wake, due)

    def disarm(self) -> None:
        """Leave no timer in the loop."""
        if self._wake_up is not None:
            self._wake_up.cancel()

    def _wake(self, due: float) -> None:
        self._skipped += max(0.0, due - self.now())
        self.fire_due()
        self._after_firing()
