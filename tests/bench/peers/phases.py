"""Split sagaproof's time to the first problem by phase. Prints the CPU seconds as JSON."""

from __future__ import annotations

import json
import sys
from collections import Counter
from time import process_time

from tests.bench.peers import with_sagaproof
from tests.bench.peers.found import time_imports
from tests.bench.peers.toy import BUGS

from sagaproof._run.runner import Runner
from sagaproof._search.conclusion import Conclusion
from sagaproof._search.explorer import Explorer
from sagaproof._search.settings import Settings

PHASES = (
    ("Finding the fakes among the installed packages", with_sagaproof, "systems"),
    ("Installing the sandbox and the interceptors", Runner, "__enter__"),
    ("Two fault-free runs, with first-use costs", Explorer, "_start_script"),
    ("Runs with faults, and their checks", Explorer, "_run"),
    ("Replaying and reporting the finding", Conclusion, "conclude"),
)


def main(bug, level):
    imports, seconds = time_imports(), Counter()

    def clock():
        return process_time() - sum(taken for _, taken in imports)

    def timed(label, function):
        def call(*arguments):
            began = clock()
            try:
                return function(*arguments)
            finally:
                seconds[label] += clock() - began

        return call

    for label, owner, name in PHASES:
        setattr(owner, name, timed(label, getattr(owner, name)))
    began = clock()
    with_sagaproof.explored(BUGS[bug].saga, Settings(level=level, fail_fast=True))
    searching = clock() - began
    start_up = {"Starting Python, and all imports": process_time() - searching}
    json.dump({**start_up, **seconds, "Other": searching - seconds.total()}, sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
