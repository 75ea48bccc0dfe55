"""--saga-report: one report of all explored tests, whole or absent."""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

TESTS = """
    from sagaproof import explore
    from shop import Shop, read_only, two_orders

    @explore(systems=[Shop], faults=1)
    def test_wrong(world):
        return two_orders()

    @explore(systems=[Shop], faults=1)
    def test_right(world):
        return read_only()

    @explore(systems=["nope"])
    def test_broken(world): pass
"""


def test_the_report_has_each_explored_test_those_with_harness_errors_too(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("--saga-report=out")

    ran.says("report: out/report.json", "report: out/report.html")
    found = json.loads(ran.text("out/report.json"))
    assert {scenario["name"]: scenario["status"] for scenario in found["scenarios"]} == {
        "test_it.py::test_broken": "error",
        "test_it.py::test_right": "clean",
        "test_it.py::test_wrong": "findings",
    }
    assert sorted(path.name for path in (ran.folder / "out").iterdir()) == [
        "console.txt",
        "report.html",
        "report.json",
    ]


def test_the_folder_can_be_set_in_pyproject_from_its_root(example: Any) -> None:
    made = example({"test_it": TESTS, "pyproject.toml": '[tool.sagaproof]\nreport = "made/here"\n'})
    made.run("-k", "right").came_to(0, passed=1, deselected=2)

    assert (made.path / "made/here/report.json").is_file()


def test_stable_reports_are_the_same_bytes_with_each_run(example: Any) -> None:
    made = example({"test_it": TESTS})
    for folder in ("one", "two"):
        made.run(f"--saga-report={folder}", "--saga-stable")

    for name in ("report.json", "report.html", "console.txt"):
        one, two = ((made.path / folder / name).read_text(encoding="utf-8") for folder in ("one", "two"))
        assert one == two
        assert str(made.path) not in one


WAITS = """
    import os, socket

    def test_waits():
        with socket.socket(socket.AF_UNIX) as line:
            line.connect("line")
            is_fork = "WITH_FORK" in os.environ
            if is_fork and os.fork():
                os.wait()
            line.send(b".")
            line.recv(1)
            if is_fork:
                os._exit(0)
"""


@contextmanager
def waiting_session(made: Any, *options: str, **variables: str) -> Iterator[subprocess.Popen[bytes]]:
    """Start a session that has run its explored tests, and let it finish at the end of the block."""
    plugins = ("-p", "_sagaproof_pytest", "-p", "xdist.plugin", "-W", "ignore")
    command = [sys.executable, "-m", "pytest", *plugins, "--saga-report=out", *options]
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("line")
        server.listen()
        server.settimeout(120)
        with subprocess.Popen(command, cwd=made.path, env=os.environ | variables) as session:
            line, _ = server.accept()
            with line:
                line.recv(1)
                yield session


def reported_tests(made: Any) -> list[str]:
    report = json.loads((made.path / "out/report.json").read_text())
    return [scenario["name"].partition("::")[2] for scenario in report["scenarios"]]


@pytest.mark.integration
@pytest.mark.parametrize("workers", ["-n0", "-n1"])
def test_a_second_session_is_refused_and_the_first_report_is_whole(example: Any, workers: str) -> None:
    made = example({"test_it": TESTS, "test_waits": WAITS})

    with waiting_session(made, workers):
        second = made.run("--saga-report=out", "-k", "right")
        listing = made.run("--saga-report=out", "--collect-only")

    second.came_to(4).reports_error("<project>/out", "--saga-report")
    assert listing.result.ret == 0
    assert reported_tests(made) == ["test_broken", "test_right", "test_wrong"]


@pytest.mark.integration
def test_a_killed_session_whose_fork_lives_on_leaves_nothing_in_the_way(example: Any) -> None:
    made = example({"test_it": TESTS, "test_waits": WAITS})

    with waiting_session(made, WITH_FORK="1") as session:
        session.kill()
        session.wait()
        made.run("--saga-report=out", "-k", "right").came_to(0, passed=1, deselected=3)
        assert reported_tests(made) == ["test_right"]


def test_without_an_explored_test_there_is_no_report(example: Any) -> None:
    ran = example({"test_it": "def test_it(): pass\n"}).run("--saga-report=out")

    ran.came_to(0, passed=1).prints_line("no report")
    assert not (ran.folder / "out/report.json").exists()


def test_a_folder_that_cannot_be_written_fails_the_session(example: Any) -> None:
    ran = example({"test_it": TESTS, "out.txt": "in the way"}).run("--saga-report=out.txt", "-k", "right")

    ran.prints_line("harness error: ", "out.txt", varying=r"(?<=out\.txt)\S*|(?<=written).*")
    assert ran.result.ret == 1


def test_collecting_alone_writes_nothing(example: Any) -> None:
    ran = example({"test_it": TESTS}).run("--saga-report=out", "--collect-only")

    assert ran.result.ret == 0
    assert not (ran.folder / "out").exists()
