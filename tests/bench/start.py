"""What the manual's first example costs a new user, in units of a pytest session with one empty test.

Both run in a new environment that has only sagaproof and its dependencies. The many plugins of ours would
slow down the empty session, and pytest treats an editable package differently from an installed one.
"""

import os
import re
import resource
import subprocess
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tests.bench.peers.environments import run
from tests.bench.provenance import REPO

FILES = {"empty": "test_nothing.py", "example": "test_order.py"}
RESULTS = {"empty": "1 passed", "example": "1 problem in"}


def measure(rounds=21, python=None):
    """Return the median CPU seconds of each whole process. `python` has sagaproof already."""
    with TemporaryDirectory() as folder:
        python = python or installed(Path(folder, "venv"))
        Path(folder, FILES["empty"]).write_text("def test_nothing(): pass\n", encoding="utf-8")
        Path(folder, FILES["example"]).write_text(first_example(), encoding="utf-8")
        for name in FILES:
            _seconds(python, folder, name)  # fills the caches of bytecode
        taken = {name: [] for name in FILES}
        for number in range(rounds):
            for name in list(FILES)[:: -1 if number % 2 else 1]:
                taken[name].append(_seconds(python, folder, name))
    return {name: median(seconds) for name, seconds in taken.items()}


def rows(figures):
    example, empty = figures["example"], figures["empty"]
    result = f"{example / empty:.1f} times an empty pytest session ({example:.2f} s against {empty:.2f} s)"
    return [("The manual's first example, whole process", result)]


def first_example():
    page = (REPO / "docs" / "README.md").read_text(encoding="utf-8")
    return re.search(r"^```python\n(# test_order\.py\n.*?)^```$", page, re.DOTALL | re.MULTILINE)[1]


def installed(venv):
    """Install the checkout as the manual says, and return the Python that has it."""
    python = venv / "bin" / "python"
    run(sys.executable, "-m", "venv", venv)
    run(python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", REPO)
    return python


def _seconds(python, folder, name):
    of_this_session = ("PYTHON", "PYTEST", "SAGAPROOF", "GITHUB_")
    environment = {key: value for key, value in os.environ.items() if not key.startswith(of_this_session)}
    command = [python, "-m", "pytest", FILES[name]]
    began = _cpu_of_children()
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    if RESULTS[name] not in done.stdout:
        raise RuntimeError(f"{FILES[name]} did not end with {RESULTS[name]!r}:\n{done.stdout}{done.stderr}")
    return _cpu_of_children() - began


def _cpu_of_children():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
