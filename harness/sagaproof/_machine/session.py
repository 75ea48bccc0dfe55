"""The state that all examples of one machine share: their runs, their statistics and their failures."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from hypothesis import currently_in_test_context, event

from sagaproof._checks.analysis.agent_steps import can_roll_back
from sagaproof._checks.mistakes import is_specific
from sagaproof._machine.choices import Choices
from sagaproof._machine.disputed_hints import disputed_hints
from sagaproof._machine.live_run import LiveRun
from sagaproof._machine.open_cells import OpenCells
from sagaproof._machine.run_script import Kind, ScriptRun, ScriptRuns, can_be_judged, kind_of
from sagaproof._machine.shrinking import run_if_possible, shrunk
from sagaproof._machine.statistics import Tables, ToolCount
from sagaproof._machine.systematic_runs import SystematicRuns
from sagaproof._machine.untested_tools import untested_tools, with_exception
from sagaproof._machine.vocabulary import Vocabulary
from sagaproof._model.history import History
from sagaproof._model.notice import Notice, note
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._model.script import Script
from sagaproof._model.updates.judge import judged
from sagaproof._problems.cause import Cause
from sagaproof._run.agent import MissingField
from sagaproof._run.unmodelled import UnmodelledRequests
from sagaproof._search.campaign import Reach, ToolAnswers
from sagaproof._search.candidates import cells_of
from sagaproof._search.coverage import Coverage
from sagaproof._search.explorer import Progress
from sagaproof.errors import SagaproofError

_STALL_MAX: Final = 20
"""Shrinking ends after this many attempts that fail to improve a replayable script and plan. Hypothesis
would make several hundred more, each of them a run of the agent, and `shrunk` continues anyway."""


class Violation(AssertionError):
    """An example violates a check. Hypothesis shrinks it, and then it is reported as a `Found`."""

    def __init__(self, trial: ScriptRun, kind: Kind) -> None:
        super().__init__(f"{kind.problem} under {trial.plan or 'no fault'}")
        self.trial, self.kind = trial, kind


class SearchEnded(BaseException):
    """Carries a harness error or a sufficiently shrunk violation past Hypothesis, to end its shrinking."""

    def __init__(self, error: SagaproofError | Violation) -> None:
        super().__init__(error)
        self.error = error


class BudgetUsedUp(BaseException):
    """Ends the examples of Hypothesis."""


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
    `begin_search`, examples are attempts to shrink it: they are not counted, and fail only with that kind.

    Attributes:
        levels: The runs of each level to search, lowest first. The last is the machine's own.
        trials: The runs of the current level, which in the end is the one that is reported.
        runs: Makes the runs of the grid, for all levels.
        cells: The cells of this level that are still open.
        unexplained: The examples whose faults have together led to a new row of the grid.
        is_cut_short: Whether runs that were due at this level have been left out.
        stops_at_first: Whether the search ends with the first specific problem.
        has_rollback: Whether the agent offers `give_up`, or has compensated anything in any run.
        seen: The first example of each kind that any counted run of this level has shown.
        found: The shrunk trial of each kind that is reported.
        first: The number of the example, from 1, that first showed each kind.
        passed_over: The kinds that no longer fail an example.
        omitted: The kinds that were seen, but are not reported because the search stops at the first.
        promoted: The scripts that were the first examples to have a fault in a cell.
        unmodelled: The requests that a dialect lacks. Their runs are neither judged nor counted.
        tools: The answers about each tool that has had an effect in its systematic run.
        updating_tools: Those of them that update an object, with the arguments that may hold the new value.
        table_runs: The runs behind the answers. They are made once, and judged at each level.
        has_judged_table: Whether this level has judged them.
        unjudged: Further runs of each tool, whose faults may belong to a higher level than the first.
        notices: Where the search stopped, and the compensations that never ran. None fails the machine.
        on_problem: Is called when a level first shows a kind of problem, long before the search ends.
        on_progress: Is called after each run of the grid and each example.
    """

    def __init__(self, levels: Sequence[ScriptRuns], vocabulary: Vocabulary) -> None:
        self.levels = levels
        self.vocabulary = vocabulary
        self.runs = SystematicRuns(levels[-1])
        self.begin_level(levels[-1])
        trials = self.trials
        self.unmodelled = UnmodelledRequests(trials.runner.world.state)
        trials.runner.unmodelled = self.unmodelled
        self.plays_model = bool(getattr(trials.subject.driver, "plays_model", False))
        self.tables = Tables(
            write_tools={tool: ToolCount() for tool in vocabulary.write_tools},
            application_calls=vocabulary.routes.application_calls,
        )
        self.tools: dict[str, ToolAnswers] = {}
        self.updating_tools: dict[str, list[str]] = {}
        self.table_runs: list[History] = []
        self.unjudged: list[tuple[Script, Injection]] = []
        self.notices: list[Notice] = []
        self.on_problem: Callable[[Cause], None] = lambda _cause: None
        self.on_progress: Callable[[Progress], None] = lambda _progress: None
        self.stops_at_first = self.has_rollback = False
        self.promotion: Promotion | None = None
        self.runs_started = 0
        self._is_fault_free = self._only_counts = False
        self._is_shrinking = False
        self._smallest: Violation | None = None
        self._stalled = 0
        self._run: LiveRun | None = None
        self._tools_used: set[str] = set()
        self._has_give_up = False
        self._examples_left = 0

    def begin_level(self, trials: ScriptRuns) -> None:
        """Search at one of the `levels`. What was found or tried at another does not count for it."""
        self.trials = trials
        self.choices = Choices(self.vocabulary, trials)
        self.runs.keeps_faulted_runs = trials is not self.levels[-1]
        self.cells = OpenCells(trials)
        self.unexplained: list[History] = []
        self.is_cut_short = False
        self.coverage = Coverage()
        self.seen: dict[Kind, ScriptRun] = {}
        self._by_cause: dict[Cause, ScriptRun] = {}
        self.found: dict[Kind, ScriptRun] = {}
        self.first: dict[Kind, int] = {}
        self.passed_over: set[Kind] = set()
        self.omitted: set[Kind] = set()
        self.promoted: dict[str, Script] = {}
        self.has_judged_table = False
        self._cells: set[object] = set()
        self._counted: set[History] = set()

    @property
    def has_specific_problem(self) -> bool:
        """Whether this level has shown a problem at which the search may stop."""
        return _has_specific(self.seen)

    @property
    def is_over(self) -> bool:
        """Whether the search ends at once, because it stops at the first problem and has one."""
        return self.stops_at_first and self.has_specific_problem

    def report_progress(self, faults: int, runs_left: int) -> None:
        """Pass on that `runs_left` runs with this many faults are due."""
        self.on_progress(Progress(faults, self.runs.count, runs_left, len(self.seen)))

    def begin_search(self, examples: int = 0, *, fault_free: bool = False, only_counts: bool = False) -> None:
        """Count examples again. Unless it `only_counts`, fail for any kind that is not passed over."""
        self._examples_left = examples
        self._is_shrinking, self._smallest = False, None
        self._is_fault_free, self._only_counts = fault_free, only_counts

    def start_run(self) -> LiveRun:
        """Start the run of the next example."""
        self.abandon_run()
        self.runs_started += 1
        self._run = LiveRun(self.trials, self.vocabulary.routes, fault_free=self._is_fault_free)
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

    def finish_run(self, steps: Sequence[str], rule_of: Mapping[str, str]) -> None:
        """End the current run and judge it. `rule_of` names the rule of each call id."""
        if self._run is None:
            return
        has_faults = bool(self.trials.runner.world.gate.plan)
        try:
            trial = self.trials.judged(self.end_run())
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
            if not self._is_shrinking and not self.runs.runs_left:
                raise BudgetUsedUp
            self._stalled += 1
            if known is not None and self._stalled == _STALL_MAX and self.replayed(known) is not None:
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
        kind = violation.kind
        examples = [violation.trial, *(trial for trial in self._by_cause.values() if kind in trial.problems)]
        examples.sort(key=lambda example: (self._is_symptom(example, kind), example.rank(kind)))
        trial = next(filter(None, (self.replayed(Violation(example, kind)) for example in examples)), None)
        if trial is None:
            return
        is_worst, is_symptom = kind_of(trial) == kind, self._is_symptom(trial, kind)

        def fails(smaller: ScriptRun) -> bool:
            if not is_symptom and self._is_symptom(smaller, kind):
                return False
            # A worse problem in the same run would take over its regression test.
            return kind_of(smaller) == kind if is_worst else kind in smaller.problems

        self.found[kind] = shrunk(self.trials, trial, fails)

    def _is_symptom(self, trial: ScriptRun, kind: Kind) -> bool:
        """Return whether the report would file this example under another mistake at the same step."""
        accepts = self.trials.settings.accepts
        known = {(cause.mistake, cause.step) for cause in self._by_cause if not accepts(cause)}
        return all(
            any((deeper, cause.step) in known for deeper in cause.unless)
            for cause in self.trials.settings.to_report(*trial.causes)
            if cause.mistake == kind.problem
        )

    def failing_below(self) -> tuple[ScriptRuns, ScriptRun] | None:
        """Return the lowest level below this one at which a shrunk example fails too, with its run there."""
        for lower in self.levels[: self.levels.index(self.trials)]:
            for example in self.found.values():
                if len(example.plan) > lower.settings.faults:
                    continue
                history = run_if_possible(
                    lower, example.script, example.plan, lower.fault_free(example.script)
                )
                if history is not None and _has_specific((trial := lower.judged(history)).problems):
                    return lower, trial
        return None

    def run_if_possible(self, script: Script, plan: Plan) -> History | None:
        """Run a plan, unless the script lacks one of its points or the budget is used up."""
        if not self.runs.runs_left:
            self.is_cut_short = True
            return None
        return run_if_possible(self.trials, script, plan, self.runs.fault_free(script))

    def count_systematic(
        self, history: History, *, is_generated: bool = False, fails_last_call: bool = False
    ) -> None:
        """Judge and count a run that Hypothesis did not make, and open the cells that it reaches.

        It `is_generated` if its script goes back to an example.
        """
        if not can_be_judged(history):
            return
        trial = self.trials.judged(history)
        if history not in self._counted:
            self._count_run(trial, {})
        if not history.plan:  # the grid may ask for it again, as the start of another cell
            self._counted.add(history)
        self._open_cells(trial, is_generated=is_generated, fails_last_call=fails_last_call)

    def _open_cells(self, trial: ScriptRun, *, is_generated: bool, fails_last_call: bool = False) -> None:
        """As in `@explore`, a plan that fails below level strict gets no further fault."""
        settings = self.trials.settings
        skips_failing = settings.profile.is_lenient and not settings.has_baseline
        if skips_failing and trial.plan and _has_specific(trial.problems):
            self.is_cut_short = True
            return
        self.cells.add(trial, is_generated=is_generated, fails_last_call=fails_last_call)

    def conclude(self) -> None:
        """Finish the campaign of the level at which the search has ended."""
        unfinished = ""
        if not self.trials.settings.faults:
            unfinished = "no faults were requested (faults=0)"
        elif self.cells or self.is_cut_short:
            unfinished = "the search stopped at a problem" if self.seen else "the search ended early"
            unfinished = unfinished if self.runs.runs_left else "the budget ran out"
        reach = Reach(frozenset(self.cells.possible), unfinished)
        self.trials.conclude(self.found, {kind.problem for kind in self.omitted}, reach)

    def unmodelled_gaps(self) -> Iterator[tuple[str, str]]:
        """Yield the text and the name of a gap for each request that a dialect does not model."""
        for tool in self.vocabulary.unmodelled:
            why = with_exception(self.vocabulary.excluded[tool], tool, self.vocabulary)
            yield f"the tool {tool} was left out: {why}", f"the tool {tool}"
        for tool, error in self.unmodelled.by_tool.items():
            yield f"the tool {tool} was not judged in some runs: {error}", f"the tool {tool}"
        for error in self.unmodelled.without_tool():
            yield f"some runs were not judged: {error}", "unmodelled requests"

    def note_untested(self) -> None:
        """Report each tool that was not tested as a gap, and note each compensation that never ran."""
        declared = getattr(self.trials.subject.driver, "tools", ())
        for tool, text in untested_tools(self.vocabulary, self.tables, declared).items():
            if tool not in self.unmodelled.by_tool:
                self.trials.runner.note(f"the tool {tool} {text}", f"the tool {tool}")
        # Without `give_up`, no run needs to compensate the last request of a tool.
        ignored = {"uncalled"} if self._has_give_up else {"uncalled", "uncompensated"}
        gaps = self.coverage.gaps(declared)
        self.notices += [gap._replace(fails=False) for gap in gaps if gap.kind not in ignored]
        if unmarked := [name for name, tool in self.tools.items() if tool.omits_is_error]:
            text = "these tools return a failure without isError, so a client takes it for a result"
            self.notices.append(note(f"{text}: {', '.join(unmarked)}"))

    def tool_answers(self) -> tuple[ToolAnswers, ...]:
        """Return the answers about each write tool, also those that the systematic runs could not call."""
        vocabulary, tables = self.vocabulary, self.tables
        names = dict.fromkeys([*self.tools, *tables.write_tools, *vocabulary.excluded_writes])
        # Shrunk examples are not counted, but they are shown, and the table must not contradict them.
        shown = Tables(application_calls=tables.application_calls)
        for trial in self.found.values():
            shown.count_trial(trial, {})
        exercised = tables.tools_with_effect | shown.tools_with_effect
        return tuple(
            self.tools.get(name) or ToolAnswers(name, is_exercised=name in exercised)
            for name in sorted(names)
        )

    def _compared(self, history: History) -> History:
        """Return the history with the fault-free run that a replay would compare it with."""
        if history.is_aborted:
            return history
        script = history.script
        tools = {call.tool for call in script.every_call()}
        if not tools <= self._tools_used:
            # A new script name is sampled for fields that vary. That is separate from the first `fault_free`
            # of a tool, which is watched for writes that bypass the interceptors and is several times slower.
            self._tools_used |= tools
            if self.trials.runner.has_observed_services:
                self.runs.forget()
                self.trials.run(replace(script, name=f"with {len(self._tools_used)} tools"), EMPTY, None)
                return self.trials.of(script, history.plan).history
            self.runs.fault_free(script)
        if not history.plan:
            history = judged(history, None)
            history.twin = history
            return history
        return self.trials.runner.compared(history, self.runs.fault_free(script))

    def _count_run(self, trial: ScriptRun, rule_of: Mapping[str, str]) -> None:
        self.trials.kept(trial)
        self.tables.count_trial(trial, rule_of)
        self.coverage.add(trial.history)
        self.notices += [one for one in disputed_hints(trial.history) if one not in self.notices]
        self._has_give_up |= bool(trial.history.asked_at) and can_roll_back(trial.history)
        self.has_rollback |= self._has_give_up or bool(trial.history.asked_at and trial.history.compensations)
        for kind, (_, cause) in trial.problems.items():
            if kind not in self.seen:
                self.on_problem(cause)
            self.first.setdefault(kind, self.tables.examples)
            self.seen.setdefault(kind, trial)
        for cause in (one.alone for one in self.trials.settings.to_report(*trial.causes)):
            kind = Kind(str(cause.mistake))
            if cause not in self._by_cause or trial.rank(kind) < self._by_cause[cause].rank(kind):
                self._by_cause[cause] = trial

    def _count(self, trial: ScriptRun, rule_of: Mapping[str, str]) -> None:
        self._count_run(trial, rule_of)
        self._open_cells_of_example(trial)
        self._examples_left = max(0, self._examples_left - 1)
        self.report_progress(0 if self._is_fault_free else self.trials.settings.faults, self._examples_left)
        cells = cells_of(trial.history)
        if not self._cells.issuperset(cells):
            self._cells.update(cells)
            self.promoted.setdefault(repr(trial.script), trial.script)
        if currently_in_test_context():
            event(f"the saga reported {trial.history.claim}")
            for where, _ in cells:
                event(f"fault at {where.operation}")

    def _open_cells_of_example(self, trial: ScriptRun) -> None:
        """The points before a fault are also those of the run without it, where a fault can be added."""
        if trial.plan:
            fault_free = self.runs.fault_free(trial.script)
            if not fault_free.is_aborted:
                self.cells.add(ScriptRun.unjudged(fault_free), is_generated=True)
        if len(trial.plan) > 1 and self.cells.has_new_row(trial.history):
            self.unexplained.append(trial.history)
        if len(trial.plan) < max(2, self.trials.settings.faults):
            self._open_cells(trial, is_generated=True)


def _has_specific(kinds: Iterable[Kind]) -> bool:
    return any(is_specific(kind.problem) for kind in kinds)
