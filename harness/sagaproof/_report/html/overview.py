"""Totals over all scenarios of a report."""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from sagaproof._report.findings import WeakStep, new_findings, weak_steps
from sagaproof._report.schema import CellsPart, Report, ScenarioPart

__all__ = ["overview", "verdict"]


class Plans(NamedTuple):
    """Plan counts over all attempted numbers of faults. With `lower_bound`, more may be reachable."""

    reachable: int
    run: int
    pruned: int
    skipped: int
    faults: int
    lower_bound: bool


class Overview(NamedTuple):
    """The totals. `weak` ranks the steps of the new findings, or of all findings if none is new."""

    findings: int
    new: int
    runs: int
    plans: Plans
    cells: dict[str, int]
    verdicts: Counter[str]
    weak: tuple[WeakStep, ...]


def overview(report: Report) -> Overview:
    """Add up the scenarios of a report."""
    scenarios = report.scenarios
    new = {f"{number} {one.name}": new_findings(one) for number, one in enumerate(scenarios)}
    every = {f"{number} {one.name}": one.findings for number, one in enumerate(scenarios)}
    rows = [row for one in scenarios for row in one.tally if row.attempted]
    plans = Plans(
        reachable=sum(row.reachable for row in rows),
        run=sum(row.run for row in rows),
        pruned=sum(row.pruned for row in rows),
        skipped=sum(row.skipped for row in rows),
        faults=max((row.k for row in rows), default=0),
        lower_bound=any(row.bound == "lower" for row in rows),
    )
    return Overview(
        findings=sum(len(one.findings) for one in scenarios),
        new=sum(map(len, new.values())),
        runs=sum(one.runs for one in scenarios),
        plans=plans,
        cells={name: sum(getattr(one.cells, name) for one in scenarios) for name in CellsPart.model_fields},
        verdicts=Counter(verdict(one) for one in scenarios),
        weak=weak_steps(new if any(new.values()) else every),
    )


def verdict(scenario: ScenarioPart) -> str:
    """Return the status of a scenario, taking its baseline and expected findings into account."""
    if scenario.status == "findings" and scenario.expected_met is None and not new_findings(scenario):
        return "known findings"
    if scenario.expected_met is None or scenario.status in {"error", "empty"}:
        return scenario.status
    if not scenario.expected_met:
        return "not as expected"
    return "incomplete" if scenario.incomplete else "as expected"
