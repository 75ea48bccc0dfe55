"""`./dev run` in a fresh clone, which installs only a part of the dependencies."""

import json
import shutil
import sys

import pytest
from tests.downstream.conftest import REPO, call

from sagaproof._api.registry import scenarios

pytestmark = pytest.mark.integration


@pytest.mark.parametrize(
    "arguments", [pytest.param([], marks=pytest.mark.soak), ["dual-write-naive", "-v"]], ids=["demo", "one"]
)
def test_the_small_environment_runs_the_command_and_each_scenario_without_an_extra(tmp_path, arguments):
    for name in ("harness", "fake_systems", "scenarios"):
        shutil.copytree(REPO / name, tmp_path / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("dev", "pyproject.toml", "LICENSE", "requirements.lock", "requirements-demo.lock"):
        shutil.copy(REPO / name, tmp_path)

    done = call(["env", f"PYTHON={sys.executable}", "sh", "dev", "run", *arguments], tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert not (tmp_path / ".venv").exists()

    names = [name for name, scenario in scenarios().items() if not scenario.needs]
    command = [tmp_path / ".tools/demo/bin/sagaproof", "run", *names, "--runs=5"]
    done = call([*command, "--json"], tmp_path)
    report = json.loads(done.stdout)["scenarios"]
    assert {one["name"] for one in report if one["runs"] == 5 and not one["errors"]} == set(names)
