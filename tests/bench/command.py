"""The command line of the benchmarks: measures all of them in one process and prints what came of it."""

from __future__ import annotations

import argparse
import json
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.table import Table
from tests.bench.campaigns import kept_mb
from tests.bench.figures import Figures, Memory, figures
from tests.bench.published import PAGE, filled, written
from tests.bench.recovery import peak_mb
from tests.bench.rounds import measure
from tests.bench.suite import EFFORTS, by_the_clock, report_runs, suite

KEPT: Final = Path(__file__).parent / "results" / "bench.json"


def main() -> None:
    """Measure and print: a table, or with `--json` one object and nothing else."""
    parser = argparse.ArgumentParser(prog="./dev bench", description="The benchmarks of sagaproof.")
    parser.add_argument("--json", action="store_true", help="print one JSON object, nothing else")
    parser.add_argument("--quick", action="store_true", help="one short round: shows that all of it runs")
    parser.add_argument("--keep", action="store_true", help="store the figures and update the manual")
    wanted = parser.parse_args()
    effort = EFFORTS["quick" if wanted.quick else "full"]
    made: list[int] = []
    seconds = by_the_clock(effort) | measure(suite(effort.runs, made), effort.rounds)
    memory = Memory(peak_mb(effort.runs * 60), kept_mb(report_runs(effort.runs) // 2))
    found = figures(seconds, made[-1], memory)
    text = json.dumps(found._asdict(), indent=2)
    if wanted.keep:
        KEPT.write_text(text + "\n", encoding="utf-8")
        PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), found._asdict()), encoding="utf-8")
    if wanted.json:
        print(text)
    else:
        Console().print(_table(found))


def _table(found: Figures) -> Table:
    table = Table(
        title="sagaproof, in one run; docs/internals/benchmarks.md has the method",
        title_justify="left",
    )
    table.add_column("what")
    table.add_column("figure", justify="right")
    for name, value in (*found.rates.items(), *found.ratios.items()):
        table.add_row(name, written(value))
    return table


if __name__ == "__main__":
    main()
