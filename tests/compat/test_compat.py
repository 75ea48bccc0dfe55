"""The public surface and the stored files of every release still work. See released/README.md."""

import re
import subprocess
import sys
from pathlib import Path

CHECK = Path(__file__).with_name("released") / "check.py"


def test_nothing_that_a_release_offered_is_broken(tmp_path: Path) -> None:
    # A subprocess, because the script changes sys.path and the environment.
    done = subprocess.run([sys.executable, CHECK], cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"^compatibility: 0 broken of \d{4,}$", done.stdout, re.MULTILINE)
