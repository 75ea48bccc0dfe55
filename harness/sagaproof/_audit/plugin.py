"""The pytest hooks of the audit: watch the suite, then explore the tests that were chosen."""

import json
import sys
import tempfile
import warnings
from collections.abc import Generator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, Final

import pytest

from sagaproof._api.pytest_compat import has_own_fixtures, keeping_session
from sagaproof._audit.call_sites import CallSites, Site, sites_of
from sagaproof._audit.exploration import Context, replay_plan
from sagaproof._audit.results import SiteState, add_site, merge, no_results
from sagaproof._audit.rounds import Rounds
from sagaproof._audit.summary import replay_summary, summary_lines
from sagaproof._inference.actions import functions_of
from sagaproof._inference.repeated_test import containment_for
from sagaproof._inference.write_watcher import SeenWrite, WriteWatcher
from sagaproof._intercept.interceptors import intercepting
from sagaproof._intercept.network_guard import LeakGuard
from sagaproof._model.plan import Plan
from sagaproof._plugin.scan import is_ordinary, watched_call
from sagaproof._plugin.session import COMPLETED, session_of
from sagaproof._printable import printable
from sagaproof._report.formatting import plural, relative_path
from sagaproof._sandbox import real_time
from sagaproof.errors import InternalError

_KEY: Final = "sagaproof_audit"
_SECONDS: Final = 300.0
_PROGRESS_S: Final = 5.0


class Audit:
    """With `--saga-plan`, it only replays that plan, and only if the one selected test is an ordinary one."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._session = session_of(config)
        self._plan: str | None = config.getoption("saga_plan")
        self._results = no_results()
        self._states: dict[str, SiteState] = {}
        self._loaded: frozenset[str] = frozenset()
        self._seen: list[SeenWrite] = []
        self._replayed: pytest.Function | None = None
        self._shared: str | None = getattr(config, "workerinput", {}).get(_KEY)
        is_shared = self._shared is not None and Path(self._shared).is_dir()  # not on another machine
        self._sites = CallSites(Path(str(self._shared)) if is_shared else None)
        self._shown_at = float("-inf")
        self._guard = LeakGuard(is_outer=True, discards_mail=True)
        self._stack = ExitStack()
        config.add_cleanup(self._stack.close)
        self._containment = containment_for(config)
        self._unfinished = SiteState.FAILED_FIRST
        """Why the sites that no test was tried for are left, if the session ends now."""
        if self._plan is None:
            self._stack.enter_context(self._guard)
            self._stack.enter_context(self._containment)
            config.option.continue_on_collection_errors = True

    def replay_in(self, item: pytest.Function) -> None:
        """Replay the plan in this test, once it has run."""
        self._replayed = item
        self._stack.enter_context(self._guard)
        self._stack.enter_context(self._containment)

    # Watching the suite ---------------------------------------------------------------------------------

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, object, object]:
        __tracebackhide__ = True
        if self._plan is not None:
            return (yield)
        return (yield from watched_call(item, self._on_watched, self._on_error))

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Generator[None, object, object]:
        """Count the writes that the application makes for fixtures. They get no faults."""
        __tracebackhide__ = True
        if self._plan is not None or not is_ordinary(item) or not has_own_fixtures(item):
            return (yield)
        watcher = WriteWatcher(item)
        with ExitStack() as stack:
            with suppress(InternalError):  # the call of the test reports it
                stack.enter_context(intercepting(watcher, on_conflict=stack.close))
            stack.callback(lambda: self._count_fixtures([*watcher.of_fixtures, *watcher.of_application]))
            return (yield)

    pytest_runtest_teardown = pytest_runtest_setup

    def _count_fixtures(self, writes: list[SeenWrite]) -> None:
        for site in sites_of(writes):
            add_site(self._results, site.key, self._text_of(site), SiteState.FIXTURE)

    def _on_watched(self, watcher: WriteWatcher) -> None:
        results, self._seen = self._results, watcher.of_application
        results["watched"] += 1
        results["assumed_writes"] = sorted({*results["assumed_writes"], *watcher.unknown_calls})
        results["assumed_reads"] = sorted({*results["assumed_reads"], *watcher.assumed_reads})
        self._count_fixtures(watcher.of_fixtures)

    def _on_error(self, text: str) -> None:
        self._results["errors"] = sorted({*self._results["errors"], f"tests were not watched: {text}"})

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if call.when == "call" and self._seen and isinstance(item, pytest.Function):
            writes, self._seen = self._seen, []
            has_passed = report.passed and not hasattr(report, "wasxfail")
            self._sites.add(item, sites_of(writes), functions_of(writes, self._loaded), has_passed=has_passed)
        return report

    # Exploring ------------------------------------------------------------------------------------------

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtestloop(self, session: pytest.Session) -> Generator[None, object, object]:
        if self._plan is not None and self._replayed is None:
            return (yield)
        self._loaded = frozenset(sys.modules)
        with keeping_session(session):
            result = yield
        if self._config.option.collectonly:
            return result
        self._unfinished = SiteState.TIME
        # pytest filters warnings only around the tests that it runs itself.
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            context = Context(self._session, self._containment, self._loaded, self._sites.helper_lines())
            if self._replayed is None:
                self._explore_all(context)
            else:
                replayed = replay_plan(self._replayed, context, Plan.parse(self._plan or ""))
                self._results["actions"].append(replayed)
        return result

    def _explore_all(self, context: Context) -> None:
        seconds = self._config.getoption("saga_seconds") or _SECONDS
        rounds = Rounds(self._sites, context, seconds, self._results["actions"], self._show_progress)
        self._states = rounds.states
        rounds.run()
        self._show_progress("")

    def pytest_keyboard_interrupt(self) -> None:
        self._unfinished = SiteState.INTERRUPTED

    def _show_progress(self, nodeid: str) -> None:
        """Rewrite one line on a terminal, and else print one every few seconds. An empty id ends it."""
        total = len({site.key for site in self._sites.all})
        problems = sum(len(action["problems"]) for action in self._results["actions"])
        explored = sum(state is SiteState.EXPLORED for state in self._states.values())
        line = f"audit: {explored} of {plural(total, 'call site')}, {problems} found; {nodeid}"
        terminal: Any = self._config.pluginmanager.get_plugin("terminalreporter")
        worker = getattr(self._config, "workerinput", {}).get("workerid")
        is_first = self._shown_at < 0
        if worker is None and terminal is not None and terminal.isatty and (nodeid or not is_first):
            width = self._config.get_terminal_writer().fullwidth - 1
            terminal.write("\n" if is_first else "")
            terminal.rewrite(printable(line)[:width] if nodeid else "", erase=True)
            terminal.flush()
            self._shown_at = real_time.monotonic()
        elif nodeid and real_time.monotonic() > self._shown_at + _PROGRESS_S:
            self._shown_at = real_time.monotonic()
            if worker is not None:  # its standard output is the connection to the controller
                sys.stderr.write(printable(f"[{worker}] {line}") + "\n")
            elif terminal is not None:
                terminal.write_line(("\n" if is_first else "") + printable(line))

    # Results --------------------------------------------------------------------------------------------

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        if self._shared is None:
            self._shared = self._stack.enter_context(tempfile.TemporaryDirectory(prefix="sagaproof-audit-"))
        node.workerinput[_KEY] = self._shared

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any, error: object) -> None:
        text = getattr(node, "workeroutput", {}).get(_KEY)
        if text is not None:
            merge(self._results, json.loads(text))
        elif self._plan is None:
            self._results["lost_workers"] += 1
            self._results["errors"].append(f"the results of worker {node.gateway.id} are lost: {error}")

    @pytest.hookimpl(wrapper=True, tryfirst=True)  # before the reports are written, or sent to the controller
    def pytest_sessionfinish(self, session: pytest.Session) -> Generator[None, object, object]:
        results = self._results
        for site in self._sites.all:
            untried = self._unfinished if self._sites.has_candidate(site) else SiteState.NO_PASSING_TEST
            state = self._states.get(site.key, untried)
            if state is SiteState.FAULTED and untried is SiteState.INTERRUPTED:
                state = untried  # more time would not have given it a verdict
            add_site(results, site.key, self._text_of(site), state)
        results["blocked"] = sorted({*results["blocked"], *(leak.host for leak in self._guard.leaks)})
        for attempt in self._containment.late_attempts:
            results["errors"].append(f"gap: stopped an attempt to {attempt}, after its run had ended")
        if hasattr(self._config, "workeroutput"):
            self._config.workeroutput[_KEY] = json.dumps(results)
            return (yield)
        for action in results["actions"]:
            self._session.record_audited(action["name"], action["whole"])
        has_failed_replay = self._plan is not None and any(
            not action["trace"] for action in results["actions"]
        )
        has_problems = any(action["problems"] for action in results["actions"])
        if has_problems and session.exitstatus in COMPLETED:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        elif has_failed_replay and session.exitstatus in COMPLETED:
            session.exitstatus = pytest.ExitCode.USAGE_ERROR
        elif session.exitstatus == pytest.ExitCode.OK and self._is_without_verdict():
            session.exitstatus = pytest.ExitCode.NO_TESTS_COLLECTED
        return (yield)

    def _is_without_verdict(self) -> bool:
        """Whether ordinary tests have run, and the audit could explore none of them."""
        is_explored = any(site["state"] == SiteState.EXPLORED for site in self._results["sites"].values())
        return bool(self._results["watched"] or self._results["errors"]) and not is_explored

    def _text_of(self, site: Site) -> str:
        folder = self._config.invocation_params.dir
        places = (f"{relative_path(file, folder)}:{line}" for file, line in reversed(site.places))
        return f"{site.description} at {' < '.join(places) or 'no line of the project'}"

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        actions = self._results["actions"]
        if hasattr(self._config, "workerinput") or self._config.option.collectonly:
            return
        width = self._session.width
        if self._plan is None:
            lines = list(summary_lines(self._results, width=width, verbose=self._config.option.verbose > 0))
        else:
            lines = [line for action in actions for line in replay_summary(action, self._plan, width=width)]
        if lines:
            terminalreporter.section("sagaproof audit", sep="-")
        for line in lines:
            terminalreporter.write_line(printable(line))
