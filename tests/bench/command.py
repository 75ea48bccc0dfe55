"""`./dev bench`: run all benchmarks in one process and print the figures."""

from __future__ import annotations

import argparse
import json
from functools import partial
from pathlib import Path

from tests.bench import crashes, floor, kill_cost, memory, ours, plugin, recovery, runtime, two_workers
from tests.bench.figures import figures, table, with_table
from tests.bench.markdown import PAGE
from tests.bench.plain_respx import plain_respx
from tests.bench.provenance import stamp
from tests.bench.rounds import Benchmark, measure

RESULTS = Path(__file__).parent / "results" / "bench.json"


def measure_all(*, rounds, runs, steps):
    """Return seconds or megabytes by name. The first three need an idle machine."""
    interleaved = (
        Benchmark("floor", floor.floor, runs),
        Benchmark("ours", ours.over_httpx, runs),
        Benchmark("direct", ours.direct, runs * 4),
        *(Benchmark(f"respx_{routes}", plain_respx(routes), runs) for routes in (4, 20, 60)),
        Benchmark("bare_tool", runtime.bare_tool, runs * 20),
        Benchmark("runtime_memory", runtime.in_memory, runs * 4),
        Benchmark("runtime_file", runtime.on_file, runs, waits=True),
        Benchmark("run_plain", crashes.plain, runs * 2),
        Benchmark("run_crashed", crashes.simulated, runs * 2),
        Benchmark("recover", partial(recovery.recover, runs * 4), 1, rounds_max=3, waits=True),
        Benchmark("commits", partial(recovery.commits, runs * 4), 1, rounds_max=3, waits=True),
    )
    return {
        **kill_cost.in_fresh_process(rounds),
        **plugin.sessions(rounds * 3),
        **two_workers.one_and_two(steps, min(3, rounds)),
        **measure(interleaved, rounds),
        "recover_mb": recovery.peak_mb(runs * 60),
        "campaign_mb": memory.campaign_mb(runs * 100 // 3),
    }


def main():
    parser = argparse.ArgumentParser(prog="./dev bench", description="The benchmarks of sagaproof.")
    parser.add_argument("--json", action="store_true", help="print one JSON object, nothing else")
    parser.add_argument("--quick", action="store_true", help="one short round: shows that all of it runs")
    parser.add_argument("--keep", action="store_true", help="store the figures and update the results page")
    options = parser.parse_args()
    effort = (
        {"rounds": 1, "runs": 20, "steps": 2} if options.quick else {"rounds": 9, "runs": 150, "steps": 4}
    )
    found = figures(measure_all(**effort))
    text = json.dumps(found, indent=2)
    if options.keep:
        RESULTS.write_text(text + "\n", encoding="utf-8")
        PAGE.write_text(with_table(PAGE.read_text(encoding="utf-8"), found), encoding="utf-8")
        stamp(PAGE, "bench")
    print(text if options.json else table(found))


if __name__ == "__main__":
    main()
