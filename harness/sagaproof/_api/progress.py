"""Format the progress of a campaign, its expected time and its first problem."""

from collections.abc import Callable

from sagaproof._api.options import auto_workers
from sagaproof._report.formatting import plural
from sagaproof._report.schema import ProblemPart
from sagaproof._report.text.card import place_of
from sagaproof._sandbox import real_time
from sagaproof._search.explorer import Progress
from sagaproof._search.settings import Settings

SLOW_S = 2.0
"""The real time in seconds after which progress is shown."""

_INTERVAL_S = 0.5
_PACE_KNOWN_S = 5.0
_LONG_S = 60.0


def problem_notice(problem: ProblemPart) -> str:
    """Return the lines that announce a problem while its campaign is still running."""
    place = f" at {place_of(problem.locations[0])}" if problem.locations else ""
    return f"first problem{place}: {problem.title} [{problem.id}]\n  replay  {problem.example.replay}"


class ProgressLine:
    """Passes a line to `show` every `every_s` seconds of real time, starting after `after_s`.

    `shown` is true once it has, so that the caller knows to erase the line. `write` gets the lines that stay:
    those of `say`, and one forecast if the search will be long.
    """

    def __init__(
        self,
        show: Callable[[str], None],
        write: Callable[[str], None] = lambda _text: None,
        *,
        after_s: float = SLOW_S,
        every_s: float = _INTERVAL_S,
        now: Callable[[], float] = real_time.monotonic,
    ) -> None:
        self._show, self.write, self._now, self._every_s = show, write, now, every_s
        self._began = now()
        self._next = self._began + after_s
        self._starts: dict[str, tuple[int, float]] = {}
        self._forecast_levels: set[str] = set()
        self._held: list[str] = []
        self.shown = False

    def say(self, *texts: str) -> None:
        """Write lines that stay. Hold them back at first, since a quick search is about to report anyway."""
        self._held += texts
        while self._held and self._now() - self._began >= SLOW_S:
            self.write(self._held.pop(0))

    def __call__(self, progress: Progress) -> None:
        """Record the progress, and show whatever is due."""
        self.say()
        settings, now = progress.settings, self._now()
        # An explored test may search several levels, and each counts its runs from zero.
        runs, began = self._starts.setdefault(settings.level if settings else "", (progress.runs, now))
        left = progress.expected or progress.left
        seconds = left * (now - began) / (progress.runs - runs) if progress.runs > runs else 0.0
        if settings and settings.seconds_max is not None:
            seconds = min(seconds, self._began + settings.seconds_max - now)
        is_long = seconds >= _LONG_S and now - began >= _PACE_KNOWN_S
        if settings and is_long and settings.level not in self._forecast_levels:
            self._forecast_levels.add(settings.level)
            self.write(_forecast(settings, seconds))
        if now >= self._next:
            self._next, self.shown = now + self._every_s, True
            which = f"with {plural(progress.k, 'fault')}" if left == progress.left else "in all"
            rest = f"; {left} more {which}{f', about {seconds:.0f} s' if seconds > 0 else ''}" if left else ""
            found = plural(progress.findings, "finding")
            self._show(f"{progress.runs} runs, {found}{rest} ({now - self._began:.0f} s so far)")


def _forecast(settings: Settings, seconds: float) -> str:
    text = f"level {settings.level} may take about {plural(round(seconds / 60), 'more minute')}. "
    if settings.workers == 1 and not (settings.executor or settings.coverage) and auto_workers() > 1:
        text += 'To use all cores, set workers="auto" or pass --saga-workers=auto. '
    flags = [] if settings.level == "basic" else ["--saga-level=basic"]
    if settings.faults > 1:
        flags.append(f"--saga-faults={settings.faults - 1}")
    return f"{text}For a quicker answer, pass {' or '.join(flags) or '--saga-seconds=60'}"
