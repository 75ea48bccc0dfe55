"""Format the progress of a campaign, and its first problem."""

from __future__ import annotations

from collections.abc import Callable

from sagaproof._report.schema import ProblemPart
from sagaproof._report.text.card import place_of
from sagaproof._sandbox import real_time
from sagaproof._search.explorer import Progress

SLOW_S = 5.0
"""The real time in seconds after which progress is shown."""

_INTERVAL_S = 0.5


def problem_notice(problem: ProblemPart) -> str:
    """Return the lines that announce a problem while its campaign is still running."""
    place = f" at {place_of(problem.locations[0])}" if problem.locations else ""
    return f"first problem{place}: {problem.title} [{problem.id}]\n  replay  {problem.example.replay}"


class ProgressLine:
    """Passes a line to `show` at most twice a second, starting after `after_s` seconds of real time.

    `shown` is true once it has, so that the caller knows to erase the line.
    """

    def __init__(
        self,
        show: Callable[[str], None],
        *,
        after_s: float = SLOW_S,
        now: Callable[[], float] = real_time.monotonic,
    ) -> None:
        self._show = show
        self._now = now
        self._began = now()
        self._next = self._began + after_s
        self._size: tuple[int, int, float] = (-1, 0, 0.0)
        self.shown = False

    def __call__(self, progress: Progress) -> None:
        """Record the progress, and show it if a line is due."""
        now = self._now()
        if self._size[0] != progress.k:
            self._size = (progress.k, progress.runs, now)
        if now < self._next:
            return
        self._next = now + _INTERVAL_S
        self._show(self._line(progress, now))
        self.shown = True

    def _line(self, progress: Progress, now: float) -> str:
        found = "1 finding" if progress.findings == 1 else f"{progress.findings} findings"
        faults = "1 fault" if progress.k == 1 else f"{progress.k} faults"
        return (
            f"{progress.runs} runs, {found}; {progress.left} more with {faults}"
            f"{self._left(progress, now)} ({now - self._began:.0f} s so far)"
        )

    def _left(self, progress: Progress, now: float) -> str:
        _, runs, began = self._size
        made, took = progress.runs - runs, now - began
        if made <= 0 or took <= 0:
            return ""
        return f", about {progress.left * took / made:.0f} s"
