"""`./dev soak` takes a fresh seed, and `--all` resumes where the last soak of the same commit stopped."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

REPO = Path(__file__).parents[1]

TESTS = """
import os
import pytest

@pytest.fixture
def resource():
    yield
    assert "teardown" not in os.environ["TROUBLE"]

def test_first():
    assert "first" not in os.environ["TROUBLE"]

def test_teardown(resource): pass

def test_skip():
    if "skip" in os.environ["TROUBLE"]:
        pytest.skip()

def test_interrupt():
    if "interrupt" in os.environ["TROUBLE"]:
        raise KeyboardInterrupt
"""


@pytest.fixture
def soak(pytester, monkeypatch):
    """Return a function that runs those tests, and returns the exit code and the tests that passed."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makeconftest(
        """
        from tests import soak_record

        def pytest_addoption(parser): soak_record.add_options(parser)
        def pytest_configure(config): soak_record.register(config)
        """
    )
    pytester.makepyfile(TESTS)

    def run(*options, trouble=""):
        monkeypatch.setenv("TROUBLE", trouble)
        ran = pytester.inline_run("--soak-record=records/passed", *options, no_reraise_ctrlc=True)
        return ran.ret, [report.head_line for report in ran.listoutcomes()[0]]

    return run


def test_a_resumed_soak_runs_all_that_has_not_passed(soak):
    assert soak("--soak-resume", trouble="teardown skip interrupt")[0] == pytest.ExitCode.INTERRUPTED

    assert soak("--soak-resume") == (0, ["test_teardown", "test_skip", "test_interrupt"])
    assert soak("--soak-resume") == (0, [])


def test_a_later_failure_replaces_a_pass(soak):
    soak()
    soak(trouble="first")

    assert soak("--soak-resume", trouble="first") == (1, [])


class Checkout:
    """A repository with `./dev`, whose pytest prints its seed and its arguments."""

    def __init__(self, path):
        self.path = path
        shutil.copy(REPO / "dev", path)
        (path / ".gitignore").write_text(".venv\n.tools\n")
        (path / "requirements.lock").touch()
        (path / "pyproject.toml").touch()
        programs = path / ".venv/bin"
        programs.mkdir(parents=True)
        (programs / "python").symlink_to(Path(sys.executable).resolve())
        (programs / "pytest").write_text('#!/bin/sh\nprintf "%s\\n" "$SAGAPROOF_SEED" "$@"\n')
        (programs / "pytest").chmod(0o755)
        empty = self.run("sh", "-c", "cksum <pyproject.toml")[0]
        (path / ".venv/lock.stamp").write_text(f"{path.resolve()} {empty}\n")
        (path / ".venv/project.stamp").write_text(f"{empty}\n")
        self.run("git", "init")
        self.commit()

    def run(self, *command):
        environment = {"PATH": os.environ["PATH"]}
        done = subprocess.run(command, cwd=self.path, env=environment, check=True, capture_output=True)
        return done.stdout.decode().splitlines()

    def commit(self):
        self.run("git", "add", ".")
        self.run("git", "-c", "user.name=a", "-c", "user.email=a@a.test", "commit", "--allow-empty", "-m.")

    def soak(self, *options):
        seed, *arguments = self.run("sh", "dev", "soak", *options)
        return seed, arguments


@pytest.fixture
def checkout(tmp_path):
    if shutil.which("git") is None:
        pytest.skip("needs git")
    return Checkout(tmp_path)


def records_in(arguments):
    return [argument for argument in arguments if argument.startswith("--soak-")]


def test_all_adds_the_rest_to_the_last_soak_of_its_commit(checkout):
    earlier_seed, _ = checkout.soak()
    seed, quick = checkout.soak()
    seed_of_all, whole = checkout.soak("--all")

    assert earlier_seed != seed == seed_of_all
    assert "seeded or enumeration" in quick
    assert "soak or seeded" in whole
    assert records_in(whole) == [*records_in(quick), "--soak-resume"]


def test_another_commit_or_seed_has_another_record(checkout):
    _, first = checkout.soak("--all", "--seed", "7")
    _, other_seed = checkout.soak("--seed=8", "--all")
    checkout.commit()
    _, other_commit = checkout.soak("--all", "--seed", "7")

    assert len({records_in(arguments)[0] for arguments in (first, other_seed, other_commit)}) == 3


def test_uncommitted_changes_and_named_tests_are_never_resumed(checkout):
    checkout.soak("--all")
    assert records_in(checkout.soak("--all", "-k", "pivot")[1]) == []

    (checkout.path / "new.py").touch()
    assert records_in(checkout.soak("--all")[1]) == []
