"""Label the benchmark figures and render their table in docs/internals/benchmarks.md."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

__all__ = ["PAGE", "PUBLISHED", "Published", "filled", "written"]

PAGE: Final = Path(__file__).parents[2] / "docs" / "internals" / "benchmarks.md"

_PART: Final = re.compile(r"(<!-- bench -->\n).*?(<!-- end -->)", re.DOTALL)


class Published(NamedTuple):
    """The label and unit of a figure."""

    says: str
    unit: str = ""


PUBLISHED: Final[dict[str, Published]] = {
    "ours_over_floor": Published("**runs over httpx, judged by every check, over the floor**"),
    "floor_runs_per_s": Published("the floor: eight calls of an httpx client to `MockTransport`", "runs/s"),
    "httpx_runs_per_s": Published("ours over httpx, judged", "runs/s"),
    "direct_runs_per_s": Published("ours directly (`world.direct`), judged", "runs/s"),
    "fakes_runs_per_s": Published("the fakes alone: the same set-up and the same eight methods", "runs/s"),
    "checks_us_per_run": Published("all checks over the history of one run", "µs"),
    "respx_4_routes_over_floor": Published("respx alone with 4 routes, the last matches, over the floor"),
    "respx_20_routes_over_floor": Published("the same with 20 routes"),
    "respx_60_routes_over_floor": Published("the same with 60 routes"),
    "ours_over_respx_60_routes": Published("ours over httpx, over respx alone with 60 routes"),
    "credit_k2_seconds": Published("`credit-rederive`, every fault, alone and in pairs", "s"),
    "credit_k2_runs_per_s": Published("its runs", "runs/s"),
    "six_steps_k2_seconds": Published("the same of a saga of six steps, by two workers", "s"),
    "two_workers_over_one": Published("how many times as fast that is as one process"),
    "client_in_world_ms": Published("`httpx.Client()` inside a world", "ms"),
    "snapshot_us": Published("snapshot of the CRM, 30 rows", "µs"),
    "restore_us": Published("restoring it", "µs"),
    "compare_us": Published("comparing what a run left with its beginning", "µs"),
    "campaign_mb_per_10000_runs": Published("what a campaign holds in memory for each 10,000 runs", "MB"),
    "report_10000_runs_s": Published("the reports of a campaign of 10,000 runs", "s"),
    "pytest_without_plugin_ms": Published("a pytest session of one test", "ms"),
    "plugin_start_ms": Published("what the plugin adds to one that does not use it", "ms"),
    "crash_over_plain": Published("a run that dies once and is recovered, over a plain one"),
    "real_kill_ms": Published("a process forked, killed by SIGKILL at a call, and buried", "ms"),
    "bare_kill_ms": Published("a bare fork, SIGKILL and wait", "ms"),
    "real_kill_large_ms": Published("a kill from the process that holds all other benchmarks", "ms"),
    "runtime_us_per_call_memory": Published("a call in a saga of `sagaproof.saga`, in memory", "µs"),
    "runtime_ms_per_call_file": Published("the same, journal on file", "ms"),
    "journal_us_per_append_memory": Published("a record in the journal, in memory", "µs"),
    "recover_over_commits": Published("recovering sagas, over bare commits of as many rows"),
    "recover_peak_mb": Published("the most memory that a recovery holds", "MB"),
    "machine_over_bare": Published("a machine over idle tools, over a bare one of Hypothesis"),
}
"""Every figure, in the order in which they are shown."""


def written(value: float) -> str:
    """A figure with as many places as it deserves."""
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.2f}" if value >= 1 else f"{value:.3f}"


def filled(text: str, found: Mapping[str, Mapping[str, float]]) -> str:
    """The text of the page with the table of these figures."""
    values = {**found["rates"], **found["ratios"]}
    rows = [("Benchmark", "Result"), ("---", "---:")]
    rows += [(told.says, f"{written(values[name])} {told.unit}".rstrip()) for name, told in PUBLISHED.items()]
    table = "\n".join(f"| {' | '.join(row)} |" for row in rows)
    return _PART.sub(lambda part: f"{part[1]}\n{table}\n\n{part[2]}", text)
