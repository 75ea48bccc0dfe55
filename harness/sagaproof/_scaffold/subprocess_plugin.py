"""The pytest plugin in the subprocesses of `sagaproof init --from-test`. It writes its result as JSON."""

import json
import os
import shlex
import sys
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

from sagaproof._api.pytest_compat import uses_our_world
from sagaproof._inference.actions import find_actions, select_action
from sagaproof._inference.inference import Inference
from sagaproof._inference.recorded_runs import Recorded
from sagaproof._inference.recorder import Recorder
from sagaproof._inference.repeated_test import RepeatedTest, containment_for
from sagaproof._inference.write_watcher import WriteWatcher
from sagaproof._intercept.mocks.patches import watching_patches
from sagaproof._plugin.scan import relative_nodeid
from sagaproof._scaffold.explored_file import ExploredFile, path_for
from sagaproof.errors import SagaproofError, UsageError


def pytest_addoption(parser: pytest.Parser) -> None:
    """Declare the options that the parent process passes."""
    parser.addoption("--sagaproof-init-step", choices=("record", "record-again", "verify"))
    parser.addoption("--sagaproof-init-result", type=Path)
    parser.addoption("--sagaproof-init-action", default="")


@pytest.hookimpl(wrapper=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, object, object]:
    """Run in this process and without a debugger, whatever the project's `addopts` say."""
    overrides = {"numprocesses": 0, "dist": "no", "tx": [], "usepdb": False, "trace": False}
    vars(config.option).update({name: value for name, value in overrides.items() if name in config.option})
    is_verifying = config.getoption("sagaproof_init_step") == "verify"
    config.pluginmanager.register(_Verification(config) if is_verifying else _Recording())
    return (yield)


class _Recording:
    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        if session.testsfailed or not session.items:
            return None
        try:
            with watching_patches():
                result = _record(_selected(session.items))
        except SagaproofError as error:
            result = {"error": {"what": error.what, "where": error.where, "advice": error.advice}}
        _write(session.config, result)
        return True


class _Verification:
    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Function) -> Generator[None, object, object]:
        """Contain the draft too. The user has not yet seen what its error paths do."""
        with containment_for(self._config) as guard, guard.of_test(WriteWatcher(item).is_application):
            return (yield)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if hasattr(report, "sagaproof"):
            _write(self._config, {name: report.sagaproof[name] for name in ("status", "line", "runs")})


def _selected(items: list[pytest.Item]) -> pytest.Function:
    """Return the test to record: the only one, or the first case of a parametrized test."""
    item = items[0]
    tests = list(dict.fromkeys((one.parent, getattr(one, "originalname", one.name)) for one in items))
    if len(tests) > 1:
        raise UsageError(
            f"the node id matches {len(tests)} different tests",
            advice=f"Name one, such as {relative_nodeid(item.config, item.nodeid)}.",
        )
    if not isinstance(item, pytest.Function):
        raise UsageError(f"{item.nodeid} is not a test function", advice="Choose a function or a method.")
    if hasattr(item.obj, "sagaproof_exploration"):
        raise UsageError("the test is already explored", advice="Run it with pytest.")
    if uses_our_world(item):
        raise UsageError(
            "the test uses sagaproof's `world` fixture, whose systems need no declarations",
            advice="Decorate it with @explore.",
        )
    return item


def _record(item: pytest.Function) -> dict[str, Any]:
    label = item.config.getoption("sagaproof_init_action")
    path = path_for(item, label)
    if os.path.lexists(path) and item.config.getoption("sagaproof_init_step") != "record-again":
        return {"path": str(path), "source": None, "found": []}
    with containment_for(item.config) as containment:
        test = RepeatedTest(item, containment)
        with test.contained():
            actions = find_actions(test, frozenset(sys.modules))
            saga = select_action(actions, label)
            recording = Recorder(Recorded.of(test, saga)).record()
    if test.error is not None:
        raise test.error
    inference = Inference(saga, recording)
    services = inference.services
    found = [f"saga {saga.module}{'.' if saga.module else ''}{saga.name}"]
    for address, service in services.items():
        for route, write in service.writes.items():
            undo = f", undone by {write.options['undo']}" if "undo" in write.options else ""
            found.append(f"{'alert' if 'alert' in write.options else 'write'} {route} at {address}{undo}")
    found += [
        f"{failure} without any fault; the guesses hold only if this test is the happy path"
        for failure in recording.failures_of_test()
    ]
    found += [
        f"an error path that tries to {attempt}; mock that, because the explored test will not stop it"
        for attempt in test.attempts
    ]
    others = [action.label for action in actions if action.label and action is not saga]
    found += [f"another call with writes; explore it with --action {shlex.quote(one)}" for one in others]
    if recording.database_error:
        found.append(f"commits to a database, which is left out because {recording.database_error}")
    source = ExploredFile(item, inference).source()
    result: dict[str, Any] = {"path": str(path), "source": source, "found": found}
    if inference.tables is not None:
        found.append("commits to a database")
        result["without_database"] = ExploredFile(
            item, Inference(saga, recording, with_database=False)
        ).source()
    return result


def _write(config: pytest.Config, result: dict[str, Any]) -> None:
    config.getoption("sagaproof_init_result").write_text(json.dumps(result), encoding="utf-8")
