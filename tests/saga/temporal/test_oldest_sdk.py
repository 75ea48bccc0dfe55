"""The tests on the server pass with the oldest SDK that the extra allows."""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

HERE = Path(__file__).parent
REPO = HERE.parents[2]


@pytest.mark.soak
@pytest.mark.skipif(not (shutil.which("uv") and shutil.which("temporal")), reason="needs uv and temporal")
def test_oldest_sdk(tmp_path):
    project = tomllib.loads((REPO / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    (requirement,) = project["optional-dependencies"]["temporal"]
    python = tmp_path / "bin/python"
    packages = [requirement.replace(">=", "=="), "pydantic", "pytest", "pytest-asyncio"]
    subprocess.run(["uv", "venv", "-q", "--python", sys.executable, tmp_path], check=True)
    subprocess.run(["uv", "pip", "install", "-q", "--python", python, *packages], check=True)

    tests = [HERE / f"test_{name}.py" for name in ("on_server", "closing", "limits", "usage", "guide")]
    options = ["-q", "--tb=short", "-m", "", "--confcutdir", HERE, "-p", "tests.messages"]
    done = subprocess.run(
        [python, "-m", "pytest", *options, *tests],
        cwd=REPO,
        env={**os.environ, "PYTHONPATH": str(REPO / "harness")},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "skipped" not in done.stdout
