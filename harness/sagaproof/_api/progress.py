"""Format the progress of a campaign, its expected time and its first problem."""

from collections.abc import Callable

from sagaproof._report.schema import ProblemPart
from sagaproof._report.text.card import place_of
from sagaproof._sandbox import real_time
from sagaproof._search.explorer import Progress
from sagaproof._search.settings import Settings

SLOW_S = 5.0
"""The real time in seconds after which progress is shown."""

_INTERVAL_S = 0.5
_LONG_S = 120.0


def problem_notice(problem: ProblemPart) -> str:
    """Return the lines that announce a problem while its campaign is still running."""
    place = f" at {place_of(problem.locations[0])}" if problem.locations else ""
    return f"first problem{place}: {problem.title} [{problem.id}]\n  replay  {problem.example.replay}"


class Forecast:
    """Says once that a campaign will take minutes, and what is cheaper. Passes all progress on to `then`."""

    def __init__(
        self,
        show: Callable[[str], None],
        then: Callable[[Progress], None] | None = None,
        *,
        now: Callable[[], float] = real_time.monotonic,
    ) -> None:
        self._show = show
        self._then = then
        self._now = now
        self._starts: dict[str, tuple[int, float]] = {}
        self._shown: set[str] = set()

    def __call__(self, progress: Progress) -> None:
        """Record the progress, and show the forecast as soon as the pace is known."""
        if self._then is not None:
            self._then(progress)
        settings, now = progress.settings, self._now()
        if settings is None or settings.seconds_max is not None or settings.level in self._shown:
            return
        # A test may search several levels, and each counts its runs from zero.
        runs, began = self._starts.setdefault(settings.level, (progress.runs, now))
        if now - began < SLOW_S or progress.runs <= runs:
            return
        seconds = progress.expected * (now - began) / (progress.runs - runs)
        if seconds >= _LONG_S:
            self._shown.add(settings.level)
            self._show(
                f"level {settings.level} may take about {seconds / 60:.0f} more minutes. "
                f"For a quicker answer, pass {_cheaper(settings)}"
            )


def _cheaper(settings: Settings) -> str:
    flags = [] if settings.level == "basic" else ["--saga-level=basic"]
    if settings.faults > 1:
        flags.append(f"--saga-faults={settings.faults - 1}")
    return " or ".join(flags) or "--saga-seconds=60"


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
