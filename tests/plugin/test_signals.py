"""SIGINT and SIGTERM end a session with a report of what is known."""

import json
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress

import pytest
from tests.plugin.test_agent_output import AGENT
from tests.plugin.test_agent_output import MACHINE as CHATTY_MACHINE

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("default_sigint")]

WAIT = """
    import os, pathlib, signal, threading
    from sagaproof._api import progress

    progress.SLOW_S = 0

    def wait():
        pathlib.Path("waiting").touch()
        threading.Event().wait(60)
"""
MACHINE = CHATTY_MACHINE.replace('print("chatter")', "if self._session.failing: wait()")
EXPLORED = """
    from sagaproof import explore
    from shop import Shop, two_orders

    runs = []

    @explore(systems=[Shop], level="basic")
    def test_orders(world):
        runs.append(1)
        if len(runs) == 6:
            try:
                wait()
            except BaseException:
                pass
        return two_orders()

    def test_later(): pass
"""
XDIST = ("-p", "xdist.plugin", "-n", "1")


def signalled(project, *options, send):
    """Start pytest, pass its process id to `send` once a test waits, and return its exit code and output."""
    command = [sys.executable, "-m", "pytest", "-p", "_sagaproof_pytest", *options]
    with subprocess.Popen(
        command,
        cwd=project.path,
        env={name: value for name, value in os.environ.items() if not name.startswith("PYTEST_XDIST")},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        process_group=0,
    ) as process:
        try:
            while process.poll() is None and not (project.path / "waiting").exists():
                time.sleep(0.02)
            assert process.poll() is None, process.communicate()[0]
            send(process.pid)
            output = process.communicate(timeout=120)[0]
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
    return process.returncode, output


def ctrl_c(process):
    os.killpg(process, signal.SIGINT)


def terminate(process):
    os.kill(process, signal.SIGTERM)


def like_timeout(process):
    terminate(process)
    os.killpg(process, signal.SIGTERM)


def scenario_in(project):
    (scenario,) = json.loads((project.path / "out/report.json").read_text())["scenarios"]
    assert "interrupted" in [notice["kind"] for notice in scenario["notices"]]
    return scenario


@pytest.mark.parametrize("options", [(), XDIST], ids=["alone", "xdist"])
@pytest.mark.parametrize("send", [ctrl_c, terminate, like_timeout])
def test_an_interrupted_machine_is_reported(example, send, options):
    project = example({"test_it": AGENT + WAIT + MACHINE})
    code, output = signalled(project, "--saga-report=out", *options, send=send)
    assert code == pytest.ExitCode.INTERRUPTED, output
    during, _, afterwards = output.partition("FAILURES")
    assert "billing.issue_credit" in during
    assert "billing.issue_credit" in afterwards
    assert scenario_in(project)["problems"]
    assert (project.path / "out/report.html").exists()
    assert json.loads((project.path / "out/machines.json").read_text())[0]["incomplete"]


def test_xdist_needs_no_option_to_show_the_problems(example):
    # The controller hears of the machine after the test has begun, and says when it is ready.
    conftest = """
        import os, pathlib, pytest

        @pytest.hookimpl(trylast=True)
        def pytest_runtest_logreport():
            if "PYTEST_XDIST_WORKER" not in os.environ:
                pathlib.Path("ready").touch()
    """
    project = example({"test_it": AGENT + WAIT + MACHINE, "conftest": conftest})

    def send(process):
        for _ in range(3000):
            if (project.path / "ready").exists():
                break
            time.sleep(0.02)
        like_timeout(process)

    code, output = signalled(project, *XDIST, send=send)
    assert code == pytest.ExitCode.INTERRUPTED, output
    assert "billing.issue_credit" in output.partition("FAILURES")[2]


@pytest.mark.parametrize("options", [(), XDIST], ids=["alone", "xdist"])
def test_sigterm_interrupts_an_explored_test_that_swallows_it(example, options):
    project = example({"test_it": WAIT + EXPLORED})
    code, output = signalled(project, "--saga-report=out", *options, send=like_timeout)
    assert code == pytest.ExitCode.INTERRUPTED, output
    assert " 1 failed in " in output
    assert scenario_in(project)["runs"]
