"""Tries the peers on the toy sagas: `./dev exec python -m tests.bench.peers.compare [--measure]`.

With `--measure` each peer is installed into a virtual environment of its own, which is thrown away, and
tried there; what came of it is kept in results/peers.json. From that the manual is filled in. The
versions are those of the dependency group `peers` in pyproject.toml, which nothing else installs.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from tests.bench.peers.page import PAGE, filled

__all__ = ["RESULTS", "SCRIPTS", "measured", "requirements"]

REPO: Final = Path(__file__).parents[3]
RESULTS: Final = REPO / "tests" / "bench" / "results" / "peers.json"
SCRIPTS: Final = {"agentproof-sim": "agentproof", "ordeal": "ordeal", "faultbench": "faultbench"}

Run = Callable[[Sequence[str]], "subprocess.CompletedProcess[str]"]


def requirements() -> list[str]:
    """The peers, with their versions."""
    settings = tomllib.loads((REPO / "pyproject.toml").read_text(encoding="utf-8"))
    found: list[str] = settings["dependency-groups"]["peers"]
    return found


def measured(requirement: str, run: Run) -> dict[str, Any]:
    """What one peer came to, or why it could not be tried: `problem`."""
    name = requirement.partition("==")[0]
    with tempfile.TemporaryDirectory() as folder:
        python = f"{folder}/bin/python"
        pip = (python, "-m", "pip", "install", "-q", "--disable-pip-version-check", requirement)
        for command in ((sys.executable, "-m", "venv", folder), pip):
            done = run(command)
            if done.returncode:
                return {"problem": f"it cannot be installed: {_last_error(done.stderr)}"}
        return _told(run((python, "-m", f"tests.bench.peers.with_{SCRIPTS[name]}")))


def _told(done: subprocess.CompletedProcess[str]) -> dict[str, Any]:
    if done.returncode:
        return {"problem": f"it cannot be run: {_last_error(done.stderr)}"}
    found: dict[str, Any] = json.loads(done.stdout)
    return {"problem": "", **found}


def _last_error(stderr: str) -> str:
    """The last line that says what went wrong, without addresses of an index."""
    lines = [line.strip() for line in stderr.splitlines() if line.strip() and "WARNING" not in line]
    errors = [line for line in lines if "error" in line.lower()]
    return re.sub(r"\b(?:https?|file)://\S+", "(an index)", (errors or lines or ["nothing was said"])[-1])


def _run(command: Sequence[str]) -> subprocess.CompletedProcess[str]:
    print(*command[-3:], file=sys.stderr, flush=True)
    environment = {key: value for key, value in os.environ.items() if key != "PYTHONPATH"}
    return subprocess.run(command, cwd=REPO, env=environment, capture_output=True, text=True, check=False)


def _all() -> Mapping[str, Any]:
    ours = _told(_run((sys.executable, "-m", "tests.bench.peers.with_sagaproof")))
    return {"sagaproof": ours, **{one: measured(one, _run) for one in requirements()}}


def main() -> None:
    """Measure if that is asked for, and write the page."""
    parser = argparse.ArgumentParser(description="sagaproof and its peers on the same sagas.")
    parser.add_argument("--measure", action="store_true", help="measure anew; takes about ten minutes")
    if parser.parse_args().measure:
        RESULTS.write_text(json.dumps(_all(), indent=1) + "\n", encoding="utf-8")
    found = json.loads(RESULTS.read_text(encoding="utf-8"))
    PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), found), encoding="utf-8")
    print(f"{PAGE} is up to date again")


if __name__ == "__main__":
    main()
