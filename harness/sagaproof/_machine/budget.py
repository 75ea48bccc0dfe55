"""The limits of a machine's search: `runs=` and `seconds=`, counted from its first probe."""

from collections.abc import Callable

from sagaproof._run.runner import Runner
from sagaproof._sandbox import real_time
from sagaproof._search.settings import Settings


class SearchStopped(BaseException):
    """Ends a search before its next run. It passes through Hypothesis, which would shrink an `Exception`."""


class Budget:
    """`runs_in_workers` are not counted by the runner of this process. `on_run` shows progress."""

    def __init__(self, settings: Settings, runner: Runner) -> None:
        self.runs_in_workers = 0
        self.is_used_up = False
        self.on_run: Callable[[], None] = lambda: None
        self._settings = settings
        self._runner = runner
        self._began = real_time.monotonic()

    @property
    def runs(self) -> int:
        """The number of all runs so far, including those made only for comparison."""
        return self._runner.runs + self.runs_in_workers

    @property
    def runs_left(self) -> int:
        """The number of further runs that `runs=` allows."""
        return max(0, self._settings.runs_max - self.runs)

    @property
    def is_out_of_time(self) -> bool:
        """Whether `seconds=` have passed."""
        seconds = self._settings.seconds_max
        return seconds is not None and real_time.monotonic() - self._began > seconds

    def allow_run(self) -> None:
        """Raise `SearchStopped` unless there is room for another run."""
        self.on_run()
        if self.is_out_of_time or not self.runs_left:
            self.is_used_up = True
            raise SearchStopped
