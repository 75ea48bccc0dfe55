"""The cost of an explored run over that of the same test run plainly."""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from statistics import median

from tests.bench.provenance import REPO

TESTS = Path(__file__).with_name("measured_tests.py")
DJANGO_TESTS = Path(__file__).with_name("measured_django_tests.py")
DJANGO_OPTIONS = ("-p", "pytest_django.plugin", "--ds=tests.bench.django_settings")
STACKS = ("object", "respx", "responses", "fastapi", "sqlite3", "sqlalchemy", "session", "django")
SET_UP_RUNS = 3
"""The first runs of a campaign are not judged: the plain run and the two that find varying fields."""


def samples(selection, module, options, rounds):
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "samples.json")
        command = [
            sys.executable,
            "-m",
            "pytest",
            "-q",
            "-p",
            "no:cacheprovider",
            "--noconftest",  # our own hooks would add to both sides, and lower the ratio
            "--tb=line",
            "-k",
            selection,
        ]
        environment = {**os.environ, "BENCH_SAMPLES": str(file), "BENCH_ROUNDS": str(rounds)}
        command += [*options, str(module)]
        done = subprocess.run(command, cwd=REPO, env=environment, check=False, capture_output=True, text=True)
        # The exit code says nothing, because an explored test fails when its budget of runs is used up.
        assert not re.search(r"^(ERROR|FAILED .*_plain\[)", done.stdout, re.MULTILINE), done.stdout
        assert file.exists(), done.stdout + done.stderr
        return json.loads(file.read_text(encoding="utf-8"))


def costs(rounds, stacks, module=TESTS, options=()):
    """Return the median CPU milliseconds of a plain and of an explored run, for each stack."""
    intervals = defaultdict(list)
    selection = " or ".join(f"test_{stack}_" for stack in stacks)
    taken = samples(selection, module, options, rounds)
    for (name, round_, began), (*following, ended) in pairwise(taken):
        if following == [name, round_]:
            intervals[name, round_].append((ended - began) * 1000)

    def cost(name):
        return median(one for round_ in range(rounds) for one in intervals[name, round_][SET_UP_RUNS:])

    return {stack: {way: cost(f"test_{stack}_{way}") for way in ("plain", "explored")} for stack in stacks}


def measure(rounds=9):
    # Django gets a session of its own, because pytest-django adds fixtures to every test.
    others = [stack for stack in STACKS if stack != "django"]
    return costs(rounds, others) | costs(rounds, ["django"], DJANGO_TESTS, DJANGO_OPTIONS)


def rows(figures):
    ratios = [one["explored"] / one["plain"] for one in figures.values()]
    added = [one["explored"] - one["plain"] for one in figures.values()]
    result = (
        f"{min(ratios):.1f} to {max(ratios):.1f} plain runs, or {min(added):.0f} to {max(added):.0f} ms more"
    )
    return [("An explored run of a small test", result)]
