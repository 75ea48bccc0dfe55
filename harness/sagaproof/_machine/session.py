"""The state that all examples of one machine share: their runs, their statistics and their failures."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from math import inf
from typing import Final
from weakref import WeakSet

from hypothesis import currently_in_test_context, event

from sagaproof._checks.mistakes import is_specific
from sagaproof._machine.budget import Budget, SearchStopped
from sagaproof._machine.choices import Choices
from sagaproof._machine.disputed_hints import disputed_hints
from sagaproof._machine.judged_rules import JudgedRules
from sagaproof._machine.level_results import LevelResults
from sagaproof._machine.live_run import LiveRun
from sagaproof._machine.open_cells import OpenCells
from sagaproof._machine.reactions import Reactions
from sagaproof._machine.run_script import Kind, Place, ScriptRun, ScriptRuns, can_be_judged, kind_of
from sagaproof._machine.shrinking import run_if_possible, shrunk
from sagaproof._machine.statistics import Tables, ToolCount
from sagaproof._machine.systematic_runs import SystematicRuns
from sagaproof._machine.vocabulary import Vocabulary
from sagaproof._model.history import History
from sagaproof._model.notice import Notice
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.script import Script
from sagaproof._model.updates.judge import judged
from sagaproof._problems.cause import Cause
from sagaproof._run.agent import MissingField
from sagaproof._run.unmodelled import UnmodelledRequests
from sagaproof._search.campaign import ToolAnswers
from sagaproof._search.candidates import cells_of
from sagaproof._search.coverage import Coverage
from sagaproof.errors import SagaproofError

_RUNS_OF_A_FAILURE: Final = 200
"""A failing machine goes on until it has judged this many runs, which may show more problems."""

_STALL_MAX: Final = 20
"""Shrinking ends after this many attempts that fail to improve a replayable script and plan. Hypothesis
would make several hundred more, each of them a run of the agent, and `shrunk` continues anyway."""


class Violation(AssertionError):
    """An example violates a check. Hypothesis shrinks it, and then it is reported as a `Found`."""

    def __init__(self, trial: ScriptRun, kind: Kind) -> None:
        super().__init__(f"{kind.problem} under {trial.plan or 'no fault'}")
        self.trial, self.kind = trial, kind


class SearchEnded(BaseException):
    """Carries a harness error, or a failure that is shrunk far enough, past Hypothesis."""

    def __init__(self, error: Exception) -> None:
        super().__init__(error)
        self.error = error


@dataclass(slots=True)
class Promotion:
    """`scripts` out of `of` were explored in `runs` runs, and `left` single faults were not tried."""

    scripts: int = 0
    of: int = 0
    runs: int = 0
    left: int = 0


class Session:
    """Starts and judges the examples of one machine.

    Hypothesis searches for one kind of failure at a time. From the first failure of a search until
    `end_examples`, examples are attempts to shrink it: they are not counted, and fail only with that kind.

    Each run is judged at the machine's own level. It also counts for the lower levels that have its faults,
    and the lowest level with a problem is reported.

    Attributes:
        levels: The results of each level, lowest first. The last is the machine's own.
        level: The level that is reported. It is the machine's own until the search has ended.
        runs: Makes the systematic runs.
        runs_due: How many runs are queued, and how many examples are still to be drawn.
        cells: The cells that are still open.
        unexplained: The examples whose faults have together led to a new row of the grid, with their level.
        is_complete: Whether the search has made all its runs.
        has_tried_rules: Whether it has made the runs for the three rules.
        has_tried_tools: Whether it has made those for the table of tools too.
        last_run: How many runs it judges, once it has a problem and has tried the tools.
        stops_at_first: Whether the search ends with the first specific problem.
        has_rollback: Whether the agent offers `give_up`, or has compensated anything in any run.
        found: The shrunk trial of each kind that is reported.
        passed_over: The kinds that no longer fail an example.
        omitted: The kinds that were seen, but are not reported because the search stops at the first.
        promoted: The scripts that were the first examples to have a fault in a cell.
        unmodelled: The requests that a dialect lacks. Their runs are neither judged nor counted.
        tools: The answers about each tool that has had an effect in its systematic run.
        notices: Where the search stopped, and the compensations that never ran.
        on_problem: Is called with each new kind of problem, long before the search ends.
        on_news: Is called with a line about what has passed.
    """

    def __init__(
        self,
        levels: Sequence[ScriptRuns],
        vocabulary: Vocabulary,
        reactions: Reactions,
        budget: Budget,
        *,
        has_independent: bool,
    ) -> None:
        trials = levels[-1]
        self.levels = [LevelResults(one) for one in levels]
        self.level = self._drawing = self.levels[-1]
        self.vocabulary = vocabulary
        self._reactions = reactions
        self.budget = budget
        self.choices = Choices(vocabulary, trials)
        self.runs = SystematicRuns(trials, budget, self._before_run)
        self.cells = OpenCells(self.levels)
        self.unexplained: list[tuple[History, int]] = []
        self.unmodelled = UnmodelledRequests(trials.runner.world.state)
        trials.runner.unmodelled = self.unmodelled
        self.plays_model = bool(getattr(trials.subject.driver, "plays_model", False))
        self.tables = Tables(
            write_tools={tool: ToolCount() for tool in vocabulary.write_tools},
            tools_with_effect=set(vocabulary.deferred),
            application_calls=vocabulary.routes.application_calls,
        )
        self.coverage = Coverage()
        self.rules = JudgedRules(has_free_order=has_independent or bool(trials.settings.best_effort))
        self.tools: dict[str, ToolAnswers] = {}
        self.notices: list[Notice] = []
        self.found: dict[Kind, ScriptRun] = {}
        self.passed_over: set[Kind] = set()
        self.omitted: set[Kind] = set()
        self.promoted: dict[str, Script] = {}
        self.promotion: Promotion | None = None
        self.on_problem: Callable[[Cause], None] = lambda _cause: None
        self.on_news: Callable[[str], None] = lambda _line: None
        self.is_searching = self.is_complete = self.has_tried_rules = self.has_tried_tools = False
        self.stops_at_first = False
        self.has_rollback = vocabulary.routes.has_give_up
        self.runs_started = self.runs_due = 0
        self._is_fault_free = self._only_counts = self._is_shrinking = False
        self._smallest: Violation | None = None
        self._stalled = self._runs_judged = 0
        self.last_run = inf
        self._run: LiveRun | None = None
        self._usual: History | None = None
        """The fault-free run of the last example that had a fault."""
        self._behind_table: list[tuple[int, History]] = []
        self._tools_sampled: set[str] = set()
        self._cells: set[object] = set()
        self._counted: WeakSet[History] = WeakSet()

    @property
    def trials(self) -> ScriptRuns:
        """The runs of the level that is reported."""
        return self.level.trials

    @property
    def reactions(self) -> Reactions:
        """The actions that the simulated model can take."""
        return self._reactions._replace(
            gives_up=self._reactions.gives_up and self.vocabulary.routes.may_give_up
        )

    @property
    def failing(self) -> LevelResults | None:
        """The lowest level that has a problem."""
        return next((level for level in self.levels if level.seen), None)

    def _before_run(self) -> None:
        """Raise `SearchStopped` if the search knows enough, or its budget is used up."""
        if not self.is_searching or self._is_shrinking:
            self.budget.on_run()
            return
        if self.stops_at_first and any(level.has_specific_problem for level in self.levels):
            raise SearchStopped
        if self.has_tried_tools and self._runs_judged >= self.last_run:
            raise SearchStopped
        self.budget.allow_run()

    def begin_examples(self, level: int, *, fault_free: bool = False, only_counts: bool = False) -> None:
        """Draw the faults of a level. Unless it `only_counts`, fail for any kind that is not passed over."""
        self._drawing = self.levels[level]
        self.choices = Choices(self.vocabulary, self._drawing.trials)
        self._is_fault_free, self._only_counts = fault_free, only_counts

    def end_examples(self) -> None:
        """Return to systematic runs."""
        self.abandon_run()
        self._is_shrinking, self._smallest = False, None
        self._drawing, self._is_fault_free = self.levels[-1], False

    def start_run(self) -> LiveRun:
        """Start the run of the next example."""
        self.abandon_run()
        self._before_run()
        self.runs_started += 1
        self._run = LiveRun(self._drawing.trials, self.vocabulary.routes, fault_free=self._is_fault_free)
        return self._run

    def abandon_run(self, failure: BaseException | None = None) -> None:
        """End any current run without judging it. `failure` is what a rule or an invariant raised."""
        run, self._run = self._run, None
        if run is None:
            return
        if failure is not None:
            self.tables.examples += not self._is_shrinking
            self._is_shrinking = True
            if not isinstance(failure, SagaproofError):
                failure.add_note(f"Faults injected so far: {self.trials.runner.world.gate.plan or 'none'}")
        run.abandon()
        if isinstance(failure, Exception) and self.is_searching and self.budget.is_out_of_time:
            raise SearchEnded(failure)

    def finish_run(self, steps: Sequence[str], rule_of: Mapping[str, str]) -> None:
        """End the current run and judge it. `rule_of` names the rule of each call id."""
        if self._run is None:
            return
        has_faults = bool(self.trials.runner.world.gate.plan)
        try:
            history = self.end_run()
            self.watch(history.script)
            trial = self.trials.judged(history)
        except MissingField:
            if not has_faults:
                raise
            # The model used an id that exists only through a fault, such as that of a duplicate. The script
            # has no fault-free run, so the example can be neither judged nor replayed.
            self.trials.runner.note(
                "some examples were not judged, because the model used an id that only a fault produces",
                "examples not judged",
            )
            return
        if not self._is_shrinking and can_be_judged(trial.history):
            self.tables.count_example(steps)
            self._count(trial, rule_of)
        known = self._smallest
        kind = self._failing_kind(trial)
        if kind is None:
            self._stalled += 1
            is_stalled = self._stalled == _STALL_MAX or self.budget.is_out_of_time
            if known is not None and is_stalled and self.replayed(known) is not None:
                raise SearchEnded(known)
            return
        if known is None or (known.trial.script, known.trial.plan) != (trial.script, trial.plan):
            self._stalled = 0
        self._is_shrinking, self._smallest = True, Violation(trial, kind)
        raise self._smallest

    def end_run(self) -> History:
        """End the current run, and return its history. It is neither judged nor counted."""
        run = self._run
        assert run is not None
        history = run.finish()
        self._run = None
        if run.was_cut_short and not history.plan:
            self.trials.runner.note(
                "the agent called its model from changing threads, so some examples ended early",
                "examples cut short",
            )
        return self._compared(history)

    def watch(self, script: Script) -> None:
        """Watch the new tools of a script for writes that bypass the interceptors. That run is slow."""
        if not self.trials.has_watched(script):
            self.trials.fault_free(script)

    def _failing_kind(self, trial: ScriptRun) -> Kind | None:
        """Return the kind of problem with which an example fails the current search."""
        if self._only_counts:
            return None
        if self._smallest is not None:
            return self._smallest.kind if self._smallest.kind in trial.problems else None
        return next((kind for kind in trial.problems if kind not in self.passed_over), None)

    def replayed(self, violation: Violation) -> ScriptRun | None:
        """Run the script and plan of a violation. Return None unless they show the same problem."""
        try:
            trial = self.trials.of(violation.trial.script, violation.trial.plan)
        except SagaproofError:
            return None
        return trial if violation.kind in trial.problems else None

    def shrink(self, violation: Violation) -> None:
        """Add the smallest example of a violation to `found`, unless no script and plan reproduce it."""
        kind, is_symptom = violation.kind, self.level.is_symptom
        examples = [violation.trial, *(one for one in self.level.by_cause.values() if kind in one.problems)]
        examples.sort(key=lambda example: (is_symptom(example, kind), example.rank(kind)))
        trial = next(filter(None, (self.replayed(Violation(example, kind)) for example in examples)), None)
        if trial is None:
            return
        is_worst, was_symptom = kind_of(trial) == kind, is_symptom(trial, kind)
        blamed_model = trial.blames_model(kind)

        def fails(smaller: ScriptRun) -> bool:
            if (not was_symptom and is_symptom(smaller, kind)) or smaller.blames_model(kind) > blamed_model:
                return False
            # A worse problem in the same run would take over its regression test.
            return kind_of(smaller) == kind if is_worst else kind in smaller.problems

        self.found[kind] = shrunk(
            self.trials, trial, fails, self.budget, gives_up=self.vocabulary.routes.may_give_up
        )

    def run_if_possible(self, script: Script, plan: Plan) -> History | None:
        """Run a plan, unless the script lacks one of its points."""
        self._before_run()
        return run_if_possible(self.trials, script, plan, self.runs.fault_free(script))

    def places(self, history: History) -> list[Place]:
        """Return the points of a run that can get a fault, however many its plan has."""
        return self.trials.places(history) if self.trials.settings.faults and not history.is_aborted else []

    def level_of(self, history: History, injection: Injection) -> int:
        """Return the lowest level that adds a fault to a run."""
        for number, trials in enumerate(level.trials for level in self.levels[:-1]):
            if trials.settings.faults and any(
                trials.allows(injection, one) for one in trials.places(history)
            ):
                return number
        return len(self.levels) - 1

    def count_for_table(self, history: History) -> None:
        """Count a run of the table of tools. It has at most one fault."""
        level = max(
            (self.level_of(self.runs.fault_free(history.script), one) for one in history.plan), default=0
        )
        self.count_systematic(history, level)
        if level and self.failing is not None and can_be_judged(history):
            self._behind_table.append((level, history))

    def choose_level(self) -> None:
        """Report the lowest level that fails, with any problem that the table shows under a higher fault."""
        self.level = self.failing or self.level
        for level, history in self._behind_table:
            if level > self.levels.index(self.level) and (trial := self.trials.judged(history)).problems:
                self.count_at(self.level, trial)

    def count_systematic(
        self, history: History, level: int = 0, *, is_generated: bool = False, fails_last_call: bool = False
    ) -> None:
        """Judge and count a run that Hypothesis did not make, and open the cells that it reaches.

        `level` is the lowest that has its faults. It `is_generated` if other scripts should be preferred.
        """
        if not can_be_judged(history):
            return
        trial = ScriptRun.unjudged(history)
        if history not in self._counted:  # the grid may ask for it again, as the start of another cell
            self._counted.add(history)
            trial = self.trials.judged(history)
            self._count_run(trial, level, {})
        self._open_cells(trial, level, is_generated=is_generated, fails_last_call=fails_last_call)

    def _open_cells(
        self, trial: ScriptRun, level: int, *, is_generated: bool, fails_last_call: bool = False
    ) -> None:
        """A plan that fails gets no further fault, unless a baseline needs all problems."""
        has_failed = trial.plan and any(is_specific(kind.problem) for kind in trial.problems)
        if not has_failed or self.trials.settings.has_baseline:
            self.cells.add(trial, level, is_generated=is_generated, fails_last_call=fails_last_call)

    def _compared(self, history: History) -> History:
        """Return the history with the fault-free run that a replay would compare it with."""
        if history.is_aborted:
            return history
        script = history.script
        tools = {call.tool for call in script.every_call()}
        if self.trials.runner.has_observed_services and not tools <= self._tools_sampled:
            # A new script name is sampled for fields that vary.
            self._tools_sampled |= tools
            self.runs.forget()
            self.trials.run(replace(script, name=f"with {len(self._tools_sampled)} tools"), EMPTY, None)
            self._usual = self.trials.fault_free(script)
            return self.trials.run(script, history.plan, self._usual) if history.plan else self._usual
        if history.plan:
            self._usual = self.trials.fault_free(script)
            return self.trials.runner.compared(history, self._usual)
        history = judged(history, None)
        history.twin = history
        return history

    def _count_run(self, trial: ScriptRun, level: int, rule_of: Mapping[str, str]) -> None:
        history = trial.history
        self._runs_judged += 1
        self.tables.count_trial(trial, rule_of)
        self.coverage.add(history)
        self.rules.add(trial)
        self.notices += [one for one in disputed_hints(history) if one not in self.notices]
        self.has_rollback |= bool(history.asked_at and history.compensations)
        for results in self.levels[level:]:
            # The lower levels ask for less, so a run that passes needs no other verdict.
            is_judged = results is self.level or not trial.violated
            self.count_at(results, trial if is_judged else results.trials.judged(history))

    def count_at(self, level: LevelResults, trial: ScriptRun) -> None:
        """Count a run for one level, and tell the user of its problems unless a lower level has any."""
        for cause in level.add(trial, self.tables.examples):
            if level is self.failing:
                self.on_problem(cause)
            if self.last_run == inf and not level.trials.settings.has_baseline:
                # The same fault may show more at the other tools.
                runs_min = _RUNS_OF_A_FAILURE if self.has_rollback else 0
                self.last_run = max(runs_min, self._runs_judged + len(self.vocabulary.tools))

    def _count(self, trial: ScriptRun, rule_of: Mapping[str, str]) -> None:
        level = self.levels.index(self._drawing)
        self._count_run(trial, level, rule_of)
        self._open_cells_of_example(trial, level)
        self.runs_due = max(0, self.runs_due - 1)
        cells = cells_of(trial.history)
        if not self._cells.issuperset(cells):
            self._cells.update(cells)
            self.promoted.setdefault(repr(trial.script), trial.script)
        if currently_in_test_context():
            event(f"the saga reported {trial.history.claim}")
            for where, _ in cells:
                event(f"fault at {where.operation}")

    def _open_cells_of_example(self, trial: ScriptRun, level: int) -> None:
        """The points before a fault are also those of the run without it, where a fault can be added."""
        if trial.plan and self._usual is not None and not self._usual.is_aborted:
            self.cells.add(ScriptRun.unjudged(self._usual), 0, is_generated=True)
        if len(trial.plan) > 1 and self.cells.has_new_row(trial.history):
            self.unexplained.append((trial.history, level))
        if len(trial.plan) < max(2, self.trials.settings.faults):
            self._open_cells(trial, level if trial.plan else 0, is_generated=True)
