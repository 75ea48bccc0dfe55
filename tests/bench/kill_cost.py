"""What a real kill costs in a process like that of a test session: `python -m tests.bench.kill_cost ROUNDS`.

A fork costs by the memory of its parent. The process of the benchmarks is large, so this is timed in one that
has loaded only pytest and sagaproof.
"""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest  # noqa: F401  # for its weight
from tests.bench import crashes
from tests.bench.rounds import Benchmark, measure


def in_fresh_process(rounds: int) -> dict[str, float]:
    """Median seconds of the clock for one process: of a crash loop (`kill`), and idle (`bare_kill`)."""
    command = [sys.executable, "-m", "tests.bench.kill_cost", str(rounds)]
    taken: dict[str, float] = json.loads(subprocess.check_output(command, cwd=Path(__file__).parents[2]))
    return taken


def _main(rounds: str = "9") -> None:
    both = [
        Benchmark("kill", crashes.real, 5, waits=True),
        Benchmark("bare_kill", crashes.bare, 60, waits=True),
    ]
    taken = measure(both, int(rounds))
    print(json.dumps(taken | {"kill": taken["kill"] / crashes.PROCESSES}))


if __name__ == "__main__":
    _main(*sys.argv[1:])
