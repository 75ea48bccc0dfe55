"""Totals over all scenarios of a report."""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from sagaproof._report.findings import new_findings
from sagaproof._report.formatting import plural
from sagaproof._report.html.problem import classification
from sagaproof._report.problems import problems_of
from sagaproof._report.schema import CellsPart, Report, ScenarioPart
from sagaproof._report.text.lines import effort_text


class Plans(NamedTuple):
    """Plan counts over all attempted numbers of faults. With `lower_bound`, more may be reachable.

    `after_failure` of the skipped plans extend a plan that already fails.
    """

    reachable: int
    run: int
    pruned: int
    skipped: int
    after_failure: int
    faults: int
    lower_bound: bool


class Overview(NamedTuple):
    """The totals. `problems` counts the new, known and expected ones. `plans` omits generated examples."""

    problems: Counter[str]
    findings: int
    warnings: int
    effort: str
    examples: int
    plans: Plans
    cells: dict[str, int]
    verdicts: Counter[str]
    levels: tuple[str, ...]
    has_errors: bool

    @property
    def title(self) -> str:
        """The result in a few words, such as `2 problems in 281 runs`."""
        new = self.problems["new"]
        noun = "new problem" if self.problems.total() > new else "problem"
        found = f"{plural(new, noun) if new else f'no {noun}s'} in {self.effort}"
        if self.has_errors:
            return f"Harness error after {self.effort}" + (f", with {plural(new, noun)}" if new else "")
        caveats = (
            ("incomplete", self.verdicts["incomplete"]),
            ("not as expected", self.verdicts["not as expected"] and not new),
        )
        return next((f"{caveat}: {found}" for caveat, applies in caveats if applies), found).capitalize()


def overview(report: Report) -> Overview:
    """Add up the scenarios of a report."""
    scenarios = report.scenarios
    rows = [row for one in scenarios if one.examples is None for row in one.tally if row.attempted]
    plans = Plans(
        reachable=sum(row.reachable for row in rows),
        run=sum(row.run for row in rows),
        pruned=sum(row.pruned for row in rows),
        skipped=sum(row.skipped for row in rows),
        after_failure=sum(row.after_failure for row in rows),
        faults=max((row.k for row in rows), default=0),
        lower_bound=any(row.bound == "lower" for row in rows),
    )
    return Overview(
        problems=Counter(classification(problem, one) for one in scenarios for problem in problems_of(one)),
        findings=sum(len(one.findings) for one in scenarios),
        warnings=sum(len(one.warnings) for one in scenarios),
        effort=effort_text(scenarios),
        examples=sum(one.examples or 0 for one in scenarios),
        plans=plans,
        cells={name: sum(getattr(one.cells, name) for one in scenarios) for name in CellsPart.model_fields},
        verdicts=Counter(verdict(one) for one in scenarios),
        levels=tuple(dict.fromkeys(filter(None, map(level_of, scenarios)))),
        has_errors=bool(report.problems) or any(one.status == "error" for one in scenarios),
    )


def level_of(scenario: ScenarioPart) -> str:
    """Return the level of a scenario, or "" if it has passed without any check, by the rules of an audit."""
    return scenario.level if scenario.checks or scenario.status != "clean" else ""


def verdict(scenario: ScenarioPart) -> str:
    """Return the status of a scenario, taking its baseline and expected findings into account."""
    if scenario.status == "findings" and scenario.expected_met is None and not new_findings(scenario):
        return "known problems"
    if scenario.expected_met is None or scenario.status in {"error", "empty"}:
        return {"clean": "passed", "findings": "failed"}.get(scenario.status, scenario.status)
    if not scenario.expected_met:
        return "not as expected"
    return "incomplete" if scenario.incomplete else "as expected"
