"""Mark the slow tests, run long tests first, compare messages with snapshots, and in CI forbid some skips."""

import gc
import os
import signal
from collections.abc import Generator, Iterator
from pathlib import Path

import freezegun
import pytest
from _pytest.pytester import SysModulesSnapshot
from hypothesis import given, settings, strategies
from tests import durations, messages, nested_sessions, sampling, slow, soak_record

WANT = "needs "
SCHEDULE = durations.Schedule.of("soak" if os.environ.get("SAGAPROOF_SEED") else "ci")

# freezegun reads every attribute of every loaded module. These SDKs then import their models, and would
# define them with freezegun's datetime.
freezegun.configure(extend_ignore_list=["formance_sdk_python", "kubernetes"])


def pytest_addoption(parser: pytest.Parser) -> None:
    soak_record.add_options(parser)


def pytest_configure(config: pytest.Config) -> None:
    soak_record.register(config)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import a file with only slow tests if they are deselected. Each process would pay for that."""
    if slow.is_deselected(config.getoption("markexpr")) and collection_path in slow.whole_files():
        return True
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Collect without the garbage collector, which would walk the growing modules again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> Generator[None]:
    sampling.mark_unsampled(items)
    entries = slow.read_list()
    for item in items:
        if slow.is_listed(item.nodeid, entries):
            item.add_marker(pytest.mark.slow)
    yield  # `-m` deselects by marker
    if hasattr(config, "workerinput"):
        items[:] = SCHEDULE.longest_first(items)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> object:
    return SCHEDULE.scheduler(config, log) if config.getoption("dist") == "loadfile" else None


def freeze_survivors() -> None:
    """Keep modules and cached campaigns out of the full garbage collections of each nested pytest session."""
    gc.collect()
    gc.freeze()


@settings(database=None, deadline=None)
@given(strategies.none())
def start_hypothesis(_):
    """At its first use Hypothesis looks for references to its random generator, and misses frozen objects."""


def pytest_collection_finish() -> None:
    start_hypothesis()
    freeze_survivors()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(
    item: pytest.Item, nextitem: pytest.Item | None
) -> Generator[None, object, object]:
    result = yield
    if nextitem is not None and nextitem.path != item.path:
        freeze_survivors()  # many libraries are only imported while a test runs
    return result


pytest_runtest_call = messages.pytest_runtest_call

SysModulesSnapshot.restore = nested_sessions.unload_only_the_project


@pytest.fixture
def pytester(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    """Start nested sessions without LangSmith's plugin, whose import doubles the time that they need."""
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p no:langsmith_plugin")
    return pytester


@pytest.fixture
def without_sites(monkeypatch: pytest.MonkeyPatch) -> None:
    """Record no call sites, so that runs which a test starts from different lines have equal histories."""
    monkeypatch.setattr("sagaproof._inject.gate.caller_site", lambda: "")
    monkeypatch.setattr("sagaproof._inject.gate.caller_places", lambda _: ())


@pytest.fixture
def default_sigint() -> Iterator[None]:
    """Make SIGINT raise KeyboardInterrupt here and in subprocesses. A background job inherits it ignored."""
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, previous)


def turn_wanting_skip_into_failure(report: pytest.TestReport | pytest.CollectReport) -> None:
    """Fail `report` if SAGAPROOF_CHECK=1 and it was skipped for a reason that starts with `needs `."""
    if os.environ.get("SAGAPROOF_CHECK") != "1" or not report.skipped or hasattr(report, "wasxfail"):
        return
    # A skip is reported as (file, line, "Skipped: reason").
    reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else str(report.longrepr)
    reason = reason.removeprefix("Skipped: ")
    if reason.startswith(WANT):
        report.outcome = "failed"
        report.longrepr = f"skipped, which a full check does not allow: {reason}. Install what it needs."


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    turn_wanting_skip_into_failure(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    turn_wanting_skip_into_failure(report)
    return report
