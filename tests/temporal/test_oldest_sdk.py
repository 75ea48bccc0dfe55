"""Workflows are explored, and the stand-in agrees with the real server, on the oldest supported SDK."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).parent
REPO = HERE.parents[1]
NEED_A_NEWER_SDK = (
    "update with start",
    # With this SDK, the real server never ends these workflows. The stand-in terminates them, as documented.
    "commands just above 4 MiB",
    "too large for a retry",
    "child's commands too large",
)


@pytest.mark.soak
@pytest.mark.skipif(not (shutil.which("uv") and shutil.which("temporal")), reason="needs uv and temporal")
def test_oldest_sdk(tmp_path):
    python = tmp_path / "bin/python"
    subprocess.run(["uv", "venv", "-q", "--python", sys.executable, tmp_path], check=True)
    packages = ["temporalio==1.7.0", "pytest-asyncio", REPO]
    subprocess.run(["uv", "pip", "install", "-q", "--python", python, *packages], check=True)

    options = ["-q", "--tb=short", "-m", "not soak", "--confcutdir", HERE]
    for name in NEED_A_NEWER_SDK:
        options += [
            "--deselect",
            f"tests/temporal/test_agreement.py::test_same_attempts_and_outcomes[{name}]",
        ]
    options += ["-p", "tests.messages"]
    done = subprocess.run(
        [python, "-m", "pytest", *options, HERE], cwd=REPO, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "skipped" not in done.stdout
