"""Time each tool from the start of its search to its first complaint, and render the tables."""

from __future__ import annotations

import sys
import time
from math import inf
from pathlib import Path
from statistics import median_high

from tests.bench.markdown import table_of, with_part
from tests.bench.peers.toy import BUGS

from sagaproof._search.levels import LEVELS

OURS = "sagaproof"
RESULTS = Path(__file__).parents[1] / "results" / "first.json"


def measured(verdicts, search, seeds):
    """Return the median search of each tool for each bug that it can find.

    `search(tool, bug, variant)` starts a process, and returns its `cpu` and `runs`, or None for a miss.
    The tools take turns, so that a change in the machine's load affects all of them.
    """
    found = {}
    for bug in BUGS:
        tools = [
            tool for tool, told in verdicts.items() if not told["problem"] and told["bugs"][bug]["found"]
        ]
        if not tools:
            continue
        print(bug, file=sys.stderr, flush=True)
        lowest = next(level for level in LEVELS if search(OURS, bug, level)) if OURS in tools else None
        levels = dict.fromkeys((lowest, "strict")) if lowest else {}
        samples = {}
        for seed in seeds:
            for level in levels:
                samples.setdefault(level, []).append(_timed(search, OURS, bug, level))
            for peer in tools:
                if peer != OURS:
                    samples.setdefault(peer, []).append(_timed(search, peer, bug, str(seed)))
        medians = {name: _median(taken) for name, taken in samples.items()}
        found[bug] = {name: one for name, one in medians.items() if one}
    return found


def _timed(search, *arguments):
    began = time.perf_counter()
    result = search(*arguments)
    return result and {**result, "wall": time.perf_counter() - began}


def _median(samples):
    """A miss counts as infinitely slow, so there is no median if half of the seeds miss."""
    medians = {
        key: median_high(one[key] if one else inf for one in samples) for key in ("cpu", "wall", "runs")
    }
    return None if medians["cpu"] == inf else {key: round(value, 6) for key, value in medians.items()}


def filled(page, found):
    for clock in ("cpu", "wall"):
        page = with_part(page, f"first: {clock}", table(found["bugs"], clock))
    rows = [(phase, f"{seconds * 1e3:.1f}") for phase, seconds in found["phases"].items()]
    return with_part(page, "first: phases", table_of(("phase", "CPU milliseconds"), rows))


def table(found, clock):
    """Return the milliseconds on one clock, and the ratio of the lowest level to the fastest peer."""
    peers = sorted({name for times in found.values() for name in times} - {*LEVELS})
    head = ["bug", "lowest level", "at that level", "at strict", *(one.partition("==")[0] for one in peers)]
    rows = []
    for bug, times in found.items():
        lowest = next((level for level in LEVELS if level in times), None)
        fastest = min((times[peer][clock] for peer in peers if peer in times), default=None)
        ratio = f"{times[lowest][clock] / fastest:.2f}" if lowest and fastest else "-"
        cells = [_cell(times.get(name), clock) for name in (lowest, "strict", *peers)]
        rows.append([f"`{bug}`", lowest or "-", *cells, ratio])
    return table_of([*head, "ratio"], rows)


def _cell(one, clock):
    if one is None:
        return "-"
    return f"{one['cpu'] * 1e3:,.1f} ({one['runs']:,})" if clock == "cpu" else f"{one['wall'] * 1e3:,.0f}"
