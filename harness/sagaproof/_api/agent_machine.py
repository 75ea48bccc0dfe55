"""`AgentMachine`: a Hypothesis state machine that calls the tools of a saga as an agent would."""

import sys
import unittest
import warnings
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, ClassVar, Final

from hypothesis import Phase, Verbosity, settings

from sagaproof._api.ineffective import check_patterns
from sagaproof._api.kept_tests import in_place_of, names_own_calls, require_faults, require_tools
from sagaproof._api.machine_declaration import exploration_of_machine, option_warnings, unused_attributes
from sagaproof._api.machine_results import RESULTS, MachineResult, failure_report, regression_test
from sagaproof._api.machine_settings import (
    announce,
    announce_text,
    around_search,
    machine_settings,
    replay_settings,
    show_progress,
)
from sagaproof._api.options import ProjectOptions, read_project_options
from sagaproof._api.registry import SystemSpec
from sagaproof._api.subjects import subject_of_exploration, systems_of_test
from sagaproof._checks.campaign_check import Check
from sagaproof._drivers.tool_dispatcher import FedSaga
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._machine import outcome
from sagaproof._machine.budget import Budget
from sagaproof._machine.discovery import discover
from sagaproof._machine.drawing import hidden_rules
from sagaproof._machine.learning.rest_fakes import RestFakes, note_about, parse_lessons
from sagaproof._machine.profiles import PROFILES, at_leisure, promoted_at_most, register, usual
from sagaproof._machine.rules import AgentRules
from sagaproof._machine.run_script import ScriptRun, ScriptRuns, kind_of
from sagaproof._machine.runner import failures_of, reactions_of
from sagaproof._machine.session import SearchEnded, Session, Violation
from sagaproof._machine.vocabulary import Vocabulary
from sagaproof._model.event import Called, ToolReturned
from sagaproof._model.history import History
from sagaproof._model.notice import note
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._run.agent import MissingField
from sagaproof._run.former_plans import explaining, former_meaning
from sagaproof._run.unmodelled import UnusableResponse
from sagaproof._search.explorer import Progress
from sagaproof._search.retries import longer_plans
from sagaproof._search.scenario import Scenario
from sagaproof._search.settings import Settings
from sagaproof._search.stages import stages_of
from sagaproof._search.subject import Subject, runner_of
from sagaproof._sometimes.protocol import Sometimes
from sagaproof._wire.vendor import DialectSpec
from sagaproof.errors import NotInjected, SagaproofError, UsageError

__all__ = ["PROFILES", "AgentMachine", "close_unfinished_machine"]


register()

_SESSION: Final[ContextVar[Session | None]] = ContextVar("machine_session", default=None)
"""The session of the machine that `AgentMachine.run` is running."""

_OWN_SESSION: Final = ExitStack()
"""Closes the session of a machine that was instantiated directly."""


def close_unfinished_machine() -> None:
    """Remove the interceptors of a machine that was instantiated directly and never torn down."""
    _OWN_SESSION.close()


class _TestCaseDescriptor:
    """Creates the `TestCase` of a machine class on first access, as Hypothesis does."""

    def __get__(self, _machine: object, owner: type[AgentMachine]) -> type[unittest.TestCase]:
        if "_case" not in owner.__dict__:
            owner._case = _case(owner)  # noqa: SLF001  # a cache for this descriptor
        case: type[unittest.TestCase] = owner.__dict__["_case"]
        return case


class AgentMachine(AgentRules):
    """Let Hypothesis act as the agent: it draws tool calls and faults, and the checks judge each run.

    Subclass it, set `agent`, and assign its `TestCase` to a name that pytest collects::

        class Support(AgentMachine):
            agent = make_dispatcher

        TestSupport = Support.TestCase

    At each level up to its own, it tries every fault at every step and compensation that it can reach. It
    reports the lowest level that fails.

    Each step acts on a live saga. Add your own `@rule`, `@precondition`, `@invariant` and `Bundle` as in any
    `RuleBasedStateMachine`; they can use `self.world`, `self.call` and `self.is_running`.

    Attributes:
        agent: Builds the dispatcher that receives the tool calls, or wraps the agent of a framework, as in
            `@explore`.
        recover: Builds the dispatcher that continues after a crash. Giving it enables crashes.
        tools: Values to draw for arguments, as `{tool: {argument: [values]}}`. Other values come from the
            schemas of the tools, from `scripts` and from the rows of the world.
        irreversible: The names of irreversible tools, if the dispatcher does not declare them.
        scripts: Example scripts, from which tools and argument values are learned.
        systems: The systems of the world, as in `@explore`.
        hosts: The URLs at which your clients expect systems, as in `@explore`.
        dialects: The vendor APIs that systems speak, as in `@explore`.
        allow_hosts: Globs of real hosts that may be reached.
        claim: Translates the result of the saga into a reported outcome, as in `@explore`.
        world_invariants: Functions of the world that must hold after each turn of the agent and at rest.
        world_state: Returns the data that a failed saga has to restore, like `state` in `@explore`. It may
            take the world.
        independent: Steps whose compensations may run in any order, as in `@explore`.
        checks: Custom checks, in addition to the built-in ones.
        skip_checks: Built-in checks to omit, each with a reason.
        accept: Problems that neither fail nor stop the machine, by id, each with a reason.
        attempts: The expected number of attempts of a call, as in `@explore`.
        when: Restricts faults to some calls, as in `@explore`.
        sometimes: Custom sometimes properties, as in `@explore`.
        options: These options of `@explore`: `level`, `faults`, `statuses`, `durations`, `families`,
            `exclude`, `best_effort`, `fallbacks`, `delivery`, `redact`, `fail_fast`, `runs`, `seconds`,
            `workers`, `executor` and `coverage`. Also `promote`: how many of the scripts that reached a new
            state are afterwards explored with every single fault. It defaults to 40 in the `nightly` profile,
            and to 0 otherwise.
        scenario: The scenario that supplies whatever the class does not set; see `of`.
        TestCase: The `unittest.TestCase` that runs the machine. Its `settings` attribute takes Hypothesis
            settings.
    """

    agent: ClassVar[Callable[..., FedSaga] | None] = None
    recover: ClassVar[Callable[..., Any] | None] = None
    tools: ClassVar[Mapping[str, Mapping[str, Sequence[Any]]]] = {}
    irreversible: ClassVar[Sequence[str]] = ()
    scripts: ClassVar[Sequence[Script]] = ()
    systems: ClassVar[Sequence[SystemSpec] | None] = None
    hosts: ClassVar[Mapping[str, str | Sequence[str]]] = {}
    dialects: ClassVar[Mapping[str, DialectSpec]] = {}
    allow_hosts: ClassVar[Sequence[str]] = ()
    claim: ClassVar[Callable[[Any], object] | None] = None
    world_invariants: ClassVar[Sequence[Callable[..., object]]] = ()
    world_state: ClassVar[Callable[..., object] | None] = None
    independent: ClassVar[Sequence[str | tuple[str, str]]] = ()
    checks: ClassVar[Sequence[Check]] = ()
    skip_checks: ClassVar[Mapping[str, str]] = {}
    accept: ClassVar[Mapping[str, str]] = {}
    attempts: ClassVar[Mapping[str, int]] = {}
    when: ClassVar[Mapping[str, Callable[[Called], bool]]] = {}
    sometimes: ClassVar[Sequence[Sometimes]] = ()
    options: ClassVar[Mapping[str, Any]] = {}
    scenario: ClassVar[Scenario | None] = None
    TestCase = _TestCaseDescriptor()  # type: ignore[assignment]  # replaces the descriptor of Hypothesis
    _case: ClassVar[type[unittest.TestCase]]

    def __init__(self) -> None:
        session = _SESSION.get()
        self._has_own_session = session is None
        if session is None:  # as in the steps that Hypothesis prints
            session = _OWN_SESSION.enter_context(self._new_session())
        super().__init__(session)

    def teardown(self) -> None:
        """End the saga, wait for late effects, and apply the checks."""
        try:
            super().teardown()
        except Violation as violation:
            if not self._has_own_session:
                raise
            self._session.shrink(violation)
            raise _reported(violation, MachineResult("", type(self), self._session, {})) from None
        finally:
            if self._has_own_session:
                close_unfinished_machine()
                for text, _ in outcome.unmodelled_gaps(self._session):  # there is no report to name them
                    warnings.warn(text, stacklevel=1)
            elif isinstance(error := sys.exception(), SagaproofError) and error is not self._outer_error:
                raise SearchEnded(error)

    @staticmethod
    def set_up(_world: WorldHandle) -> None:
        """Override this to populate the world, its only argument, before each run."""

    @classmethod
    def of(cls, scenario: Scenario) -> type[AgentMachine]:
        """Return a machine class for a scenario.

        Args:
            scenario: A scenario with an `agent`. Its scripts serve as examples.
        """
        if scenario.agent is None:
            raise UsageError(
                f"the saga of scenario {scenario.name!r} does not take tool calls",
                advice="Choose a scenario with agent=.",
            )
        name = f"Machine_{scenario.name.replace('-', '_')}"
        caller = sys._getframe(1)  # noqa: SLF001  # the machine belongs to the caller's module
        module = caller.f_globals.get("__name__", cls.__module__)
        return type(name, (cls,), {"scenario": scenario, "__module__": module})

    @classmethod
    def replay(
        cls,
        script: Script,
        plan: str = "",
        *,
        level: str | None = None,
        learned: Mapping[str, Sequence[Sequence[Any]]] | None = None,
    ) -> None:
        """Run one script under one plan, or under each single fault if the plan no longer fits the code.

        Args:
            script: The tool calls of the agent.
            plan: The faults, as printed with a finding. Empty means no fault.
            level: The level at which to judge the run. By default that of the machine.
            learned: The changes to the responses of `rest` fakes, as a generated test has them. If the
                tools need others, the machine learns those first.

        Raises:
            AssertionError: If a check is violated. The message is the report. Also if a tool is gone.
        """
        __tracebackhide__ = True
        with cls._trials(lambda how: replay_settings(how, level)) as trials:
            fakes = RestFakes(trials.runner.world.state)
            fakes.lessons = parse_lessons(learned or {})
            if fakes and _needs_lessons(trials, script, Plan.parse(plan)):
                with suppress(UsageError):  # the replay says best what is wrong
                    cls._discover(trials)
            faults, outdated = Plan.parse(plan), None
            try:
                trial = trials.of(script, faults)
            except NotInjected as error:
                trial, outdated = trials.of(script, EMPTY), error
            fault_free, systems = trial.history.twin or trial.history, trials.runner.world.state.systems
            listed = [*cls.tools, *(call.tool for own in trials.subject.scripts for call in own.every_call())]
            require_tools(trials.subject, listed, fault_free, fits=outdated is None)
            if outdated is not None and not names_own_calls(faults, systems, fault_free.operations):
                raise outdated
            _require_clean(cls, trials, trial)
            replayed = trial.history if outdated is None else None
            former = former_meaning(faults, replayed, partial(trials.runner.run, script))
            if former is not None:
                with explaining(plan, former):
                    _require_clean(cls, trials, trials.of(script, former))
            elif outdated is not None:
                with in_place_of(plan):
                    _require_clean_singles(cls, trials, fault_free)

    @classmethod
    def _discover(cls, trials: ScriptRuns) -> Vocabulary:
        scripts = [script for script in trials.subject.scripts if script.calls]
        vocabulary = discover(trials, cls.tools, cls.irreversible, scripts)
        if lessons := RestFakes(trials.runner.world.state).lessons:
            trials.runner.note(note_about(lessons))
        return vocabulary

    @classmethod
    def run(cls, how: settings | None = None) -> MachineResult:
        """Run the machine and return its statistics. Findings are raised as Hypothesis raises failures.

        Args:
            how: The Hypothesis settings. By default those of the active profile. With `Verbosity.verbose`,
                each problem is reported in full, with its regression test.
        """
        __tracebackhide__ = True
        return cls._run_search(
            how, brief=(how or usual()).verbosity not in (Verbosity.verbose, Verbosity.debug)
        )

    @classmethod
    def _run_search(cls, how: settings | None, *, brief: bool) -> MachineResult:
        __tracebackhide__ = True
        with around_search(), cls._new_session(searches=True) as session:
            result = MachineResult(session.trials.subject.name, cls, session, {})
            RESULTS.append(result)
            session.budget.on_run = lambda: show_progress(outcome.progress(session))
            session.on_news = announce_text
            session.on_problem = partial(announce, operations=session.trials.runner.world.state.operations)
            try:
                cls._search_into(result, at_leisure(how or usual()), brief=brief)
            except Exception as error:
                result.error = error
                raise
            return result

    @classmethod
    def _search_into(cls, result: MachineResult, how: settings, *, brief: bool) -> None:
        """Search, and raise the problems or the reason why the search proves nothing."""
        __tracebackhide__ = True
        session = result.session
        try:
            with _SESSION.set(session):
                found = failures_of(cls, session, how, cls._promoted_max())
                reports = {failure: _reported(failure, result, brief=brief) for failure in found}
        finally:
            outcome.conclude(session)
        failures = [reports[failure] for failure in result.ranked(found)]
        if len(failures) > 1:
            raise ExceptionGroup(f"{len(failures)} failures", failures)
        if failures:
            raise failures[0]
        if session.budget.is_used_up:  # which also explains why nothing was tested
            result.require_judged_rules()
        result.require_not_vacuous()
        if Phase.generate in how.phases:
            result.require_judged_rules()
        operations = session.trials.runner.world.state.operations
        session.notices += map(note, check_patterns(session.trials.subject.patterns, operations))

    @classmethod
    @contextmanager
    def _new_session(cls, *, searches: bool = False) -> Iterator[Session]:
        with cls._levels(stages_of) as levels:
            trials = levels[-1]
            budget = Budget(trials.settings, trials.runner)
            budget.on_run = lambda: show_progress(Progress(0, budget.runs, 0, 0))
            if searches:
                trials.before_probe = budget.allow_run
            for text in (*trials.subject.warnings, *option_warnings(cls.options)):
                trials.runner.note(text)
            for name, text in unused_attributes(cls, AgentMachine).items():
                trials.runner.note(text, f"the setting {name}")
            for name in hidden_rules(cls):
                trials.runner.note(
                    f"{cls.__name__}.{name} hides the built-in rule of that name, which therefore never "
                    f"runs. Rename it, or write {name} = None to disable the rule",
                    f"the rule {name}",
                )
            vocabulary = cls._discover(trials)
            session = Session(
                levels,
                vocabulary,
                reactions_of(cls),
                budget,
                has_independent=bool(exploration_of_machine(cls, AgentMachine).independent),
            )
            try:
                yield session
            finally:
                session.abandon_run()

    @classmethod
    def _promoted_max(cls) -> int:
        return int(cls.options.get("promote", promoted_at_most()))

    @classmethod
    @contextmanager
    def _trials(cls, adjust: Callable[[Settings], Settings] = lambda how: how) -> Iterator[ScriptRuns]:
        with cls._levels(lambda how: [adjust(how)]) as (trials,):
            yield trials

    @classmethod
    @contextmanager
    def _levels(cls, stages: Callable[[Settings], Sequence[Settings]]) -> Iterator[list[ScriptRuns]]:
        """Yield the runs of each stage that follows from the settings. They share a runner."""
        close_unfinished_machine()
        subject, how, world = cls._subject()
        levels = stages(replace(how, crash="simulated"))
        # The runner is that of the lowest level, which also needs the log records of the saga.
        with runner_of(subject, levels[0], world) as runner:
            if how.crash == "real" and subject.driver.restarts:  # set for many tests, so it is no error
                runner.note(
                    "crash=real does not apply to a machine: its crashes are simulated", "real crashes"
                )
            yield [ScriptRuns(subject, level, runner) for level in levels]

    @classmethod
    def _subject(cls) -> tuple[Subject, Settings, WorldHandle]:
        """Return the subject, the settings and the world of the machine."""
        exploration = exploration_of_machine(cls, AgentMachine)
        project = read_project_options(Path.cwd())
        # A scenario brings its own world.
        name, defaults = (
            (cls.__qualname__, project) if cls.scenario is None else (cls.scenario.name, ProjectOptions())
        )
        world = WorldHandle(systems_of_test(exploration, defaults))
        subject = subject_of_exploration(exploration, name, world, defaults)
        subject = replace(subject, turn_invariants=tuple(cls.world_invariants))
        return subject, machine_settings(project, exploration), world


def _reported(failure: Exception, result: MachineResult, *, brief: bool = False) -> Exception:
    """Replace a violation with the report of its problem. Other failures keep the notes of Hypothesis."""
    if not isinstance(failure, Violation):
        return failure
    session, kind = result.session, failure.kind
    trials = session.trials
    trial = session.found.get(kind)
    if trial is None:
        failure.add_note(
            "Its script and plan do not reproduce it, so no regression test is given. Either a rule changes "
            "state outside the tables of self.world or after the saga has ended, or the agent is not "
            "deterministic."
        )
        return failure
    result.programs[kind] = regression_test(result.machine, trials, trial, kind)
    result.kept[kind] = regression_test(result.machine, trials, trial, kind, is_kept=True)
    return kind.error(failure_report(trials, trial, kind, result.programs[kind], brief=brief))


def _require_clean(machine: type, trials: ScriptRuns, trial: ScriptRun) -> None:
    __tracebackhide__ = True
    kind = kind_of(trial)
    if kind is not None:
        raise kind.error(failure_report(trials, trial, kind, regression_test(machine, trials, trial, kind)))


def _require_clean_singles(machine: type, trials: ScriptRuns, fault_free: History) -> None:
    __tracebackhide__ = True
    plans = deque(map(EMPTY.plus, trials.candidates.of(fault_free)))
    require_faults(len(plans))
    while plans:
        trial = trials.judged(trials.run(fault_free.script, plans.popleft(), fault_free))
        _require_clean(machine, trials, trial)
        if not trial.history.is_aborted:
            plans += longer_plans(trial.history, trials.settings, has_problem=False)


def _needs_lessons(trials: ScriptRuns, script: Script, plan: Plan) -> bool:
    """Return whether a tool may fail on a response: the test has no lessons, or the code has changed."""
    try:
        trial = trials.of(script, plan)
    except UnusableResponse, NotInjected, MissingField:
        return True
    # A tool that fails on a read never gets to its write, and an undo that does so looks like a bug.
    fault_free = trial.history.twin or trial.history
    return bool(trial.problems) or any(one.outcome != "ok" for one in fault_free.of(ToolReturned))


def _case(machine: type[AgentMachine]) -> type[unittest.TestCase]:
    """Return a test case that runs a machine with the Hypothesis settings in its `settings` attribute."""

    def runTest(self: Any) -> None:  # noqa: N802  # the name that unittest looks for
        """Run the machine."""
        machine._run_search(self.settings, brief=False)  # noqa: SLF001  # the plugin shortens the report

    runTest.is_hypothesis_test = True  # type: ignore[attr-defined]  # read by Hypothesis's pytest plugin
    body = {
        "runTest": runTest,
        "settings": None,
        "__module__": machine.__module__,
        "sagaproof_machine": machine,
    }
    return type(f"{machine.__name__}TestCase", (unittest.TestCase,), body)
