"""Compare sagaproof with other tools: `./dev exec python -m tests.bench.peers.compare`.

`--measure [TOOL ...]` finds out which bugs each tool detects, and `--first` how soon. Both store their
results and update the benchmark page. Each peer is installed into its own virtual environment, in the version
that the dependency group `peers` of pyproject.toml names.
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
from statistics import median
from typing import Any, Final

from tests.bench.peers import first
from tests.bench.peers.first import OURS
from tests.bench.peers.found import SEEDS
from tests.bench.peers.page import PAGE, filled
from tests.bench.provenance import stamp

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


def installed(requirement: str, run: Run, venvs: Path) -> subprocess.CompletedProcess[str]:
    """Install a peer under `venvs`, unless it is there. Return the outcome of the last command."""
    python = _python(requirement, venvs)
    if not Path(python).exists():
        done = run((sys.executable, "-m", "venv", str(venvs / requirement)))
        if done.returncode:
            return done
    return run((python, "-m", "pip", "install", "-q", "--disable-pip-version-check", requirement))


def measured(requirement: str, run: Run, venvs: Path) -> dict[str, Any]:
    """Return the verdicts of a tool, or under `problem` the reason why there are none."""
    if requirement != OURS and (done := installed(requirement, run, venvs)).returncode:
        return {"problem": f"it cannot be installed: {_last_error(done.stderr)}"}
    return _told(run(_script(requirement, venvs)))


def _python(requirement: str, venvs: Path) -> str:
    return sys.executable if requirement == OURS else str(venvs / requirement / "bin" / "python")


def _script(requirement: str, venvs: Path) -> tuple[str, ...]:
    name = requirement.partition("==")[0]
    return (_python(requirement, venvs), "-m", f"tests.bench.peers.with_{SCRIPTS.get(name, name)}")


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
    # pip compiles the peers to bytecode, so the editable sagaproof must be allowed to cache its own.
    unwanted = {"PYTHONPATH", "PYTHONDONTWRITEBYTECODE"}
    environment = {key: value for key, value in os.environ.items() if key not in unwanted}
    return subprocess.run(command, cwd=REPO, env=environment, capture_output=True, text=True, check=False)


def _first_problems(verdicts: Mapping[str, Any], venvs: Path, seeds: Sequence[int]) -> dict[str, Any]:
    for peer in requirements():
        if (done := installed(peer, _run, venvs)).returncode:
            sys.exit(f"{peer} cannot be installed: {_last_error(done.stderr)}")

    def search(tool: str, bug: str, variant: str) -> Any:
        done = _run((*_script(tool, venvs), bug, variant))
        if done.returncode:
            sys.exit(f"{tool} cannot be run on {bug}: {_last_error(done.stderr)}")
        return json.loads(done.stdout)

    bugs = first.measured(verdicts, search, seeds)
    command = (sys.executable, "-m", "tests.bench.peers.phases", "new-key-each-try", "basic")
    profiles = []
    for _ in seeds:
        done = _run(command)
        if done.returncode:
            sys.exit(f"the phases cannot be timed: {_last_error(done.stderr)}")
        profiles.append(json.loads(done.stdout))
    return {"bugs": bugs, "phases": {name: median(one[name] for one in profiles) for name in profiles[0]}}


def main() -> None:
    """Take the measurements that were asked for, and write the page."""
    tools = {one.partition("==")[0]: one for one in (OURS, *requirements())}
    parser = argparse.ArgumentParser(description="sagaproof and its peers on the same sagas.")
    parser.add_argument(
        "--measure", nargs="*", choices=tools, help="find the verdicts of these tools, or of all (12 minutes)"
    )
    parser.add_argument("--first", action="store_true", help="time the first problem (3 minutes)")
    parser.add_argument("--quick", action="store_true", help="with --first: use one seed instead of five")
    parser.add_argument("--venvs", type=Path, help="keep the environments of the peers in this folder")
    options = parser.parse_args()
    found = json.loads(RESULTS.read_text(encoding="utf-8"))
    with tempfile.TemporaryDirectory() as temporary:
        venvs = (options.venvs or Path(temporary)).resolve()
        if options.measure is not None:
            found |= {tools[name]: measured(tools[name], _run, venvs) for name in options.measure or tools}
            found = {tool: found[tool] for tool in tools.values()}
            RESULTS.write_text(json.dumps(found, indent=1) + "\n", encoding="utf-8")
            stamp(PAGE, "peers: verdicts", partly=bool(options.measure))
        if options.first:
            times = _first_problems(found, venvs, SEEDS[: 1 if options.quick else None])
            first.RESULTS.write_text(json.dumps(times, indent=1) + "\n", encoding="utf-8")
            stamp(PAGE, "first: cpu", "first: wall", "first: phases")
    times = json.loads(first.RESULTS.read_text(encoding="utf-8"))
    PAGE.write_text(first.filled(filled(PAGE.read_text(encoding="utf-8"), found), times), encoding="utf-8")
    print(f"{PAGE} is up to date again")


if __name__ == "__main__":
    main()
