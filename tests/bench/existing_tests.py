"""The cost of an explored run over that of the same test run plainly, and memory over many runs.

`./dev exec python -m tests.bench.existing_tests` stores the costs and updates the benchmark page. With
`--memory` it prints the memory instead.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from statistics import median

from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import REPO, stamp

RESULTS = Path(__file__).with_name("results") / "existing_tests.json"
TESTS = Path(__file__).with_name("measured_tests.py")
DJANGO_TESTS = Path(__file__).with_name("measured_django_tests.py")
DJANGO_OPTIONS = ("-p", "pytest_django.plugin", "--ds=tests.bench.django_settings")
STACKS = {
    "object": "A fake object",
    "respx": "httpx and respx",
    "responses": "requests and responses",
    "fastapi": "FastAPI, requests and a server on loopback",
    "sqlite3": "sqlite3, new database",
    "sqlalchemy": "SQLAlchemy, new database",
    "session": "SQLAlchemy session, rolled back",
    "django": "Django's `db` fixture, rolled back",
}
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
            "--noconftest",  # our own hooks would add to both sides, and lower the ratio
            "--tb=line",
            "-k",
            selection,
        ]
        environment = {**os.environ, "BENCH_SAMPLES": str(file), **settings}
        command += [*options, str(module)]
        subprocess.run(command, cwd=REPO, env=environment, check=False, capture_output=True)
        return json.loads(file.read_text(encoding="utf-8"))


def costs(rounds, stacks, module=TESTS, options=()):
    """Return the median CPU milliseconds of a plain and of an explored run, for each stack."""
    intervals = defaultdict(list)
    selection = " or ".join(f"test_{stack}_" for stack in stacks)
    taken = samples(selection, module, options, BENCH_ROUNDS=str(rounds))
    for (name, round_, began), (*following, ended) in pairwise(taken):
        if following == [name, round_]:
            intervals[name, round_].append((ended - began) * 1000)

    def cost(name):
        return median(one for round_ in range(rounds) for one in intervals[name, round_][SET_UP_RUNS:])

    return {stack: {way: cost(f"test_{stack}_{way}") for way in ("plain", "explored")} for stack in stacks}


def measured(rounds):
    """Django gets a session of its own, because pytest-django adds fixtures to every test."""
    others = [stack for stack in STACKS if stack != "django"]
    return costs(rounds, others) | costs(rounds, ["django"], DJANGO_TESTS, DJANGO_OPTIONS)


def memory(runs):
    """Return the resident megabytes after each tenth of the runs. Needs Linux."""
    return {run: megabytes for _, run, megabytes in samples("memory", BENCH_MEMORY_RUNS=str(runs))}


def filled(page, found):
    rows = []
    for stack, name in STACKS.items():
        plain, explored = found[stack]["plain"], found[stack]["explored"]
        milliseconds = [f"{value:.1f}" for value in (plain, explored, explored - plain)]
        rows.append([name, *milliseconds, f"**{explored / plain:.2f}**"])
    head = ["test", "plain, ms", "explored, ms", "added, ms", "ratio"]
    return with_part(page, "existing tests", table_of(head, rows))


def main():
    parser = argparse.ArgumentParser(description="The cost of exploring an existing test.")
    parser.add_argument("--memory", action="store_true", help="print the memory during 10,000 runs")
    if parser.parse_args().memory:
        for run, megabytes in memory(10_000).items():
            print(f"{megabytes:.1f} MB after {run:,} runs")
        return
    results = measured(rounds=9)
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), results), encoding="utf-8")
    stamp(PAGE, "existing tests")
    print(f"{PAGE} is up to date again")


if __name__ == "__main__":
    main()
