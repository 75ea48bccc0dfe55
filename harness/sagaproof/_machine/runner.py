"""Search for the problems of a machine: without faults, then level by level until one fails.

A first draft has many problems at a high level, and they would bury the few that matter most. At each level,
Hypothesis generates examples, and systematic runs then add what chance has missed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Final
from unittest import SkipTest

from hypothesis import Phase, settings
from hypothesis.database import ExampleDatabase
from hypothesis.errors import Flaky
from hypothesis.stateful import run_state_machine_as_test

from sagaproof._checks.mistakes import Mistake, is_specific
from sagaproof._machine.drawing import has_own_rules, independent_examples
from sagaproof._machine.explore_new_scripts import (
    call_towards,
    fail_each_tool,
    fill_matrix,
    promote,
    reach_compensations,
    set_values_again,
    unwind_after_each_tool,
)
from sagaproof._machine.profiles import is_saved_only
from sagaproof._machine.rules import AgentRules
from sagaproof._machine.run_script import Kind, ScriptRuns
from sagaproof._machine.session import SearchEnded, Session, Violation
from sagaproof._machine.tool_table import judge_table_runs, tabulate_tools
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
        self._stops_at_first = session.trials.settings.fail_fast or not how.report_multiple_bugs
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
            if session.has_specific_problem or self._user_error is not None:
                break
        if self._skip is not None and session.runs_started == runs_before:
            self._user_error = self._skip
        violations = self._shrink()
        # The few examples of a lower level can miss a problem that a higher one then finds.
        while self._user_error is None and (below := session.failing_below()) is not None:
            lower, trial = below
            self._begin_level(lower)
            session.count_systematic(trial)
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
            trial = session.end_run()
            if trial.history.effects:
                return False
            session.tables.count_trial(trial, {})
        self._generate(min(self._how.max_examples, _EXAMPLES_WITHOUT_EFFECT), fault_free=True)
        return not (session.tables.effects or session.seen) and self._user_error is None

    def _begin_level(self, trials: ScriptRuns) -> None:
        session = self._session
        session.begin_level(trials)
        self._raised.clear()
        if trials is not session.levels[-1]:
            # The machine's own level shrinks it, unless another problem ends the search before that.
            session.passed_over.add(Kind(Mistake.NO_ROLLBACK.value))

    @property
    def _is_over(self) -> bool:
        return self._user_error is not None or (self._stops_at_first and self._session.has_specific_problem)

    def _search_level(self) -> None:
        session, examples = self._session, self._how.max_examples
        trials = session.trials
        is_own = trials is session.levels[-1]
        if trials is session.levels[0] and trials.settings.faults:
            self._generate(int(examples * _FAULT_FREE_SHARE), fault_free=True)
        if not is_own and not session.has_specific_problem:
            self._generate(int(examples * _LOWER_LEVEL_SHARE))
            self._add_systematic_runs(promotes=False)
        if is_own or session.has_specific_problem:  # the level that is reported gets the whole budget
            self._generate(examples)
            self._add_systematic_runs(promotes=True)

    def _generate(self, examples: int, *, fault_free: bool = False) -> None:
        """Run Hypothesis. It stops at a failure, so it is restarted with the known ones passed over."""
        session = self._session
        while not self._is_over:
            session.begin_search(fault_free=fault_free, only_counts=len(self._raised) >= _RESTARTS_MAX)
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
            else:
                self._user_error = failure

    def _database(self, *, fault_free: bool) -> ExampleDatabase | None:
        if self._how.database is None:
            return None
        session = self._session
        # The machine's own level uses the plain key, under which earlier releases saved their examples.
        stage = "" if session.trials is session.levels[-1] else f"{session.trials.settings.level}:"
        stage = "no faults:" if fault_free else stage
        return _StageDatabase(self._how.database, stage, keeps_earlier=bool(self._raised))

    def _add_systematic_runs(self, *, promotes: bool) -> None:
        if self._is_over or Phase.generate not in self._how.phases:
            return
        session = self._session
        session.begin_search()
        # Each is a generator, which makes its runs only when those before it are exhausted.
        searches: list[Iterator[Violation]] = []
        gives_up = getattr(self._machine, "give_up", None) is not None
        repeats = getattr(self._machine, "repeat_call", None) is not None
        # A machine with a rule of its own decides how tools are called.
        calls_any_tool = self._machine.call_tool is AgentRules.call_tool
        # The table comes first, because its scripts are the shortest, and a user may interrupt the search.
        if calls_any_tool and not session.tools:
            retries = getattr(self._machine, "retry_failed_call", None) is not None
            searches.append(tabulate_tools(session, retries=retries, repeats=repeats))
        if repeats and getattr(self._machine, "call_with_other_arguments", None) is not None:
            searches.append(set_values_again(session))
        if calls_any_tool:
            searches.append(unwind_after_each_tool(session, gives_up=gives_up))
        if gives_up:
            searches.append(reach_compensations(session))
        if calls_any_tool:
            searches.append(fail_each_tool(session))
        searches.append(judge_table_runs(session))
        searches.append(fill_matrix(session))
        if promotes:
            searches.append(promote(session, self._promoted_max, is_enough=lambda: self._is_over))
        for _ in chain.from_iterable(searches):
            if self._is_over:
                return

    def _shrink(self) -> list[Violation]:
        """Return a violation of each kind to report, and shrink its example."""
        session = self._session
        violations = dict(self._raised)
        for kind, trial in session.seen.items():
            violations.setdefault(kind, Violation(trial, kind))
        if self._stops_at_first and violations:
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
        if session.has_specific_problem and len(session.levels) > 1:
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


def _run_hypothesis(machine: type[AgentRules], session: Session, how: settings) -> Exception | None:
    try:
        with independent_examples():
            run_state_machine_as_test(machine, settings=how)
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
