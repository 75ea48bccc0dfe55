"""The stored files of every release still work. See README.md."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from tests.compat import check


@pytest.mark.parametrize("part", check.PARTS)
def test_nothing_that_a_release_stored_is_broken(part: str, tmp_path: Path) -> None:
    # A subprocess, because the script changes sys.path and the environment.
    command = [sys.executable, check.__file__, part]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"^compatibility: 0 broken of [1-9]\d*$", done.stdout, re.MULTILINE)
