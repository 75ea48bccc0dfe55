"""Store how long the tests take, and hand them to the workers with the longest work first.

    ./dev check --durations=0 > /tmp/check.log
    ./dev exec python -m tests.durations ci /tmp/check.log

Durations only decide where and when a test runs. Outdated ones cost time, and never change a result.
"""

import argparse
import json
import re
from collections import Counter, defaultdict
from functools import cache
from pathlib import Path
from statistics import mean

REPO = Path(__file__).parents[1]
STORE = Path(__file__).with_name("durations.json")

LONG_SECONDS = 2.0
"""A test that takes this long goes to any free worker. Shorter ones stay with their file."""

UNLISTED_SECONDS = {"ci": 0.0, "soak": 60.0}
"""The assumed duration of a test that is not in the store, by suite."""

_DURATION = re.compile(r"^(\d+\.\d+)s (setup|call|teardown) +(.+)$", re.MULTILINE)
_CACHE = re.compile(r"^@(functools\.)?(lru_)?cache\b|^from tests\.scenarios\.expected import", re.MULTILINE)
_SHARED_FIXTURE = re.compile(r"""scope=["'](module|class)["']""")


def file_of(nodeid):
    return nodeid.partition("::")[0]


def function_of(nodeid):
    return nodeid.partition("[")[0]


def phases_in(log):
    """Return the test, the phase and the seconds of each line that `--durations` has printed."""
    return [(nodeid, phase, float(seconds)) for seconds, phase, nodeid in _DURATION.findall(log)]


def read_log(parser, path):
    """Return the text of a log, or end the command if it has no durations."""
    try:
        log = path.read_text(encoding="utf-8", errors="replace")
    except OSError as error:
        parser.error(f"cannot read {path}: {error.strerror}")
    if not phases_in(log):
        parser.error(f"{path} has no durations. Run the tests with --durations=0, and pass their output")
    return log


def caches_results(file):
    """Return whether the tests of a file share results through a cached function."""
    return _CACHE.search((REPO / file).read_text(encoding="utf-8")) is not None


@cache
def shares_work(file):
    """Return whether a second worker would have to repeat work to run a part of a file."""
    if not (REPO / file).is_file():  # a test from outside the repository
        return True
    text = (REPO / file).read_text(encoding="utf-8")
    return caches_results(file) or _SHARED_FIXTURE.search(text) is not None


class Schedule:
    """Divides tests into units of work, each of which runs on one worker."""

    def __init__(self, stored, unlisted_seconds, shares=shares_work):
        self._stored = stored
        self._unlisted_seconds = unlisted_seconds
        self._shares = shares

    @classmethod
    def of(cls, suite):
        return cls(read_store()[suite], UNLISTED_SECONDS[suite])

    def seconds(self, nodeid):
        return self._stored.get(function_of(nodeid), self._unlisted_seconds)

    def unit_of(self, nodeid):
        if self.seconds(nodeid) >= LONG_SECONDS and not self._shares(file_of(nodeid)):
            return nodeid
        return file_of(nodeid)

    def longest_first(self, items):
        """Sort pytest's items by the duration of their unit. Those of one unit keep their order."""
        totals = Counter()
        for item in items:
            totals[self.unit_of(item.nodeid)] += self.seconds(item.nodeid)
        rank = {unit: position for position, (unit, _) in enumerate(totals.most_common())}
        return sorted(items, key=lambda item: rank[self.unit_of(item.nodeid)])

    def scheduler(self, config, log):
        """Return a scheduler for xdist. `--dist loadgroup` could do this, but changes the ids of tests."""
        from xdist.scheduler import LoadFileScheduling  # noqa: PLC0415  # some nested sessions lack xdist

        class ByUnit(LoadFileScheduling):
            _split_scope = staticmethod(self.unit_of)

        return ByUnit(config, log)


def read_store():
    return json.loads(STORE.read_text(encoding="utf-8"))


def updated(stored, log, suite):
    """Return the mean duration of each test function: from the log, or as stored if it did not run."""
    by_test = Counter()
    for nodeid, _, seconds in phases_in(log):
        by_test[nodeid] += seconds
    by_function = defaultdict(list)
    for nodeid, seconds in by_test.items():
        by_function[function_of(nodeid)].append(seconds)

    result = dict(stored)
    for function, each in by_function.items():
        if suite == "ci" and sum(each) < LONG_SECONDS:  # thousands of them, and they run last anyway
            result.pop(function, None)
        else:
            result[function] = round(mean(each), 1)
    return result


def still_exists(function):
    path, name = REPO / file_of(function), function.rpartition("::")[2]
    return path.is_file() and name in path.read_text(encoding="utf-8")


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.durations", description=f"Update {STORE.name}.")
    parser.add_argument("suite", choices=UNLISTED_SECONDS)
    parser.add_argument("log", type=Path, help="the output of ./dev check or ./dev soak with --durations=0")
    arguments = parser.parse_args()
    store = read_store()
    seconds = updated(store[arguments.suite], read_log(parser, arguments.log), arguments.suite)
    store[arguments.suite] = {name: seconds[name] for name in seconds if still_exists(name)}
    STORE.write_text(json.dumps(store, indent=1, sort_keys=True) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
