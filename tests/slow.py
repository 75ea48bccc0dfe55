"""Choose the slow tests from measured durations, and keep them in slow.txt. `./dev test` leaves them to CI.

    ./dev check --durations=0 > /tmp/check.log
    ./dev exec python -m tests.slow /tmp/check.log

The most expensive test functions are listed until the others take `KEPT_SECONDS` in the log, so take
the log on an idle machine.
"""

import argparse
import re
import subprocess
import sys
from collections import Counter, defaultdict
from functools import cache
from pathlib import Path

from tests.durations import REPO, caches_results, file_of, function_of, phases_in, read_log

LIST = Path(__file__).with_name("slow.txt")
KEPT_SECONDS = 220
"""With collection, this makes less than four minutes on two cores."""


def read_list(path=LIST):
    """Return the listed files and test functions."""
    return {line for line in path.read_text(encoding="utf-8").splitlines() if not line.startswith("#")}


@cache
def whole_files():
    """Return the paths of the files that are listed as a whole."""
    return {REPO / entry for entry in read_list() if "::" not in entry}


def is_deselected(markers):
    """Return whether the expression of `-m` excludes every slow test. If in doubt, it does not."""
    return not re.search(r"\bor\b|\(", markers) and "not slow" in markers.split(" and ")


def is_listed(nodeid, entries):
    """Return whether a test is slow. An entry that names no test matches nothing, and so does no harm."""
    return file_of(nodeid) in entries or function_of(nodeid) in entries


def seconds_by_test(log, nodeids, caches=caches_results):
    """Return the cost of each test.

    Whichever test runs first pays for a module's fixture or cached campaign, and without it the next one
    would. So such time is divided among all tests of the file.
    """
    tests_in = Counter(map(file_of, nodeids))
    caching = set(filter(caches, tests_in))
    own, shared = dict.fromkeys(nodeids, 0.0), Counter()
    for nodeid, phase, seconds in phases_in(log):
        if nodeid not in own:
            continue
        if phase == "call" and file_of(nodeid) not in caching:
            own[nodeid] += seconds
        else:
            shared[file_of(nodeid)] += seconds
    return {nodeid: own[nodeid] + shared[file_of(nodeid)] / tests_in[file_of(nodeid)] for nodeid in nodeids}


def choose(seconds, kept_seconds=KEPT_SECONDS):
    """Return the entries of the list, given the cost of each test."""
    costs = defaultdict(list)
    for nodeid, cost in seconds.items():
        costs[function_of(nodeid)].append(cost)
    # Rounded, so that the functions of a file with only shared costs are exactly equal and stay together.
    mean = {function: round(sum(each) / len(each), 6) for function, each in costs.items()}
    budget, limit = kept_seconds, 0.0
    for function in sorted(mean, key=mean.get):
        budget -= sum(costs[function])
        if budget < 0:
            break
        limit = mean[function]
    slow = {function for function in mean if mean[function] > limit}
    files_with_fast_tests = {file_of(function) for function in mean.keys() - slow}
    # A file with only slow tests is listed as a whole, which also covers the tests that it gains later.
    entries = {
        function if file_of(function) in files_with_fast_tests else file_of(function) for function in slow
    }
    return sorted(entries)


def collect():
    """Return the ids of the tests that are neither `integration` nor `soak`."""
    command = [sys.executable, "-m", "pytest", "--collect-only", "--quiet"]
    listing = subprocess.run(command, cwd=REPO, check=True, stdout=subprocess.PIPE, text=True).stdout
    return [line for line in listing.splitlines() if line.startswith("tests/") and "::" in line]


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.slow", description="Regenerate tests/slow.txt.")
    parser.add_argument("log", type=Path, help="the output of ./dev check --durations=0")
    log = read_log(parser, parser.parse_args().log)
    seconds = seconds_by_test(log, collect())
    entries = choose(seconds)
    header = "# Generated from measured durations by tests/slow.py. An entry that names no test is ignored."
    LIST.write_text("\n".join([header, *entries]) + "\n", encoding="utf-8")
    slow = [cost for nodeid, cost in seconds.items() if is_listed(nodeid, entries)]
    sys.stdout.write(
        f"{len(slow)} of {len(seconds)} tests are slow: {sum(slow):.0f} of {sum(seconds.values()):.0f} s\n"
    )


if __name__ == "__main__":
    main()
