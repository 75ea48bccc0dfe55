"""The cost of an explored run over that of the same test run plainly, and memory over many runs.

Run it with `./dev exec python -m tests.bench.existing_tests`.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from statistics import median

REPO = Path(__file__).parents[2]
TESTS = Path(__file__).with_name("measured_tests.py")
DJANGO_TESTS = Path(__file__).with_name("measured_django_tests.py")
DJANGO_OPTIONS = ("-p", "pytest_django.plugin", "--ds=tests.bench.django_settings")
STACKS = ("respx", "responses", "fastapi", "object")
SET_UP_RUNS = 3
"""The first runs of a campaign are not judged: the plain run and the two that find varying fields."""


def samples(selection, module=TESTS, options=(), **settings):
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "samples.json")
        command = [
            sys.executable,
            "-m",
            "pytest",
            "-q",
            "-p",
            "no:cacheprovider",
            "--tb=line",
            "-k",
            selection,
        ]
        environment = {**os.environ, "BENCH_SAMPLES": str(file), **settings}
        command += [*options, str(module)]
        subprocess.run(command, cwd=REPO, env=environment, check=False, capture_output=True)
        return json.loads(file.read_text(encoding="utf-8"))


def costs(rounds, stacks=STACKS, module=TESTS, options=()):
    """Return the median CPU milliseconds of a plain and of an explored run, for each stack."""
    intervals = defaultdict(list)
    selection = " or ".join(f"test_{stack}_" for stack in stacks)
    taken = samples(selection, module, options, BENCH_ROUNDS=str(rounds))
    for (name, round_, began), (*following, ended) in pairwise(taken):
        if following == [name, round_]:
            intervals[name, round_].append((ended - began) * 1000)

    def cost(name):
        return median(one for round_ in range(rounds) for one in intervals[name, round_][SET_UP_RUNS:])

    return {stack: (cost(f"test_{stack}_plain"), cost(f"test_{stack}_explored")) for stack in stacks}


def django_costs(rounds):
    """The same for Django, in a session of its own: pytest-django adds fixtures to every test."""
    return costs(rounds, ("django",), DJANGO_TESTS, DJANGO_OPTIONS)


def memory(runs):
    """Return the resident megabytes after each tenth of the runs. Needs Linux."""
    return {run: megabytes for _, run, megabytes in samples("memory", BENCH_MEMORY_RUNS=str(runs))}


if __name__ == "__main__":
    for stack, (plain, explored) in costs(rounds=9).items():
        print(f"{stack:10} plain {plain:6.2f} ms  explored {explored:6.2f} ms  ratio {explored / plain:.2f}")
    print("MB after runs:", ", ".join(f"{run}: {megabytes:.1f}" for run, megabytes in memory(10_000).items()))
