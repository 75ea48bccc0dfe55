"""Install each peer into a virtual environment of its own, and run a tool's search in a fresh process."""

import json
import os
import subprocess
import sys
import time
import tomllib

from tests.bench.provenance import REPO

OURS = "sagaproof"
SCRIPTS = {OURS: "sagaproof", "agentproof-sim": "agentproof", "ordeal": "ordeal", "faultbench": "faultbench"}


def requirements():
    """Return the peers, with their versions."""
    return tomllib.loads((REPO / "pyproject.toml").read_text(encoding="utf-8"))["dependency-groups"]["peers"]


def name_of(tool):
    return tool.partition("==")[0]


def install(requirement, venvs):
    pip = (python_of(requirement, venvs), "-m", "pip")
    run(sys.executable, "-m", "venv", venvs / name_of(requirement))
    run(*pip, "install", "--quiet", "--disable-pip-version-check", requirement)


def search(venvs, job):
    """Return the wall seconds of the process and the CPU seconds of its search, or None for no complaint."""
    tool, saga, variant = job
    began = time.perf_counter()
    output = run(
        python_of(tool, venvs), "-m", f"tests.bench.peers.with_{SCRIPTS[name_of(tool)]}", saga, variant
    )
    wall, cpu = time.perf_counter() - began, json.loads(output)
    return None if cpu is None else {"wall": wall, "cpu": cpu}


def python_of(tool, venvs):
    return sys.executable if tool == OURS else venvs / name_of(tool) / "bin" / "python"


def run(*command):
    # pip compiles the peers to bytecode, so the editable sagaproof must be allowed to cache its own.
    unwanted = {"PYTHONPATH", "PYTHONDONTWRITEBYTECODE"}
    environment = {key: value for key, value in os.environ.items() if key not in unwanted}
    done = subprocess.run(command, cwd=REPO, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{' '.join(map(str, command))} failed:\n{done.stderr}")
    return done.stdout
