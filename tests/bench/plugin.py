"""What the plugin adds to a pytest session that does not use it.

Sessions differ from one another by more than the plugin adds, so they are made in pairs. Bytecode is kept
between them, as it is after an installation. The plugin is not named by `-p`: for that pytest searches the
entry points of all packages, which an ordinary session does with or without us.
"""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median


def measure(pairs=27):
    """Return the median difference in wall seconds."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "test_nothing.py").write_text("def test_nothing(): pass\n", encoding="utf-8")
        _session(folder, plugin=True)
        taken = [
            {plugin: _session(folder, plugin=plugin) for plugin in (n % 2 == 0, n % 2 == 1)}
            for n in range(pairs)
        ]
    return {"added": median(pair[True] - pair[False] for pair in taken)}


def rows(figures):
    return [("An unrelated pytest session", f"{figures['added'] * 1e3:.0f} ms more")]


def _session(folder, *, plugin):
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "test_nothing.py"]
    bytecode = {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(Path(folder, "bytecode"))}
    environment = {**os.environ, **bytecode, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    environment["PYTEST_PLUGINS"] = "_sagaproof_pytest" if plugin else ""
    began = time.perf_counter()
    subprocess.run(command, cwd=folder, env=environment, check=True, capture_output=True)
    return time.perf_counter() - began
