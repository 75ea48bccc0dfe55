"""`python -m sagaproof` behaves as the command does."""

import subprocess
import sys


def test_the_exit_code_is_that_of_the_command(tmp_path):
    command = [sys.executable, "-m", "sagaproof", "init", str(tmp_path / "missing")]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ran.returncode == 3, ran.stderr
