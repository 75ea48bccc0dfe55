"""The pytest entry point: the options, the `world` fixture, and hooks that delegate to `sagaproof._plugin`.

It imports sagaproof only when a test or an option needs it. Other sessions then start as fast as before, and
a coverage tool that starts after the plugins still measures the whole package.

It has no assertions, so PYTEST_DONT_REWRITE.
"""

# ruff: noqa: PLC0415  # pytest reads each name of a plugin, which would resolve a lazy import
import inspect
import os
import sys
from collections.abc import Generator, Iterator, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

import pytest

from _sagaproof_options import PYTEST, options_for

if TYPE_CHECKING:
    from sagaproof._intercept.world_handle import WorldHandle
    from sagaproof._plugin.session import PytestSession

_SETTINGS_BYTES_MAX = 16 * 1024 * 1024

_MACHINES = "sagaproof._api.machine_results"
"""The module that collects the results of machines. It is loaded with `AgentMachine`."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Declare the options of the table."""
    group = parser.getgroup("sagaproof", "sagaproof: fault injection for sagas")
    for option in options_for(PYTEST):
        text, kind = option.help.replace("%", "%%"), option.argument_type
        if kind is bool:
            group.addoption(option.pytest_flag, action="store_const", const=True, default=None, help=text)
        else:
            kind = str if kind is Path else kind  # pytest-xdist cannot send a Path to its workers
            group.addoption(option.pytest_flag, metavar=option.metavar, type=kind, default=None, help=text)


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(
    early_config: pytest.Config, parser: pytest.Parser, args: list[str]
) -> Generator[None, object, object]:
    """Prepare our imports, choose the coverage core, and suggest a correction for a misspelled option.

    The core must be chosen here, before pytest-cov starts measuring. Options are checked after the conftest
    files are loaded, because those may declare similar ones.
    """
    finder = _PlainImports()
    sys.meta_path.insert(0, finder)
    early_config.add_cleanup(finder.remove)
    if _measures_coverage(early_config, args):
        # The default core cannot tell under which plan a line ran.
        # coverage.py exits if it lacks the core, as it does on a Python for which it has no binary wheel.
        os.environ.setdefault("COVERAGE_CORE", "ctrace" if find_spec("coverage.tracer") else "pytrace")
    loaded = yield
    flags = [option.pytest_flag for option in options_for(PYTEST)]
    if any(arg.startswith("--saga") and arg.partition("=")[0] not in flags for arg in args):
        from sagaproof._plugin.options import reject_unknown_flags

        reject_unknown_flags(parser, args, flags)
    return loaded


class _PlainImports:
    """Finds our modules before pytest does, which rewrites the assertions of each package that has a plugin.

    Ours have nothing to tell a user. pytest would ignore the bytecode from the installation, compile hundreds
    of modules again in each session that cannot write a cache, and load even a cached one more slowly.
    The two packages themselves are left to pytest, or a second session in the process would warn about them.
    """

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        is_ours = fullname.startswith(("sagaproof.", "sagaproof_fakes."))
        return PathFinder.find_spec(fullname, path, target) if is_ours else None

    def remove(self) -> None:
        if self in sys.meta_path:
            sys.meta_path.remove(self)


@pytest.hookimpl(tryfirst=True)  # before Hypothesis loads the profile
def pytest_configure(config: pytest.Config) -> None:
    """Validate the options before collection."""
    if config.getoption("--hypothesis-profile", None) == "nightly":
        from sagaproof._machine.profiles import register

        register()
    config.pluginmanager.register(_ReportListener(config), "sagaproof-listener")
    if _has_options(config) or _is_xdist_controller(config):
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
    """Read the options and, for a replay, deselect the tests that the plan does not fit."""
    if _has_options(config) or any(map(_needs_session, items)) or _has_machines(items):
        _session(config).select(items)


class _ReportListener:
    """Collects the results that are attached to test reports, including those from pytest-xdist workers."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if hasattr(report, "sagaproof"):
            _session(self._config).record(report)
        if hasattr(report, "sagaproof_machines"):
            _session(self._config).record_machines(report.sagaproof_machines)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if call.when == "setup" and self._config.pluginmanager.has_plugin("sagaproof-session"):
            vars(report)["sagaproof_machines"] = []  # the controller of xdist then prepares for an interrupt
        if call.when == "teardown" and (module := sys.modules.get("sagaproof._api.agent_machine")):
            module.close_unfinished_machine()
        if call.when != "call" or _MACHINES not in sys.modules:
            return report
        pending = sys.modules[_MACHINES].RESULTS
        results, pending[:] = list(pending), []
        if results or hasattr(getattr(item, "cls", None), "sagaproof_machine"):
            error = None if call.excinfo is None else call.excinfo.value
            _session(self._config).conclude_machines(item, results, report, error)
        return report


@pytest.fixture
def world(request: pytest.FixtureRequest) -> Iterator[WorldHandle | None]:
    """The fake systems of this test: `world.crm`, `world.billing`, `world.mail`, ..., all empty.

    HTTP requests to their hosts reach them, and a connection to any other host except loopback fails. Under
    `@explore` each run gets a fresh world. In other tests no fault is injected.
    """
    with _session(request.config).world(request.node) as handle:
        yield handle


def _has_options(config: pytest.Config) -> bool:
    options = vars(config.option).items()
    return any(value for name, value in options if name.startswith("saga_"))


def _measures_coverage(config: pytest.Config, args: list[str]) -> bool:
    """Return whether compensation coverage is requested. The options are not parsed yet."""
    project = config.rootpath / "pyproject.toml"
    if "--saga-coverage" in args or not project.is_file():
        return "--saga-coverage" in args
    import tomllib  # slower to import than the rest of this module

    try:
        return bool(tomllib.loads(_read_pyproject(project))["tool"]["sagaproof"]["coverage"])
    except ValueError, RecursionError, LookupError, TypeError:  # reported when the settings are read
        return False


def _read_pyproject(project: Path) -> str:
    """Read pyproject.toml leniently, without importing sagaproof."""
    with project.open("rb") as file:
        data = file.read(_SETTINGS_BYTES_MAX)
    return data.decode("utf-8-sig", "replace")


def _is_xdist_controller(config: pytest.Config) -> bool:
    """Return whether this process may have to merge the reports of pytest-xdist workers."""
    if config.getoption("dist", "no") == "no" or hasattr(config, "workerinput"):
        return False
    project = config.rootpath / "pyproject.toml"
    return project.is_file() and "[tool.sagaproof" in _read_pyproject(project)


def _needs_session(item: pytest.Item) -> bool:
    explored = hasattr(getattr(item, "obj", None), "sagaproof_exploration")
    return explored or "world" in getattr(item, "fixturenames", ())


def _has_machines(items: list[pytest.Item]) -> bool:
    """Return whether the module of any test has an `AgentMachine` or the `TestCase` of one."""
    if _MACHINES not in sys.modules:
        return False
    from sagaproof import AgentMachine

    modules = {getattr(item, "module", None) for item in items}
    classes = (one for module in modules if module for one in vars(module).values() if inspect.isclass(one))
    return any(AgentMachine in one.__mro__ or "sagaproof_machine" in vars(one) for one in classes)


def _session(config: pytest.Config) -> PytestSession:
    from sagaproof._plugin.session import session_of

    return session_of(config)
