"""Compute the published figures from the measurements, and render their table."""

from __future__ import annotations

from tests.bench.markdown import table_of, with_part

# name: (label, numerator, denominator). Both are seconds, timed side by side.
RATIOS = {
    "ours_over_floor": (
        "**Runs per second over httpx, with all checks, relative to the floor**",
        "floor",
        "ours",
    ),
    "direct_over_floor": ("The same with `world.direct` instead of httpx", "floor", "direct"),
    "respx_4_routes_over_floor": ("respx alone with 4 routes, of which the last matches", "floor", "respx_4"),
    "respx_20_routes_over_floor": ("respx alone with 20 routes", "floor", "respx_20"),
    "respx_60_routes_over_floor": ("respx alone with 60 routes", "floor", "respx_60"),
    "two_workers_over_one": ("Speed-up of a campaign from a second worker", "one_worker", "two_workers"),
    "crash_over_plain": (
        "Time of a run with a simulated crash, relative to none",
        "run_crashed",
        "run_plain",
    ),
    "real_kill_over_bare": ("Time of a real crash, relative to a bare fork and SIGKILL", "kill", "bare_kill"),
    "recover_over_commits": ("Time to recover sagas, relative to as many bare commits", "recover", "commits"),
}

# name: (label, unit, function of the measurements). These depend on the machine.
RATES = {
    "floor_runs_per_s": ("The floor", "runs/s", lambda m: 1 / m["floor"]),
    "runtime_us_per_call_memory": (
        "Overhead of a call in `sagaproof.saga`, journal in memory",
        "µs",
        lambda m: (m["runtime_memory"] - m["bare_tool"]) * 1e6,
    ),
    "runtime_ms_per_call_file": (
        "The same with the journal in a file",
        "ms",
        lambda m: (m["runtime_file"] - m["bare_tool"]) * 1e3,
    ),
    "plugin_start_ms": (
        "Time that the plugin adds to an unrelated session",
        "ms",
        lambda m: m["plugin"] * 1e3,
    ),
    "campaign_mb_per_10000_runs": ("Memory of a campaign per 10,000 runs", "MB", lambda m: m["campaign_mb"]),
    "recover_peak_mb": ("Peak memory of a recovery", "MB", lambda m: m["recover_mb"]),
}


def figures(measured):
    return {
        "ratios": {name: measured[over] / measured[under] for name, (_, over, under) in RATIOS.items()},
        "rates": {name: compute(measured) for name, (_, _, compute) in RATES.items()},
    }


def table(found):
    rows = [(label, f"{found['ratios'][name]:.2f}") for name, (label, _, _) in RATIOS.items()]
    rows += [(label, f"{_rounded(found['rates'][name])} {unit}") for name, (label, unit, _) in RATES.items()]
    return table_of(("Benchmark", "Result"), rows)


def with_table(page, found):
    return with_part(page, "bench", table(found))


def _rounded(value):
    return f"{value:,.0f}" if value >= 10 else f"{value:.2f}"
