"""Collect the problems and the cells of one level of a machine."""

from collections.abc import Iterator

from sagaproof._checks.mistakes import is_specific
from sagaproof._machine.run_script import Kind, ScriptRun, ScriptRuns
from sagaproof._model.point import PointClass
from sagaproof._problems.cause import Cause


class LevelResults:
    """Counts the runs whose faults a level has.

    Attributes:
        trials: Judges and collects the runs with the checks of this level.
        seen: The first example of each kind of problem.
        by_cause: The smallest example of each cause.
        first: The number of examples up to the first of each kind.
        possible: The cells of the report that any known run could cover.
        is_searched: Whether all its cells and examples have been run.
    """

    def __init__(self, trials: ScriptRuns) -> None:
        self.trials = trials
        self.seen: dict[Kind, ScriptRun] = {}
        self.by_cause: dict[Cause, ScriptRun] = {}
        self.first: dict[Kind, int] = {}
        self.possible: set[tuple[PointClass, str]] = set()
        self.is_searched = False

    @property
    def name(self) -> str:
        """The value of `level=`."""
        return self.trials.settings.level

    @property
    def has_specific_problem(self) -> bool:
        """Whether it has a problem that says something about this code."""
        return any(is_specific(kind.problem) for kind in self.seen)

    def add(self, trial: ScriptRun, examples: int) -> Iterator[Cause]:
        """Count a run, and yield the cause of each kind of problem that is new."""
        self.trials.kept(trial)
        for cause in (one.alone for one in self.trials.settings.to_report(*trial.causes)):
            kind = Kind(str(cause.mistake))
            if cause not in self.by_cause or trial.rank(kind) < self.by_cause[cause].rank(kind):
                self.by_cause[cause] = trial
        for kind, (_, cause) in trial.problems.items():
            if kind not in self.seen:
                self.seen[kind], self.first[kind] = trial, examples
                yield cause

    def is_symptom(self, trial: ScriptRun, kind: Kind) -> bool:
        """Return whether the report would file this example under another mistake at the same step."""
        settings = self.trials.settings
        known = {(cause.mistake, cause.step) for cause in self.by_cause if not settings.accepts(cause)}
        return all(
            any((deeper, cause.step) in known for deeper in cause.unless)
            for cause in settings.to_report(*trial.causes)
            if cause.mistake == kind.problem
        )
