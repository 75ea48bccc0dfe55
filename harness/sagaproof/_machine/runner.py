"""Order the search of a machine: the three rules, the table of tools, and then level by level.

At each level, the grid tries every fault at every point that the fault-free sequences reach. Hypothesis
generates further sequences, and the grid tries what those add. The search stops soon after a problem. A first
draft has many at a high level, which would bury those that matter most, so the lowest level is reported.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Final
from unittest import SkipTest

from hypothesis import Phase, settings
from hypothesis.database import ExampleDatabase
from hypothesis.errors import Flaky
from hypothesis.stateful import run_state_machine_as_test

from sagaproof._checks.mistakes import is_specific
from sagaproof._machine import outcome
from sagaproof._machine.budget import SearchStopped
from sagaproof._machine.drawing import has_own_rules, independent_examples
from sagaproof._machine.grid import Grid
from sagaproof._machine.profiles import is_saved_only
from sagaproof._machine.reactions import Reactions
from sagaproof._machine.rules import AgentRules
from sagaproof._machine.run_script import Kind
from sagaproof._machine.sequences import Sequences, call_towards
from sagaproof._machine.session import SearchEnded, Session, Violation
from sagaproof._machine.shrinking import run_if_possible
from sagaproof._machine.three_rules import judge_three_rules
from sagaproof._machine.tool_table import tabulate_tools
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
        self._has_sequences = self._is_systematic and session.reactions.calls_any_tool
        self._sequences = Sequences(session)
        self._grid = Grid(session)
        self._has_unwound = False
        session.stops_at_first = session.trials.settings.fail_fast or not how.report_multiple_bugs
        self._raised: dict[Kind, Violation] = {}
        """The violations that Hypothesis raised. They have its steps as notes."""
        self._user_error: Exception | None = None
        self._skip: SkipTest | None = None

    def failures(self) -> list[Exception]:
        session = self._session
        runs_before, session.is_searching = session.runs_started, True
        try:
            with suppress(SearchStopped):
                self._search()
        finally:
            session.is_searching = False
            session.end_examples()
            session.runs.close()
            session.choose_level()
        if self._skip is not None and session.runs_started == runs_before:
            self._user_error = self._skip
        violations = self._shrink()
        while self._user_error is None and self._move_down():
            violations = self._shrink()
        self._add_notes()
        return [*violations, *filter(None, [self._user_error])]

    def _search(self) -> None:
        session, own = self._session, len(self._session.levels) - 1
        if self._is_futile():
            session.has_tried_tools = True
            return
        shares = [*[_LOWER_LEVEL_SHARE] * own, 1]
        examples = [int(self._how.max_examples * share) for share in shares]
        session.runs_due = sum(examples)
        if self._has_sequences:
            judge_three_rules(session, self._sequences)
            if session.failing is None and session.rules.judged:
                judged = ", ".join(sorted(session.rules.judged))
                session.on_news(f"no violation of {judged} in the first {session.budget.runs} runs")
            self._count(self._sequences.after_the_end(), is_generated=True)
            tabulate_tools(session)
        session.has_tried_rules = True
        # The user's own rules and invariants get their examples even if the machine has failed already.
        session.has_tried_tools = self._has_sequences and not has_own_rules(self._machine, or_invariants=True)
        if session.trials.settings.faults:
            self._generate(0, int(self._how.max_examples * _FAULT_FREE_SHARE), fault_free=True)
        session.has_tried_tools = self._has_sequences
        if self._has_sequences:
            self._count(self._sequences.between_steps())
            self._grid.go_on_after_pivots(self._count(self._sequences.after_pivots()))
        for level, results in enumerate(session.levels):
            self._fill(level, partial(self._generate, level, examples[level]))
            if level == own and self._is_systematic and session.failing is None:
                self._grid.promote(self._promoted_max)
                self._fill(level)
            results.is_searched = True
            if results.seen and not results.trials.settings.has_baseline:
                return
            if level != own:
                session.on_news(f"level {results.name} passed after {session.budget.runs} runs")
        session.is_complete = True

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
            session.watch(trial.script)
            session.tables.count_trial(trial, {})
        self._generate(0, min(self._how.max_examples, _EXAMPLES_WITHOUT_EFFECT), fault_free=True)
        return not (session.tables.effects or session.failing)

    def _fill(self, level: int, examples: Callable[[], None] | None = None) -> None:
        """Close every cell up to a level. The agent's rollback may show only on the way."""
        session, sequences = self._session, self._sequences
        if not self._is_systematic:
            if examples is not None:
                examples()
            return
        if self._has_sequences and session.has_rollback and not self._has_unwound:
            self._has_unwound = True
            self._count(sequences.unwound(), fails_last_call=True)
            self._count(sequences.after_other_steps())
        if self._has_sequences and not level and examples is not None and session.reactions.varies_arguments:
            # No cell is closed at an invalid call if a valid one reaches it.
            self._count(sequences.invalid_calls(), is_generated=True)
        self._grid.fill(level, examples)
        if self._has_sequences and session.has_rollback and not self._has_unwound:
            self._fill(level)

    def _count(self, histories: Iterable[History], **how: bool) -> list[History]:
        counted = []
        for history in histories:
            self._session.count_systematic(history, **how)
            counted.append(history)
        return counted

    def _generate(self, level: int, examples: int, *, fault_free: bool = False) -> None:
        """Run Hypothesis. It stops at a new problem, so for a baseline it is restarted to find the others."""
        session = self._session
        stage = "no faults:" if fault_free else f"{session.levels[level].name}:"
        has_failed = any(results.seen for results in session.levels[: level + 1])
        while session.trials.settings.has_baseline or fault_free or not has_failed:
            session.passed_over.update(session.level.seen)
            only_counts = len(self._raised) >= _RESTARTS_MAX
            session.begin_examples(level, fault_free=fault_free, only_counts=only_counts)
            how = settings(self._how, max_examples=max(examples, 1), database=self._database(stage))
            runs_before = session.runs_started
            failure = _run_hypothesis(self._machine, session, how)
            if failure is None:
                return
            if isinstance(failure, SkipTest) and session.runs_started == runs_before:
                # Hypothesis may only replay, and this stage has no saved example. A later one may have some.
                self._skip = failure
                return
            if not isinstance(failure, Violation):
                self._user_error = failure
                raise SearchStopped
            self._raised[failure.kind] = failure
            session.passed_over.add(failure.kind)
            if not session.trials.settings.has_baseline:
                return

    def _database(self, stage: str) -> ExampleDatabase | None:
        if self._how.database is None:
            return None
        # A saved example may show a problem that is known by now, and so passed over.
        return _StageDatabase(self._how.database, stage, keeps_earlier=bool(self._session.passed_over))

    def _shrink(self) -> list[Violation]:
        """Return a violation of each kind to report, and shrink its example."""
        session = self._session
        session.found.clear()
        session.omitted.clear()
        seen = session.level.seen
        violations = {kind: self._raised.get(kind) or Violation(trial, kind) for kind, trial in seen.items()}
        if session.stops_at_first and violations:
            first = min(violations, key=lambda kind: not is_specific(kind.problem))
            session.omitted.update(violations.keys() - {first})
            violations = {first: violations[first]}
        for violation in violations.values():
            session.shrink(violation)
        return list(violations.values())

    def _move_down(self) -> bool:
        """Report a lower level if a shrunk example fails there too. Return whether one does."""
        session = self._session
        for lower in session.levels[: session.levels.index(session.level)]:
            for example in session.found.values():
                script, trials = example.script, lower.trials
                if len(example.plan) <= trials.settings.faults:
                    history = run_if_possible(trials, script, example.plan, trials.fault_free(script))
                    if history is not None and (trial := trials.judged(history)).problems:
                        session.count_at(lower, trial)
            if lower.seen:
                session.level = lower
                return True
        return False

    def _add_notes(self) -> None:
        session = self._session
        for text, gap in outcome.unmodelled_gaps(session):
            session.trials.runner.note(text, gap)
        if (limit := session.vocabulary.routes.turns_max) is not None:
            text = f"the agent seems to limit its turns of tool calls to {limit}, so no script has more"
            session.notices.append(note(text))
        if session.level.seen and len(session.levels) > 1:
            names = [level.name for level in session.levels]
            passed = [level.name for level in session.levels if level.is_searched and not level.seen]
            session.notices.append(note(failed_level_note(names, session.level.name, passed)))
        if self._user_error is not None:
            session.notices.append(note("the search stopped early, because a rule or an invariant failed"))
        elif session.stops_at_first and session.level.has_specific_problem:
            why = "fail-fast is on" if session.trials.settings.fail_fast else "report_multiple_bugs is off"
            session.notices.append(note(f"the search stopped early, at the first problem, because {why}"))
        elif Phase.generate in self._how.phases and (session.has_tried_tools or session.is_complete):
            outcome.note_untested(session)
        if session.budget.is_used_up and not session.level.seen:
            text = "the budget was used up before the search was complete. Raise runs or seconds"
            session.trials.runner.note(text, "budget used up")


def reactions_of(machine: type[AgentRules]) -> Reactions:
    """Return what the model may do, by the rules of a machine."""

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
        calls_after_end=has("call_after_end"),
    )


def _run_hypothesis(machine: type[AgentRules], session: Session, how: settings) -> Exception | None:
    try:
        with independent_examples():
            run_state_machine_as_test(machine, settings=how)
    except SearchEnded as ended:
        if not isinstance(ended.error, SagaproofError):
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
        session.end_examples()
    return None
