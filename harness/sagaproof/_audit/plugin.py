"""The pytest hooks of the audit: watch the suite, then explore the tests that were chosen."""

from __future__ import annotations

import json
import os
import sys
import tempfile
import warnings
from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

import pytest

from sagaproof._api.pytest_compat import keeping_session
from sagaproof._audit.call_sites import CallSites, Site, sites_of
from sagaproof._audit.exploration import Explored, explore_test
from sagaproof._audit.results import Obstacle, merge, no_results
from sagaproof._audit.summary import replay_summary, summary_lines
from sagaproof._inference.repeated_test import RepeatedTest, containment_for
from sagaproof._inference.write_watcher import WriteWatcher
from sagaproof._intercept.network_guard import LeakGuard
from sagaproof._plugin.scan import watched_call
from sagaproof._plugin.session import COMPLETED, session_of
from sagaproof._printable import printable
from sagaproof._report.formatting import plural
from sagaproof._sandbox import real_time

_KEY: Final = "sagaproof_audit"
_SECONDS: Final = 300.0
_SECONDS_OF_ONE_TEST: Final = 60.0
_SHARE_OF_ONE_TEST: Final = 0.2
"""A test that is not the last may take the longer of these: some seconds, or a part of the time."""

_PROGRESS_S: Final = 5.0


class Audit:
    """With `--saga-plan`, it only replays that plan, and only if the one selected test is an ordinary one."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._session = session_of(config)
        self._plan: str | None = config.getoption("saga_plan")
        self._results = no_results()
        self._obstacles: dict[str, str] = {}
        self._seen: frozenset[Site] = frozenset()
        self._replayed: pytest.Function | None = None
        self._shared: str | None = getattr(config, "workerinput", {}).get(_KEY)
        is_shared = self._shared is not None and Path(self._shared).is_dir()  # not on another machine
        self._sites = CallSites(Path(str(self._shared)) if is_shared else None)
        self._shown_at = float("-inf")
        self._guard = LeakGuard(is_outer=True, discards_mail=True)
        self._stack = ExitStack()
        config.add_cleanup(self._stack.close)
        self._containment = containment_for(config)
        self._unfinished = Obstacle.FAILED_FIRST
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

    def _on_watched(self, watcher: WriteWatcher) -> None:
        self._seen = sites_of([write for write in watcher.of_application if write.callers])
        self._results["watched"] += 1
        self._results["unknown"] = sorted({*self._results["unknown"], *watcher.unknown_calls})

    def _on_error(self, text: str) -> None:
        self._results["errors"] = sorted({*self._results["errors"], f"tests were not watched: {text}"})

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if call.when == "call" and self._seen and isinstance(item, pytest.Function):
            self._sites.add(item, self._seen, has_passed=report.passed and not hasattr(report, "wasxfail"))
            self._seen = frozenset()
        return report

    # Exploring ------------------------------------------------------------------------------------------

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtestloop(self, session: pytest.Session) -> Generator[None, object, object]:
        if self._plan is not None and self._replayed is None:
            return (yield)
        loaded = frozenset(sys.modules)
        with keeping_session(session):
            result = yield
        if self._config.option.collectonly:
            return result
        self._unfinished = Obstacle.TIME
        # pytest filters warnings only around the tests that it runs itself.
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            if self._replayed is None:
                self._explore_all(loaded)
            else:
                test = RepeatedTest(self._replayed, self._containment)
                self._add(explore_test(test, self._session, loaded, float("inf")))
        return result

    def _explore_all(self, loaded: frozenset[str]) -> None:
        seconds = self._config.getoption("saga_seconds") or _SECONDS
        end = real_time.monotonic() + seconds
        seconds_of_one_test = max(_SECONDS_OF_ONE_TEST, seconds * _SHARE_OF_ONE_TEST)
        candidates, helpers = self._sites.candidates(), self._sites.helper_lines()
        for index, candidate in enumerate(candidates):
            now = real_time.monotonic()
            if now >= end:
                break
            taken = self._sites.take(candidate)
            if not taken:
                continue
            self._show_progress(candidate.item.nodeid)
            is_last = all(other.sites <= candidate.sites for other in candidates[index:])
            deadline = end if is_last else min(end, now + seconds_of_one_test)
            test = RepeatedTest(candidate.item, self._containment)
            explored = explore_test(test, self._session, loaded, deadline, helpers)
            keys = {key for key, obstacle in explored.sites.items() if not obstacle}
            self._sites.give_back(site for site in taken if site.key not in keys)
            explored.result["sites"] = sorted({site.key for site in taken})
            self._obstacles |= dict.fromkeys(keys, "")
            for site in taken:
                # A test of a failure says less about a site than one that could not be explored.
                if self._obstacles.get(site.key, Obstacle.ONLY_FAILURES) == Obstacle.ONLY_FAILURES:
                    self._obstacles[site.key] = explored.sites.get(site.key, explored.obstacle)
            self._add(explored)
        self._show_progress("")

    def _add(self, explored: Explored) -> None:
        self._results["tests"].append(explored.result)
        if explored.obstacle is Obstacle.INTERRUPTED:
            raise KeyboardInterrupt

    def pytest_keyboard_interrupt(self) -> None:
        self._unfinished = Obstacle.INTERRUPTED

    def _show_progress(self, nodeid: str) -> None:
        """Rewrite one line on a terminal, and else print one every few seconds. An empty id ends it."""
        total = len({site.key for site in self._sites.all})
        problems = sum(len(test["problems"]) for test in self._results["tests"])
        explored = sum(not obstacle for obstacle in self._obstacles.values())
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
            untried = self._unfinished if self._sites.has_candidate(site) else Obstacle.NO_PASSING_TEST
            if site.key not in results["sites"] or untried is self._unfinished:
                obstacle = self._obstacles.get(site.key, untried)
                results["sites"][site.key] = {"text": self._text_of(site), "obstacle": obstacle}
        results["blocked"] = sorted({*results["blocked"], *(leak.host for leak in self._guard.leaks)})
        for attempt in self._containment.late_attempts:
            results["errors"].append(f"gap: stopped an attempt to {attempt}, after its run had ended")
        if hasattr(self._config, "workeroutput"):
            self._config.workeroutput[_KEY] = json.dumps(results)
            return (yield)
        for test in results["tests"]:
            self._session.record_audited(test["nodeid"], test["whole"])
        has_failed_replay = self._plan is not None and any(not test["trace"] for test in results["tests"])
        has_problems = any(test["problems"] for test in results["tests"])
        if has_problems and session.exitstatus in COMPLETED:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        elif has_failed_replay and session.exitstatus in COMPLETED:
            session.exitstatus = pytest.ExitCode.USAGE_ERROR
        elif session.exitstatus == pytest.ExitCode.OK and self._is_without_verdict():
            session.exitstatus = pytest.ExitCode.NO_TESTS_COLLECTED
        return (yield)

    def _is_without_verdict(self) -> bool:
        """Whether ordinary tests have run, and the audit could explore none of them."""
        is_explored = any(test["is_explored"] for test in self._results["tests"])
        return bool(self._results["watched"] or self._results["errors"]) and not is_explored

    def _text_of(self, site: Site) -> str:
        folder = self._config.invocation_params.dir
        places = (f"{os.path.relpath(file, folder)}:{line}" for file, line in reversed(site.places))
        return f"{site.description} at {' < '.join(places)}"

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        tests = self._results["tests"]
        if hasattr(self._config, "workerinput") or self._config.option.collectonly:
            return
        width = self._session.width
        if self._plan is None:
            lines = list(summary_lines(self._results, width=width, verbose=self._config.option.verbose > 0))
        else:
            lines = [line for test in tests for line in replay_summary(test, self._plan, width=width)]
        if lines:
            terminalreporter.section("sagaproof audit", sep="-")
        for line in lines:
            terminalreporter.write_line(printable(line))
