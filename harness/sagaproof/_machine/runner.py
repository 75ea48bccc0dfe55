"""Search for the problems of a machine, level by level until one fails.

A first draft has many problems at a high level, and they would bury the few that matter most. At each level,
the cheap runs come first: the table of tools, and each tool without faults. The grid then tries every fault
at every point that they reach. Hypothesis generates further sequences, and the grid tries what those add.
"""

from collections.abc import Callable, Iterable
from typing import Final
from unittest import SkipTest

from hypothesis import Phase, settings
from hypothesis.database import ExampleDatabase
from hypothesis.errors import Flaky
from hypothesis.stateful import run_state_machine_as_test

from sagaproof._checks.mistakes import is_specific
from sagaproof._machine.drawing import has_own_rules, independent_examples
from sagaproof._machine.grid import Grid
from sagaproof._machine.profiles import is_saved_only
from sagaproof._machine.reactions import Reactions
from sagaproof._machine.rules import AgentRules
from sagaproof._machine.run_script import Kind, ScriptRuns
from sagaproof._machine.sequences import Sequences, call_towards
from sagaproof._machine.session import BudgetUsedUp, SearchEnded, Session, Violation
from sagaproof._machine.tool_table import judge_table_runs, tabulate_tools
from sagaproof._model.history import History
from sagaproof._model.notice import note
from sagaproof._search.stages import failed_level_note
from sagaproof.errors import SagaproofError

_RESTARTS_MAX: Final = 5
"""Hypothesis shrinks and saves this many problems of a level. Further ones get only the final pass."""

_EXAMPLES_WITHOUT_EFFECT: Final = 5

_FAULT_FREE_SHARE: Final = 0.1
_LOWER_LEVEL_SHARE: Final = 0.15
"""The examples before the machine's own level, as shares of `max_examples`. They come on top of it."""


class _StageDatabase(ExampleDatabase):
    """The saved examples of one stage, since the same choices mean other faults in another.

    One that `keeps_earlier` deletes only what it has saved itself: a failure that is passed over has not been
    fixed.
    """

    def __init__(self, database: ExampleDatabase, stage: str, *, keeps_earlier: bool) -> None:
        super().__init__()
        self._database = database
        self._prefix = stage.encode()
        self._keeps_earlier = keeps_earlier
        self._saved: set[tuple[bytes, bytes]] = set()

    def save(self, key: bytes, value: bytes) -> None:
        self._saved.add((key, value))
        self._database.save(self._prefix + key, value)

    def fetch(self, key: bytes) -> Iterable[bytes]:
        return self._database.fetch(self._prefix + key)

    def delete(self, key: bytes, value: bytes) -> None:
        if not self._keeps_earlier or (key, value) in self._saved:
            self._database.delete(self._prefix + key, value)


def failures_of(
    machine: type[AgentRules], session: Session, how: settings, promoted_max: int
) -> list[Exception]:
    """Return a `Violation` of each kind at the lowest level that fails, then any exception of a user's rule.

    Afterwards `session.trials` is that level, and `session.found` has the shrunk examples.
    """
    return _Search(machine, session, how, promoted_max).failures()


class _Search:
    def __init__(self, machine: type[AgentRules], session: Session, how: settings, promoted_max: int) -> None:
        self._machine = machine
        self._session = session
        self._promoted_max = promoted_max
        # The explain phase reruns hundreds of examples to annotate arguments; a problem explains itself.
        phases = (
            [Phase.reuse]
            if is_saved_only()
            else [phase for phase in how.phases if phase is not Phase.explain]
        )
        self._how = settings(how, phases=phases, report_multiple_bugs=False)
        # `sagaproof keep` generates nothing, but needs the problems that the same runs show every time.
        self._is_systematic = Phase.generate in how.phases
        self._reactions = _reactions_of(machine)
        self._sequences = Sequences(session, self._reactions)
        self._sequence_runs: dict[str, list[History]] = {}
        session.stops_at_first = session.trials.settings.fail_fast or not how.report_multiple_bugs
        self._raised: dict[Kind, Violation] = {}
        """The violations that Hypothesis raised at this level. They have its steps as notes."""
        self._user_error: Exception | None = None
        self._skip: SkipTest | None = None

    def failures(self) -> list[Exception]:
        session = self._session
        runs_before = session.runs_started
        for trials in () if self._is_futile() else session.levels:
            self._begin_level(trials)
            self._search_level()
            if session.seen or self._user_error is not None:
                break
        if self._skip is not None and session.runs_started == runs_before:
            self._user_error = self._skip
        violations = self._shrink()
        # The few examples of a lower level can miss a problem that a higher one then finds.
        while self._user_error is None and (below := session.failing_below()) is not None:
            lower, trial = below
            self._begin_level(lower)
            session.count_systematic(trial.history, is_generated=True)
            self._search_level()
            violations = self._shrink()
        self._add_notes()
        return [*violations, *filter(None, [self._user_error])]

    def _is_futile(self) -> bool:
        """Return whether no probe, no call of any tool and none of a few examples has an effect.

        That is a mistake in the set-up, which hundreds of examples would only show later.
        """
        session = self._session
        if (
            session.vocabulary.has_effect
            or has_own_rules(self._machine)
            or Phase.generate not in self._how.phases
        ):
            return False
        for tool in session.vocabulary.tools:
            run = session.start_run()
            call_towards(session, run, tool)
            run.end(gives_up=False)
            trial = session.trials.judged(session.end_run())
            if trial.history.effects:
                return False
            session.tables.count_trial(trial, {})
        self._generate(min(self._how.max_examples, _EXAMPLES_WITHOUT_EFFECT), fault_free=True)
        return not (session.tables.effects or session.seen) and self._user_error is None

    def _begin_level(self, trials: ScriptRuns) -> None:
        session = self._session
        session.begin_level(trials)
        self._raised.clear()

    @property
    def _is_over(self) -> bool:
        return self._user_error is not None or self._session.is_over

    @property
    def _knows_enough(self) -> bool:
        """Whether a problem is known, and no baseline needs all the others."""
        return bool(self._session.seen) and not self._session.trials.settings.has_baseline

    def _search_level(self) -> None:
        session, examples = self._session, self._how.max_examples
        trials, grid = session.trials, Grid(session, self._reactions)
        is_own = trials is session.levels[-1]
        if self._is_systematic and self._reactions.calls_any_tool:
            self._call_each_tool(grid)
            if self._knows_enough and not session.has_rollback:
                return
        if trials is session.levels[0] and trials.settings.faults:
            self._generate(int(examples * _FAULT_FREE_SHARE), fault_free=True)
        self._fill(grid)
        if not self._knows_enough:
            self._generate(examples if is_own else int(examples * _LOWER_LEVEL_SHARE))
            self._fill(grid)
        if is_own and self._is_systematic and not self._is_over and not self._knows_enough:
            grid.promote(self._promoted_max)
            self._fill(grid)

    def _call_each_tool(self, grid: Grid) -> None:
        """Make the table of tools and the shortest sequences, and learn whether anything rolls them back."""
        session, reactions, sequences = self._session, self._reactions, self._sequences
        session.begin_search()
        # The table comes first, because its scripts are the shortest, and a user may interrupt the search.
        if not session.tools:
            tabulate_tools(session, reactions)
        if reactions.repeats and reactions.varies_arguments:
            self._count(sequences.repeated_values)
        self._count(sequences.stacks)
        for history in self._count(sequences.writes_between_steps):
            if not session.has_rollback and not self._is_over:
                grid.probe_rollback(history)
        if not self._is_over:
            judge_table_runs(session)

    def _fill(self, grid: Grid) -> None:
        """Close every cell. The agent's rollback may show only on the way, and then needs more sequences."""
        session, sequences = self._session, self._sequences
        if not self._is_systematic or self._is_over:
            return
        session.begin_search()
        had_rollback = session.has_rollback
        if self._reactions.calls_any_tool:
            if had_rollback:
                self._count(sequences.unwound, fails_last_call=True)
                self._count(sequences.stacks, fails_last_call=True)
                self._count(sequences.after_other_steps)
            self._count(sequences.others_between_steps)
            for history in self._count(sequences.after_pivots):
                grid.go_on_after_pivot(history)
        grid.fill()
        if self._reactions.calls_any_tool and self._reactions.varies_arguments:
            # These come last, so that no cell is closed at an invalid call if a valid one reaches it.
            self._count(sequences.invalid_calls)
            grid.fill()
        if session.has_rollback and not had_rollback:
            self._fill(grid)

    def _count(
        self, make: Callable[[], Iterable[History]], *, fails_last_call: bool = False
    ) -> list[History]:
        """Judge the runs of a method of `Sequences` at this level. They are made only for the first."""
        if self._is_over:
            return []
        if make.__name__ not in self._sequence_runs:
            self._sequence_runs[make.__name__] = list(make())
        for history in self._sequence_runs[make.__name__]:
            self._session.count_systematic(history, fails_last_call=fails_last_call)
        return self._sequence_runs[make.__name__]

    def _generate(self, examples: int, *, fault_free: bool = False) -> None:
        """Run Hypothesis. It stops at a new problem, so for a baseline it is restarted to find the others."""
        session = self._session
        while not self._is_over:
            if not session.runs.runs_left:
                session.is_cut_short = True
                return
            session.passed_over.update(session.seen)
            only_counts = len(self._raised) >= _RESTARTS_MAX
            session.begin_search(examples, fault_free=fault_free, only_counts=only_counts)
            how = settings(
                self._how, max_examples=max(examples, 1), database=self._database(fault_free=fault_free)
            )
            runs_before = session.runs_started
            failure = _run_hypothesis(self._machine, session, how)
            if failure is None:
                return
            if isinstance(failure, SkipTest) and session.runs_started == runs_before:
                # Hypothesis may only replay, and this stage has no saved example. A later one may have some.
                self._skip = failure
                return
            if isinstance(failure, Violation):
                self._raised[failure.kind] = failure
                session.passed_over.add(failure.kind)
                if self._knows_enough:
                    return
            else:
                self._user_error = failure

    def _database(self, *, fault_free: bool) -> ExampleDatabase | None:
        if self._how.database is None:
            return None
        stage = "no faults:" if fault_free else f"{self._session.trials.settings.level}:"
        return _StageDatabase(self._how.database, stage, keeps_earlier=bool(self._raised))

    def _shrink(self) -> list[Violation]:
        """Return a violation of each kind to report, and shrink its example."""
        session = self._session
        violations = dict(self._raised)
        for kind, trial in session.seen.items():
            violations.setdefault(kind, Violation(trial, kind))
        if session.stops_at_first and violations:
            first = min(violations, key=lambda kind: not is_specific(kind.problem))
            session.omitted.update(violations.keys() - {first})
            violations = {first: violations[first]}
        for violation in violations.values():
            session.shrink(violation)
        return list(violations.values())

    def _add_notes(self) -> None:
        session = self._session
        for text, gap in session.unmodelled_gaps():
            session.trials.runner.note(text, gap)
        level = session.trials.settings.level
        if session.seen and len(session.levels) > 1:
            levels = [trials.settings.level for trials in session.levels]
            session.notices.append(note(failed_level_note(levels, level)))
        if self._user_error is not None:
            session.notices.append(
                note(f"the search stopped early, at level {level}, because a rule or an invariant failed")
            )
        elif self._is_over:
            why = "fail-fast is on" if session.trials.settings.fail_fast else "report_multiple_bugs is off"
            session.notices.append(note(f"the search stopped early, at the first problem, because {why}"))
        elif Phase.generate in self._how.phases:
            session.note_untested()
        if session.is_cut_short and not session.runs.runs_left and not session.seen:
            text = "the budget was used up before the search was complete. Raise runs or seconds"
            session.trials.runner.note(text, "budget used up")


def _reactions_of(machine: type[AgentRules]) -> Reactions:
    def has(rule: str) -> bool:
        return getattr(machine, rule, None) is not None

    return Reactions(
        calls_any_tool=machine.call_tool is AgentRules.call_tool,  # or else its own rule decides
        gives_up=has("give_up"),
        finishes=has("finish"),
        retries=has("retry_failed_call"),
        repeats=has("repeat_call"),
        varies_arguments=has("call_with_other_arguments"),
        crashes=has("crash"),
    )


def _run_hypothesis(machine: type[AgentRules], session: Session, how: settings) -> Exception | None:
    try:
        with independent_examples():
            run_state_machine_as_test(machine, settings=how)
    except BudgetUsedUp:
        session.is_cut_short = True
        return None
    except SearchEnded as ended:
        if isinstance(ended.error, Violation):
            return ended.error
        raise ended.error from ended.error.__cause__
    except SagaproofError:
        raise
    except Flaky as error:
        error.add_note(
            "The same steps gave different results. Reset the state that the agent keeps between runs in "
            "set_up, and make its calls in a fixed order."
        )
        return error
    except Exception as error:  # noqa: BLE001  # the caller raises it, together with earlier failures
        return error
    finally:
        session.abandon_run()
    return None
