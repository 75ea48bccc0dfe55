"""Record the tests of a soak as they end, so that an interrupted `./dev soak --all` can resume.

`./dev` names one record for each commit, Python and seed.
A line is `passed ID` or `open ID`, and the last one of a test counts.
"""

from pathlib import Path

import pytest


def add_options(parser):
    group = parser.getgroup("soak")
    group.addoption("--soak-record", type=Path, metavar="FILE", help="append the result of each test to FILE")
    group.addoption("--soak-resume", action="store_true", help="omit the tests that passed in that file")


def register(config):
    path = config.getoption("soak_record")
    if path is not None:
        config.pluginmanager.register(SoakRecord(path, config))


class SoakRecord:
    def __init__(self, path, config):
        self._path = path
        self._is_worker = hasattr(config, "workerinput")
        self._omitted = self._read_passed() if config.getoption("soak_resume") else set()
        self._passed_calls = set()

    def _read_passed(self):
        if not self._path.exists():
            return set()
        results = {}
        for line in self._path.read_text(encoding="utf-8").splitlines():
            result, _, nodeid = line.partition(" ")
            results[nodeid] = result
        return {nodeid for nodeid, result in results.items() if result == "passed"}

    def pytest_report_header(self):
        if self._omitted:
            return f"resuming: {len(self._omitted)} tests have already passed ({self._path})"
        return None

    def pytest_collection_modifyitems(self, config, items):
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in self._omitted])
        items[:] = [item for item in items if item.nodeid not in self._omitted]

    def pytest_runtest_logreport(self, report):
        if self._is_worker:  # the controller gets the same report
            return
        if report.when == "call" and report.passed:
            self._passed_calls.add(report.nodeid)
        if report.when == "teardown":
            result = "passed" if report.passed and report.nodeid in self._passed_calls else "open"
            self._path.parent.mkdir(parents=True, exist_ok=True)
            with self._path.open("a", encoding="utf-8") as record:
                record.write(f"{result} {report.nodeid}\n")

    def pytest_sessionfinish(self, session, exitstatus):
        """Pass if nothing was left to run."""
        if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._omitted:
            session.exitstatus = pytest.ExitCode.OK
