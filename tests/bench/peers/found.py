"""The command line and the JSON output that the scripts of all tools share."""

from __future__ import annotations

import importlib
import json
import sys
from collections.abc import Callable
from dataclasses import asdict, dataclass
from time import process_time
from typing import Final

from tests.bench.peers.toy import BUGS

__all__ = ["EXAMPLES", "SEEDS", "Complaint", "Found", "main", "time_imports"]

SEEDS: Final = range(5)
"""With these, what draws its faults is tried."""

EXAMPLES: Final = 1000
"""So many runs it gets with each of them."""


@dataclass
class Found:
    """In how many of its `tries` a tool complained, over how many runs in all, of what, and when first.

    `first` is the number of the run that was the first to show it (the least of all tries).
    """

    tries: int = 0
    found: int = 0
    runs: int = 0
    first: int = 0
    what: str = ""

    def add(self, runs: int, first: int = 0, what: str = "") -> None:
        """Count one try; `first` and `what` if it complained."""
        self.tries += 1
        self.runs += runs
        if first:
            self.found += 1
            if not self.first or first < self.first:
                self.first, self.what = first, what


class Complaint(BaseException):
    """Stops a search and its clock at the first failure. No tool catches a `BaseException`."""

    def __init__(self, runs: int) -> None:
        self.at, self.runs = process_time(), runs


def main(verdict: Callable[[str], Found], first: Callable[[str, str], object]) -> None:
    """Print the verdicts on all sagas or, given `BUG VARIANT`, the time to the first complaint.

    The variant is a seed or a level. `first` raises `Complaint` if it finds the bug.
    """
    began = process_time()
    if len(sys.argv) == 1:
        found = {bug: asdict(verdict(bug)) for bug in BUGS}
        json.dump({"bugs": found, "seconds": round(process_time() - began, 2)}, sys.stdout)
        return
    imports = time_imports()
    try:
        first(*sys.argv[1:])
    except Complaint as complaint:
        lazy = sum(seconds for ended, seconds in imports if ended <= complaint.at)
        json.dump({"cpu": complaint.at - began - lazy, "runs": complaint.runs}, sys.stdout)
    else:
        json.dump(None, sys.stdout)


def time_imports() -> list[tuple[float, float]]:
    """Record the end and the CPU seconds of each outermost import from now on.

    Subtracting them makes it irrelevant whether a tool imports a module at the start or on first use.
    """
    bootstrap = importlib._bootstrap  # both the import statement and import_module() load through it
    load = bootstrap._find_and_load
    imports = []

    def timed(*arguments):
        began, bootstrap._find_and_load = process_time(), load
        try:
            return load(*arguments)
        finally:
            ended, bootstrap._find_and_load = process_time(), timed
            imports.append((ended, ended - began))

    bootstrap._find_and_load = timed
    return imports
