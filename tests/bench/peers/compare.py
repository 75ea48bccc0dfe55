"""Which bugs of the toy saga sagaproof and its peers find, and how soon."""

from functools import partial
from math import inf
from pathlib import Path
from statistics import median_high
from tempfile import TemporaryDirectory

from tests.bench.cores import on_all_cores
from tests.bench.peers.environments import OURS, install, name_of, requirements, search
from tests.bench.peers.toy import BUGS
from tests.bench.progress import say

from sagaproof._search.levels import LEVELS

CORRECT = "right"
RANDOM = ("ordeal", "faultbench")
CLOCKS = ("wall", "cpu")


def measure(sagas=tuple(BUGS), seeds=5, peers=None):
    """Return the sagas that each tool complains of, and our time over that of the fastest peer."""
    tools = [OURS, *(requirements() if peers is None else peers)]
    with TemporaryDirectory() as folder:
        for peer in tools[1:]:
            install(peer, Path(folder))
            say(f"  installed {peer}")
        run = partial(search, Path(folder))
        jobs = [
            (tool, saga, variant) for saga in sagas for tool in tools for variant in variants(tool, seeds)
        ]
        # A search that finds nothing is long, so those run on all cores and are not timed.
        hits = [job for job, result in on_all_cores(run, jobs).items() if result]
        say("  timing the searches that found a bug")
        ratios = {bug: time_ratios(bug, hits, seeds, run) for bug in sagas if bug != CORRECT}
    return {
        "bugs": len(ratios),
        "complaints": {tool: sorted({saga for by, saga, _ in hits if by == tool}) for tool in tools},
        "ratios": {bug: ratio for bug, ratio in ratios.items() if ratio},
    }


def variants(tool, seeds):
    if tool == OURS:
        return list(LEVELS)
    return [str(seed) for seed in range(seeds if name_of(tool) in RANDOM else 1)]


def time_ratios(bug, hits, seeds, run):
    """Return our median time at the lowest level that finds a bug, over that of the fastest peer.

    A seed that misses counts as infinitely slow. Without a finite median on both sides there is no ratio.
    """
    lowest = next((level for level in LEVELS if (OURS, bug, level) in hits), None)
    peers = dict.fromkeys(tool for tool, saga, _ in hits if saga == bug and tool != OURS)
    if lowest is None or not peers:
        return None
    samples = {tool: [] for tool in (OURS, *peers)}
    for seed in range(seeds):
        samples[OURS].append(run((OURS, bug, lowest)))
        for peer in peers:
            job = (peer, bug, str(seed if name_of(peer) in RANDOM else 0))
            samples[peer].append(run(job) if job in hits else None)

    def median(tool, clock):
        return median_high(sample[clock] if sample else inf for sample in samples[tool])

    fastest = {clock: min(median(peer, clock) for peer in peers) for clock in CLOCKS}
    if inf in fastest.values():
        return None
    return {clock: median(OURS, clock) / fastest[clock] for clock in CLOCKS}


def rows(figures):
    found = []
    for tool, sagas in figures["complaints"].items():
        alarm = ", and a false alarm" if CORRECT in sagas else ""
        found.append(
            (tool.replace("==", " "), f"{len(set(sagas) - {CORRECT})} of {figures['bugs']} bugs{alarm}")
        )
    for clock, what in zip(CLOCKS, ("whole process", "search alone"), strict=True):
        if ratios := [ratio[clock] for ratio in figures["ratios"].values()]:
            span = f"{min(ratios):.1f} to {max(ratios):.1f} times that of the fastest peer"
            found.append((f"sagaproof's time to the first problem, {what}", span))
    return found
