"""The pytest hooks that provide the `world` fixture and run a campaign in place of each explored test."""

import inspect
import re
import sys
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from sagaproof._api.campaigns import failed_campaign, plan_did_not_apply, run_campaign
from sagaproof._api.explored_test import Exploration, exploration_of
from sagaproof._api.failure import CampaignFailed, failure_text, first_line
from sagaproof._api.ineffective import fixture_warnings
from sagaproof._api.machine_settings import Invocation, invoked
from sagaproof._api.options import merge_hosts
from sagaproof._api.progress import SLOW_S, ProgressLine
from sagaproof._api.pytest_compat import (
    ItemRuns,
    capture_disabled,
    is_copy,
    per_test_fixtures,
    plain_failure,
    receive_last_reports,
    uses_our_world,
)
from sagaproof._api.report_outputs import Publisher
from sagaproof._api.subjects import subject_of_test, systems_of_test
from sagaproof._inject.gate import Gate
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.mocks.patches import watching_patches
from sagaproof._intercept.network_guard import LeakGuard
from sagaproof._intercept.world_handle import WorldHandle, mounts_of
from sagaproof._model.notice import skipped_checks
from sagaproof._model.plan import EMPTY
from sagaproof._plugin.early_report import early_report, remember_failures
from sagaproof._plugin.machines import (
    MachineInterrupted,
    MachineSummary,
    are_problems,
    keep_findings,
    machine_failure,
    machine_lines,
    record_failure,
    write_results,
)
from sagaproof._plugin.options import PytestOptions, select_for_plan
from sagaproof._plugin.reports import CampaignSummary, SessionReport, summarize_campaign, summary_lines
from sagaproof._plugin.state_hint import state_hints
from sagaproof._printable import printable
from sagaproof._report.build.scenario import build
from sagaproof._report.files import reserved
from sagaproof._report.json_file import as_json
from sagaproof._report.redactor import Redactor
from sagaproof._report.schema import Report, ScenarioPart
from sagaproof._sandbox.ctrl_c import sigterm_as_ctrl_c
from sagaproof._search.campaign import Campaign
from sagaproof._search.collector import Collector
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.settings import Settings
from sagaproof._signatures import signature_of
from sagaproof._wire.vendor import NotModelled
from sagaproof._world.system import System
from sagaproof.errors import SagaproofError, UsageError

if TYPE_CHECKING:
    from sagaproof._api.machine_results import MachineResult


_NAME = "sagaproof-session"
_WIDTH_MAX = 110
_CALLS_MAX = 1_000_000
_LOG_INTERVAL_S = 30.0
COMPLETED = {pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.NO_TESTS_COLLECTED}
_CAMPAIGN = pytest.StashKey[Campaign]()


def session_of(config: pytest.Config) -> PytestSession:
    """Return the plugin of a session, and register it on first use.

    Raises `pytest.UsageError` for invalid options.
    """
    found = config.pluginmanager.get_plugin(_NAME)
    if found is None:
        found = PytestSession(config)
        config.pluginmanager.register(found, _NAME)
    assert isinstance(found, PytestSession)
    return found


class PytestSession:
    """The state of sagaproof in one pytest session."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._is_worker = hasattr(config, "workerinput")
        self._error: SagaproofError | None = None
        self._worlds: dict[str, FaultFreeWorld] = {}
        self._running: WorldHandle | None = None
        self._unreported: dict[str, CampaignSummary] = {}
        self._summaries: dict[str, CampaignSummary] = {}
        self._machines: dict[str, MachineSummary] = {}
        self._replayed_in = 0
        # What a Mock stands for is known only when it is patched in, which a fixture may do early.
        stack = ExitStack()
        stack.enter_context(watching_patches())
        config.add_cleanup(stack.close)
        self._interruptible = partial(sigterm_as_ctrl_c, stack.callback)
        if config.getoption("dist", "no") != "no" and config.getoption("tx"):  # the controller of xdist
            stack.enter_context(self._interruptible())
        self.listeners: list[Callable[[Report], object]] = []
        """Called with the report of each campaign that this process runs."""
        self._final_lines: list[str] = []
        self._options = options = self._read_options(stack)
        self.session_report = (
            SessionReport(Publisher(), None)
            if options is None
            else SessionReport(options.publisher, options.report)
        )

    def _read_options(self, held: ExitStack) -> PytestOptions | None:
        """Read the options. A pytest-xdist worker cannot report a usage error, so its tests fail with it."""
        try:
            options = PytestOptions(self._config)
            if options.report is not None and self._writes_reports:
                held.enter_context(reserved(options.report))
        except UsageError as error:
            self._reject(error)
            return None
        return options

    @property
    def _writes_reports(self) -> bool:
        return not (self._is_worker or self._config.getoption("collectonly"))

    def _reject(self, error: UsageError) -> None:
        if not self._is_worker:
            raise pytest.UsageError(str(error)) from error
        self._error = error

    @property
    def options(self) -> PytestOptions:
        """The options of the session. Raises the error of a worker whose options are invalid."""
        if self._options is None or self._error is not None:
            assert self._error is not None
            raise self._error
        return self._options

    @property
    def _plan(self) -> str | None:
        return None if self._options is None else self._options.selection.plan

    def select(self, items: list[pytest.Item]) -> None:
        """For a replay, deselect the tests that the plan does not fit."""
        if self._options is None or self._options.selection.plan is None:
            return
        try:
            kept = select_for_plan(self._options.selection.plan, items, self._options.project)
        except UsageError as error:
            self._reject(error)
            return
        self._replayed_in = len(kept)
        dropped = [item for item in items if item not in kept]
        if dropped:
            self._config.hook.pytest_deselected(items=dropped)
            items[:] = kept

    # The fixture ----------------------------------------------------------------------------------------

    @contextmanager
    def world(self, item: pytest.Item) -> Iterator[WorldHandle | None]:
        """Yield the world of a test.

        For an explored test whose world cannot be built, yield None; its campaign reports the error.
        """
        if is_copy(item):
            yield self._running
            return
        exploration = exploration_of(getattr(item, "obj", None))
        if exploration is not None:
            yield self._explored_world(exploration)
            return
        try:
            project = self.options.project
            systems = systems_of_test(None, project)
            plain = FaultFreeWorld(systems, merge_hosts(systems, project.hosts), project.allow_hosts)
        except SagaproofError as error:
            pytest.fail(f"harness error: {error.slug}: {error}", pytrace=False)
        self._worlds[item.nodeid] = plain
        with plain.active() as handle:
            yield handle

    def _explored_world(self, exploration: Exploration) -> WorldHandle | None:
        try:
            return WorldHandle(systems_of_test(exploration, self.options.project))
        except SagaproofError:
            return None

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, object, object]:
        __tracebackhide__ = True
        with self._for_machines(item):
            try:
                result = yield
            except Exception:  # an SDK wraps the error of a dialect in one of its own
                if item.nodeid in self._worlds:
                    self._worlds[item.nodeid].fail_if_not_modelled()
                raise
        if item.nodeid in self._worlds:
            world = self._worlds.pop(item.nodeid)
            world.fail_on_leaks()
            world.fail_on_broken_invariants()
        return result

    @contextmanager
    def _for_machines(self, item: pytest.Item) -> Iterator[None]:
        """Give any machine that a test runs the options of the session."""
        if self._options is None:
            yield
            return
        invocation = self._options.invocation_for(item.nodeid)
        with invoked(invocation._replace(around_search=partial(self._around_machine, item, invocation))):
            yield

    @contextmanager
    def _around_machine(self, item: pytest.Item, invocation: Invocation) -> Iterator[None]:
        try:
            with (
                self._interruptible(),
                show_progress(self._config, item.nodeid, logs_after_s=SLOW_S) as line,
                invoked(invocation._replace(show=line.say, on_progress=line)),
            ):
                yield
        except KeyboardInterrupt:
            item.session.shouldstop = "interrupted while exploring"
            raise MachineInterrupted("interrupted, so examples may not be shrunk") from None

    # Explored tests -------------------------------------------------------------------------------------

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        exploration = exploration_of(getattr(item, "obj", None))
        if exploration is None or is_copy(item) or not isinstance(item, pytest.Function):
            return
        per_test, allowed = per_test_fixtures(item), exploration.allow_fixtures
        shared = set(per_test) if allowed is True else set(allowed or ())
        if exploration.saga is not None or self._rebuilds(item, exploration, set(per_test) - shared):
            runs = ItemRuns(item, exploration.body, shared | ({"world"} if uses_our_world(item) else set()))
            runs.take_over(partial(self._explore, item, exploration, runs))

    def _rebuilds(self, item: pytest.Function, exploration: Exploration, fixtures: set[str]) -> bool:
        """Return whether a test without `saga=` must be set up again for each run."""
        if self._options is not None and self._options.settings_for(exploration).executor:
            # Other machines cannot run pytest's fixtures, so autouse fixtures are shared.
            return not fixtures.isdisjoint(signature_of(exploration.body).parameters)
        if getattr(item.obj, "__wrapped__", exploration.body) is not exploration.body:
            return True  # a decorator above `@explore`, such as `freeze_time`, applies to each run
        return bool(fixtures) or (item.cls is not None and exploration.allow_fixtures is not True)

    @pytest.hookimpl(tryfirst=True)
    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> object:
        exploration = exploration_of(pyfuncitem.obj)
        if exploration is None:
            return None
        self._explore(pyfuncitem, exploration, None)
        return True

    def _explore(self, item: pytest.Function, exploration: Exploration, runs: ItemRuns | None) -> None:
        __tracebackhide__ = True
        campaign = None
        try:
            campaign = self._campaign(item, exploration, runs)
        finally:
            if runs is not None and (campaign is None or self._plan is not None):
                runs.show_output()  # the test itself failed, or one plan was replayed
        if self._replayed_in > 1 and plan_did_not_apply(campaign):
            pytest.skip(f"the plan does not apply to this test: {campaign.errors[0]}")
        item.stash[_CAMPAIGN] = campaign
        self._conclude(item, campaign)

    def _campaign(self, item: pytest.Function, exploration: Exploration, runs: ItemRuns | None) -> Campaign:
        settings = Settings()
        try:
            options = self.options
            settings = options.settings_for(exploration)
            if runs is not None and settings.executor:
                raise UsageError(
                    "an executor cannot rebuild the fixtures of a test",
                    where=item.nodeid,
                    advice="Use workers= instead; without saga=, allow_fixtures= can share them.",
                )
            names = signature_of(exploration.body).parameters.keys() - {"world"}
            arguments = {name: value for name, value in item.funcargs.items() if name in names}
            world = item.funcargs.get("world")
            if not isinstance(world, WorldHandle):
                world = WorldHandle(systems_of_test(exploration, options.project))
            body = (
                exploration.body.__get__(item.obj.__self__)
                if inspect.ismethod(item.obj) and runs is None
                else exploration.body
            )
            subject = subject_of_test(
                exploration, item.nodeid, arguments, world, options.project, body=body, runs=runs
            )
        except SagaproofError as error:
            return failed_campaign(item.nodeid, settings, error)
        self._running = world
        try:
            with self._interruptible(), show_progress(self._config, item.nodeid) as line:
                publisher = self.session_report.publisher
                campaign = run_campaign(
                    subject,
                    settings,
                    options.selection,
                    world=world,
                    on_progress=line,
                    early=early_report(item, publisher, line.write, fail_fast=settings.fail_fast),
                    staged_above=options.staged_above(exploration),
                    forecasts=True,
                )
        finally:
            self._running = None
            world.close()
        Collector(campaign).note(*fixture_warnings(exploration, item.fixturenames))
        Collector(campaign).note(*state_hints(item, exploration, subject.systems, campaign))
        Collector(campaign).add(*skipped_checks(exploration.skip_checks))
        return campaign

    def _conclude(self, item: pytest.Function, campaign: Campaign) -> None:
        """Record the result of a campaign, and fail the test unless it is clean."""
        report = self.report_of(campaign)
        part, plan = report.scenarios[0], self._plan
        if plan is None:
            remember_failures(item, part)
        self._unreported[item.nodeid] = self._summary_of(report)
        for listener in self.listeners:
            listener(report)
        if campaign.was_interrupted:
            item.session.shouldstop = "interrupted while exploring"
        if part.exit_code:
            raise CampaignFailed(self._failure_text(part), campaign)

    def report_of(self, campaign: Campaign) -> Report:
        """Return the report of a campaign, with the problems of the baseline marked as known."""
        report = build([Outcome(campaign)], stable=self._options is not None and self._options.stable)
        return self.session_report.publisher.mark_known(report)

    def _summary_of(self, report: Report) -> CampaignSummary:
        part = report.scenarios[0]
        whole = as_json(report) if self.session_report.wants_report() else ""
        verbose = self._config.option.verbose > 0
        line = first_line(part, replayed=self._plan, verbose=verbose)
        return summarize_campaign(part, line, whole, verbose=verbose)

    def _failure_text(self, part: ScenarioPart) -> str:
        return failure_text(part, replayed=self._plan, width=self.width, verbosity=self._verbosity)

    @property
    def _verbosity(self) -> int:
        """The number of -v for a failure. A replay is a request for details, and so counts as one."""
        given: int = self._config.option.verbose
        return max(given, 0 if self._plan is None else 1)

    def _omit_captured_output(self, report: pytest.TestReport) -> None:
        """Drop what the runs of an agent printed and logged, which can be thousands of lines."""
        if not self._verbosity:
            report.sections = [section for section in report.sections if not section[0].endswith(" call")]

    @property
    def width(self) -> int:
        """The width at which problems are printed."""
        return min(self._config.get_terminal_writer().fullwidth, _WIDTH_MAX)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        error = None if call.excinfo is None else call.excinfo.value
        exploration = exploration_of(getattr(item, "obj", None))
        has_result = call.when == "call" and not is_copy(item) and item.nodeid in self._unreported
        failure = None
        if has_result and isinstance(error, CampaignFailed) and exploration is not None:
            failure = plain_failure(error.text, *exploration.site)
        with _without_traceback(item, failure):
            report = yield
        if exploration is not None and not is_copy(item):
            self._redact(report, item.stash.get(_CAMPAIGN, None), error)
            if call.when == "teardown" and _CAMPAIGN in item.stash:
                del item.stash[_CAMPAIGN]
        if not has_result:
            return report
        report.sagaproof = self._unreported.pop(item.nodeid)  # type: ignore[attr-defined]  # travels with the report
        if isinstance(error, CampaignFailed) and exploration is not None:
            report.longrepr = failure
            if exploration.agent is not None and error.campaign is not None and not error.campaign.errors:
                self._omit_captured_output(report)
        return report

    def _redact(
        self, report: pytest.TestReport, campaign: Campaign | None, error: BaseException | None
    ) -> None:
        """Redact what pytest itself prints of a test: its captured output and its traceback."""
        has_traceback = report.failed and not isinstance(error, CampaignFailed)
        if not (report.sections or has_traceback):
            return
        names = None if self._options is None else self._options.project.redact
        redactor = Redactor(names or ()) if campaign is None else Redactor.of(campaign)
        report.sections = [(title, _as_text(redactor.text(text))) for title, text in report.sections]
        # The problems of a machine quote regression tests, in which `password=` is followed by code.
        hide = redactor.details if are_problems(error) else redactor.text
        if has_traceback and (text := _as_text(hide(report.longreprtext))) != report.longreprtext:
            crash = getattr(report.longrepr, "reprcrash", None)
            report.longrepr = failure = plain_failure(text, report.location[0], (report.location[1] or 0) + 1)
            if crash is not None:
                failure.reprcrash.message = _as_text(hide(crash.message))

    def record(self, report: pytest.TestReport) -> None:
        """Record the result of an explored test that ran in this process or in a worker."""
        summary: CampaignSummary = report.sagaproof  # see makereport
        self._summaries[report.nodeid] = summary
        self.session_report.record(report.nodeid, summary["whole"])

    # Machines -------------------------------------------------------------------------------------------

    def conclude_machines(
        self,
        item: pytest.Item,
        results: Sequence[MachineResult],
        report: pytest.TestReport,
        error: BaseException | None,
    ) -> None:
        """Attach the results of the machines that a test ran to its report. `error` is what it raised."""
        summaries: list[MachineSummary] = []
        part = campaign = None
        for number, result in enumerate(results, start=1):
            campaign = result.campaign(item.nodeid if number == 1 else f"{item.nodeid} ({number})")
            if result.error is not None and result.error is not error:  # the test caught it
                record_failure(campaign, result.error)
            if error is not None and number == len(results):
                record_failure(campaign, error)
            whole = self.report_of(campaign)
            part = whole.scenarios[0]
            summaries.append(
                {
                    "name": part.name,
                    "result": result.as_json() | {"incomplete": list(part.incomplete)},
                    "campaign": self._summary_of(whole),
                    "kept": result.tests_to_keep(),
                }
            )
            for listener in self.listeners:
                listener(whole)
        report.sagaproof_machines = summaries  # type: ignore[attr-defined]  # travels with the report
        is_case = hasattr(getattr(item, "cls", None), "sagaproof_machine")
        if error is not None and report.failed and (is_case or isinstance(error, MachineInterrupted)):
            self._word_failure(item, report, error, part)
        self._redact(report, campaign, error)

    def _word_failure(
        self, item: pytest.Item, report: pytest.TestReport, error: BaseException, part: ScenarioPart | None
    ) -> None:
        if part is not None and part.findings and not part.exit_code and are_problems(error):
            report.outcome, report.longrepr = "passed", None  # the baseline accepts them all
        elif self._config.option.verbose < 2 or isinstance(error, MachineInterrupted):
            problems = "" if part is None else printable(self._failure_text(part))
            failure = machine_failure(error, item, problems)
            if failure is not None:
                report.longrepr = failure
                self._omit_captured_output(report)

    def record_machines(self, summaries: Sequence[MachineSummary]) -> None:
        """Record the results of machines that ran in this process or in a worker."""
        for one in summaries:
            self._machines[one["name"]] = one
            self.session_report.record(one["name"], one["campaign"]["whole"])

    def _write_machines(self) -> None:
        machines = list(self._machines.values())
        if machines and (file := self._config.getoption("saga_keep")):
            self._final_lines.append(f"{keep_findings(Path(file), machines)} tests kept in {file}")
        if machines and self._options is not None and self._options.report is not None:
            write_results(self._options.report, machines)

    # The end of the session -----------------------------------------------------------------------------

    def pytest_keyboard_interrupt(self) -> None:
        receive_last_reports(self._config)

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if not self._writes_reports:
            return
        if self._plan is not None and not self._summaries and session.exitstatus in COMPLETED:
            self._add_final_line(session, f"harness error: {self._plan!r} was replayed in no test")
        try:
            for line, fails in self.session_report.finish(verbose=self._config.option.verbose > 0):
                self._add_final_line(session, line, fails=fails)
            self._write_machines()
        except SagaproofError as error:
            self._add_final_line(session, f"harness error: {error.slug}: {error}")

    def _add_final_line(self, session: pytest.Session, line: str, *, fails: bool = True) -> None:
        self._final_lines.append(line)
        if fails and session.exitstatus in COMPLETED:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        verbose = self._config.option.verbose > 0
        machines = list(self._machines.values())
        lines = [
            *machine_lines(machines, verbose=verbose),
            *summary_lines(self._summaries, [one["campaign"] for one in machines], verbose=verbose),
            *self._final_lines,
        ]
        if not lines or self._config.option.verbose < -1:
            return
        terminalreporter.section("sagaproof", sep="-")
        for line in lines:
            terminalreporter.write_line(printable(line))


class FaultFreeWorld:
    """The world of a test that is not explored: systems are reachable, and other hosts are blocked."""

    def __init__(
        self,
        systems: Mapping[str, System],
        hosts: Mapping[str, tuple[str, ...]],
        allow_hosts: tuple[str, ...],
    ) -> None:
        self.handle = WorldHandle(systems)
        self._dispatcher = Dispatcher(self.handle.state.systems, lambda: self.handle.gate, hosts, allow_hosts)
        self._mounts = self._dispatcher.mounts = mounts_of(self.handle)
        self._guard = LeakGuard(
            allow_hosts=allow_hosts, sites=self._dispatcher.passed, faked=self._dispatcher.faked
        )

    @contextmanager
    def active(self) -> Iterator[WorldHandle]:
        """Install the interceptors and the leak guard."""
        with self._dispatcher, self._guard:
            self.handle.begin(Gate(self.handle.state, EMPTY, calls_max=_CALLS_MAX))
            try:
                yield self.handle
            finally:
                self.handle.close()

    def fail_if_not_modelled(self) -> None:
        """Fail the test if it made a request that a dialect does not model."""
        __tracebackhide__ = True
        if isinstance(error := self.handle.state.error, NotModelled):
            raise pytest.fail.Exception(f"harness error: {error.slug}: {error}", pytrace=False) from None

    def fail_on_leaks(self) -> None:
        """Fail the test if its code swallowed the error of a blocked connection or of a dialect."""
        __tracebackhide__ = True
        self.fail_if_not_modelled()
        for leak in self._guard.leaks:
            pytest.fail(
                f"leak: the test tried to reach {leak.host} ({leak.site or 'in a library'}) and caught the "
                f"error. {self._guard.advice(leak)}",
                pytrace=False,
            )

    def fail_on_broken_invariants(self) -> None:
        """Fail the test if a mounted fake has broken an invariant."""
        __tracebackhide__ = True
        lines = [f"broken invariant: {text}" for text in dict.fromkeys(self._mounts.broken_invariants())]
        if lines:
            pytest.fail("\n".join(lines), pytrace=False)


def _as_text(output: str) -> str:
    """Drop the colours of captured output, and escape its other control characters."""
    return printable(re.sub(r"\x1b\[[\d;]*m|\r(?=\n)", "", output).expandtabs())


@contextmanager
def _without_traceback(item: pytest.Item, failure: Any) -> Iterator[None]:
    """Give pytest the `failure` of a test, if there is one, so that it formats no traceback in vain.

    To find the source of the first one, it resolves the path of every module.
    """
    with pytest.MonkeyPatch.context() as patch:
        if failure is not None:
            patch.setitem(vars(item), "repr_failure", lambda *_, **__: failure)
        yield


@contextmanager
def show_progress(
    config: pytest.Config, name: str, *, logs_after_s: float = _LOG_INTERVAL_S
) -> Iterator[ProgressLine]:
    """Yield the progress callback of a test. A terminal gets one line, which is erased on exit."""
    terminal: Any = config.pluginmanager.get_plugin("terminalreporter")
    is_worker = hasattr(config, "workerinput")  # only its standard error reaches the user
    start = "\n"

    def write(text: str, end: str = "\n") -> None:
        nonlocal start
        with capture_disabled(config):
            if file := sys.stderr if is_worker else terminal:
                file.write(f"{start}{printable(text)}{end}")
                file.flush()
        start = "\n" if is_worker else "" if end else f"\r{' ' * len(text)}\r"

    def log(text: str) -> None:
        write(f"{name}: {text}")

    if is_worker or terminal is None or not terminal.isatty:
        yield ProgressLine(log, log, after_s=logs_after_s, every_s=_LOG_INTERVAL_S)
        return
    width = config.get_terminal_writer().fullwidth - 1
    progress_line = ProgressLine(lambda line: write(f"sagaproof: {line}"[:width], end=""), log)
    try:
        yield progress_line
    finally:
        if progress_line.shown:
            write("", end="")
