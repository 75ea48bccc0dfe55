"""Time several things in rounds, so that a change in the machine's speed affects all of them."""

import gc
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from statistics import median


@dataclass(frozen=True)
class Benchmark:
    """One thing to time. `ready` sets it up, untimed, and yields a function to call `times` times a round.

    It is timed in CPU seconds, or by the wall clock if it `waits` for a disk.
    """

    name: str
    ready: Callable[[], AbstractContextManager[Callable[[], object]]]
    times: int
    waits: bool = False


def medians(benchmarks, rounds):
    """Return the median seconds of one call, by name."""
    taken = {benchmark.name: [] for benchmark in benchmarks}
    for number in range(rounds):
        # Every other round goes backwards, because what comes later in a round may be slower.
        for benchmark in benchmarks[:: -1 if number % 2 else 1]:
            taken[benchmark.name].append(_seconds(benchmark))
    return {name: median(seconds) for name, seconds in taken.items()}


def _seconds(benchmark):
    with benchmark.ready() as once:
        if benchmark.times > 1:
            once()
        gc.collect()
        clock = time.perf_counter if benchmark.waits else time.process_time
        began = clock()
        for _ in range(benchmark.times):
            once()
        return (clock() - began) / benchmark.times
