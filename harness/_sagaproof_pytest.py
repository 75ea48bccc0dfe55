"""What pytest loads in every session: the options, the fixture `world`, and hooks that hand over.

It imports nothing of sagaproof before a test or an option asks for it, so that a session without either pays
next to nothing, and a coverage tool that starts after the plugins still sees all of the package.

It asserts nothing, so PYTEST_DONT_REWRITE.
"""

from __future__ import annotations

import inspect
import os
import sys
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from sagaproof._intercept.handle import WorldHandle
    from sagaproof._plugin.session import PytestSession

_OPTIONS = (
    ("--saga-faults", "K", int, "put up to K faults into one run (default 2; 1 with saga=)"),
    (
        "--saga-plan",
        "PLAN",
        str,
        "replay one plan, such as mail.send.1=503, in the tests that know its operations",
    ),
    ("--saga-beside", "[SCRIPT::]PLAN", str, "with --saga-plan: a second run, for checks that compare runs"),
    ("--saga-script", "NAME", str, "only this script of an agent"),
    ("--saga-statuses", "WHICH", str, "representative (503 and 422 stand for their kind) or all"),
    ("--saga-durations", "LIST", str, "how long faults last, joined by commas: once, twice, all"),
    ("--saga-runs", "N", int, "end each exploration after N runs; what is left counts as skipped"),
    ("--saga-seconds", "S", float, "end each exploration after S seconds; what is left counts as skipped"),
    ("--saga-seed", "N", int, "choose by this seed which of the pruned plans are audited"),
    (
        "--saga-require-sometimes",
        "WHICH",
        str,
        "incomplete unless these states were reached: all, none, or slugs joined by commas",
    ),
    ("--saga-crash", "HOW", str, "how processes die: simulated, or real (in a fork, by SIGKILL)"),
    ("--saga-shard", "N/OF", str, "count only a share of the plans: 3/10 is the third of ten"),
    ("--saga-workers", "N", int, "explore in N processes (default 1); what is found is the same"),
    ("--saga-executor", "URL", str, "explore on dask://HOST:PORT, or on the Executor of MODULE:FUNCTION"),
    ("--saga-report", "DIR", str, "write report.json and report.html of the explored tests into DIR"),
    ("--saga-junit", "FILE", str, "write a JUnit XML with a case for each check of each explored test"),
    ("--saga-markdown", "FILE", str, "write a summary for a pull request as Markdown"),
    ("--saga-fail-under", "PCT", float, "fail if fewer of the cells that can be covered are, in per cent"),
    ("--saga-require", "LIST", str, "fail unless these phases and fault families are covered: undo,crash"),
    ("--saga-baseline", "FILE", str, "let the findings pass that are known there, each till its last day"),
    ("--saga-write-baseline", "FILE", str, "write what is found as a baseline, for people to give reasons"),
    ("--saga-keep", "FILE", str, "append a test to FILE for each finding of an AgentMachine"),
)
_FLAGS = (*(flag for flag, *_ in _OPTIONS), "--saga-coverage", "--saga-stable", "--saga-scan")

_SETTINGS_BYTES_MAX = 16 * 1024 * 1024

_SEES_LINES_ONCE = (3, 14)
"""From this Python on coverage.py measures in a way that does not tell under which plan a line ran."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Declare the options. They win over `@explore(...)`, which wins over `[tool.sagaproof]`."""
    group = parser.getgroup("sagaproof", "sagaproof: break every call of a saga, judge what is left")
    for flag, metavar, kind, text in _OPTIONS:
        group.addoption(flag, metavar=metavar, type=kind, default=None, help=text)
    group.addoption(
        "--saga-coverage",
        action="store_const",
        const=True,
        default=None,
        help="tell which lines of the undo code no fault has reached",
    )
    group.addoption(
        "--saga-stable", action="store_true", help="reports without times, versions and absolute paths"
    )
    group.addoption(
        "--saga-scan", action="store_true", help="list the tests that make several external writes"
    )


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(
    early_config: pytest.Config, parser: pytest.Parser, args: list[str]
) -> Generator[None, object, object]:
    """Name the option that was meant, where one of ours is misspelt; a conftest may have some like it.

    This comes before pytest-cov begins to measure, and so in time for how it does.
    """
    if sys.version_info >= _SEES_LINES_ONCE and _measures(early_config, args):
        os.environ.setdefault("COVERAGE_CORE", "ctrace")
    loaded = yield
    if any(arg.startswith("--saga") and arg.partition("=")[0] not in _FLAGS for arg in args):
        from sagaproof._plugin.unknown_options import refuse_misspelt  # noqa: PLC0415  # only where there is one

        refuse_misspelt(parser, args, _FLAGS)
    return loaded


@pytest.hookimpl(tryfirst=True)  # before Hypothesis loads the profile
def pytest_configure(config: pytest.Config) -> None:
    """Check what was asked for before anything is collected."""
    if config.getoption("--hypothesis-profile", None) == "nightly":
        from sagaproof._machine.profiles import register  # noqa: PLC0415  # only where there is one

        register()
    config.pluginmanager.register(_Listener(config), "sagaproof-listener")
    if config.getoption("saga_scan"):
        from sagaproof._plugin.scan import Scan  # noqa: PLC0415  # only when asked for

        config.pluginmanager.register(Scan(config), "sagaproof-scan")
    if _asked(config) or _leads_workers(config):
        _session(config)


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makeitem(collector: pytest.Collector, obj: object) -> None:
    """Request anyio's backend for an explored async test, as anyio does for a plain one."""
    exploration = vars(obj).get("sagaproof_exploration") if inspect.isfunction(obj) else None
    if exploration is None or not inspect.iscoroutinefunction(exploration.body):
        return
    marks = [*collector.iter_markers(), *getattr(obj, "pytestmark", ())]
    if exploration.saga is not None and any(mark.name == "anyio" for mark in marks):
        pytest.mark.usefixtures("anyio_backend")(obj)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Read the settings, and keep the tests that a plan to replay belongs to."""
    if _asked(config) or any(_uses(item) for item in items):
        _session(config).select(items)


class _Listener:
    """Hears what a campaign came to, also one of a worker of pytest-xdist."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

        self._machines: list[Any] = []

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if hasattr(report, "sagaproof"):
            _session(self._config).hear(report)
        self._machines += getattr(report, "sagaproof_machines", ())

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        is_machine = hasattr(getattr(item, "cls", None), "sagaproof_machine")
        if is_machine and report.failed and call.excinfo is not None and self._config.option.verbose < 2:
            from sagaproof._plugin.machine_repr import short  # noqa: PLC0415  # only where there is one

            report.longrepr = short(call.excinfo.value, item) or report.longrepr
        played = sys.modules.get("sagaproof._api.machine_results")
        if call.when == "call" and played is not None and played.RESULTS:
            told = [result.as_json() for result in played.RESULTS]
            played.RESULTS.clear()
            report.sagaproof_machines = told  # type: ignore[attr-defined]  # travels with the report
        return report

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        if not self._machines or hasattr(self._config, "workerinput"):
            return
        from sagaproof._plugin.machine_summary import keep, lines, write  # noqa: PLC0415  # only where there is one

        terminalreporter.section("sagaproof machines", sep="-")
        for line in lines(self._machines, verbose=self._config.option.verbose > 0):
            terminalreporter.write_line(line)
        file, report = self._config.getoption("saga_keep"), self._config.getoption("saga_report")
        if file:
            terminalreporter.write_line(f"{keep(Path(file), self._machines)} tests kept in {file}")
        if report:
            write(Path(report), self._machines)


@pytest.fixture
def world(request: pytest.FixtureRequest) -> Iterator[WorldHandle | None]:
    """The fake systems of this test: `world.crm`, `world.billing`, `world.mail`, ..., all empty.

    Calls of HTTP clients to their hosts reach them; a connection to any other host but loopback fails.
    Under `@explore` every run gets the world anew; in other tests no fault is injected.
    """
    with _session(request.config).world(request.node) as handle:
        yield handle


def _asked(config: pytest.Config) -> bool:
    options = vars(config.option).items()
    return any(value for name, value in options if name.startswith("saga_") and name != "saga_scan")


def _measures(config: pytest.Config, args: list[str]) -> bool:
    """Whether the lines of the undo code are to be told, before any option is parsed."""
    project = config.rootpath / "pyproject.toml"
    if "--saga-coverage" in args or not project.is_file():
        return "--saga-coverage" in args
    import tomllib  # noqa: PLC0415  # takes longer than all the rest of this module

    try:
        return bool(tomllib.loads(_text_of(project))["tool"]["sagaproof"]["coverage"])
    except (ValueError, RecursionError, LookupError, TypeError):  # reported when the settings are read
        return False


def _text_of(project: Path) -> str:
    """Read pyproject.toml leniently, without importing sagaproof."""
    with project.open("rb") as file:
        data = file.read(_SETTINGS_BYTES_MAX)
    return data.decode("utf-16" if data.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig", "replace")


def _leads_workers(config: pytest.Config) -> bool:
    """Whether workers of pytest-xdist may be about to write into a report that this process puts together."""
    if config.getoption("dist", "no") == "no" or hasattr(config, "workerinput"):
        return False
    project = config.rootpath / "pyproject.toml"
    return project.is_file() and "[tool.sagaproof" in _text_of(project)


def _uses(item: pytest.Item) -> bool:
    explored = hasattr(getattr(item, "obj", None), "sagaproof_exploration")
    return explored or "world" in getattr(item, "fixturenames", ())


def _session(config: pytest.Config) -> PytestSession:
    from sagaproof._plugin.session import session_of  # noqa: PLC0415  # the purpose of this module

    return session_of(config)
