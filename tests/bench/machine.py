"""The CPU time that a default machine needs for its verdict, beside that of release 0.3.0.

Both run the same agents in turn, each in a process of its own. Imports are not counted. The release is taken
from the repository's history.
"""

import json
import os
import subprocess
import sys
import tarfile
import tempfile
from io import BytesIO
from pathlib import Path

from tests.bench.progress import say

ROOT = Path(__file__).parents[2]
RELEASE = "7f632e75"
SOURCES = ("harness", "fake_systems", "scenarios")
AGENTS = {
    "dispatcher": "A machine that passes at `standard`",
    "runtime": "A machine that passes at `strict`",
    "draft": "A machine that fails on an agent without a rollback",
}


def searched(sources, agent, seed, examples):
    """Return the figures of one machine, with the packages below `sources`."""
    path = os.pathsep.join([*(str(sources / name) for name in SOURCES), str(ROOT)])
    command = [sys.executable, "-m", "tests.bench.measured_machine", agent, str(seed), str(examples)]
    done = subprocess.run(command, env={**os.environ, "PYTHONPATH": path}, stdout=subprocess.PIPE, check=True)
    figures = json.loads(done.stdout.splitlines()[-1])
    assert Path(figures.pop("source")).is_relative_to(sources)
    return figures


def export_release(folder):
    archive = subprocess.run(
        ["git", "archive", RELEASE, *SOURCES], cwd=ROOT, stdout=subprocess.PIPE, check=True
    )
    with tarfile.open(fileobj=BytesIO(archive.stdout)) as files:
        files.extractall(folder, filter="data")


def ratio(figures):
    return figures["now"]["seconds"] / figures["release"]["seconds"]


def measure(seeds=3, max_examples=200):
    """Return the figures of each agent for the seed with the median ratio."""
    found = {}
    with tempfile.TemporaryDirectory() as folder:
        export_release(folder)
        versions = {"release": Path(folder), "now": ROOT}
        for agent in AGENTS:
            rounds = [
                {name: searched(sources, agent, seed, max_examples) for name, sources in versions.items()}
                for seed in range(seeds)
            ]
            assert all(bool(one["now"]["problems"]) == (agent == "draft") for one in rounds), rounds
            found[agent] = sorted(rounds, key=ratio)[seeds // 2]
            say(f"  {agent}")
    return found


def result_of(figures):
    now, release = figures["now"], figures["release"]
    cost = f"{now['seconds']:.1f} s for {now['cells']} cells"
    return f"{cost}: {ratio(figures):.2f} times the time of 0.3.0, which covers {release['cells']}"


def rows(figures):
    return [(AGENTS[agent], result_of(one)) for agent, one in figures.items()]
