"""Totals over all scenarios of a report."""

from collections import Counter
from typing import Final, NamedTuple

from sagaproof._report.formatting import plural
from sagaproof._report.html.coverage import Coverage, coverage
from sagaproof._report.html.problem import classification
from sagaproof._report.html.verdict import has_only_rules, level_of, verdict
from sagaproof._report.problems import problems_of
from sagaproof._report.schema import Report
from sagaproof._report.text.checked import best_effort_steps, shard_text
from sagaproof._report.text.lines import effort_text
from sagaproof._report.text.messages import gap_names

_HEADINGS: Final = {
    "error": "Harness error",
    "failed": "Failed",
    "not as expected": "Not as expected",
    "incomplete": "Incomplete",
    "gate not met": "Gate not met",
    "known problems": "No new problems",
    "rules only": "Audit rules only",
    "not checked": "Not checked",
    "partly checked": "Partly checked",
    "as expected": "As expected",
    "passed": "Passed",
    "empty": "Nothing was tested",
}
"""The heading for each verdict on a report. The first that applies is shown."""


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
    """The totals. `problems` counts the new, known and expected ones. `plans` omits generated examples.

    `verdict` is that on the report, and `verdicts` counts those on its scenarios. `scope` has the levels and
    shards to which it applies. `gaps` and `best_effort` name what was left unjudged without failing a test.
    """

    verdict: str
    problems: Counter[str]
    findings: int
    warnings: int
    effort: str
    examples: int
    plans: Plans
    coverage: Coverage
    verdicts: Counter[str]
    scope: tuple[str, ...]
    gaps: tuple[str, ...]
    best_effort: tuple[str, ...]

    @property
    def heading(self) -> str:
        """The verdict, as the page begins with it."""
        return _HEADINGS[self.verdict]

    @property
    def result(self) -> str:
        """The words that follow the heading, such as `: 2 problems in 281 runs`."""
        new, accepted = self.problems["new"], self.problems.total() - self.problems["new"]
        found = plural(new, "new problem" if accepted else "problem")
        if self.verdict == "empty":
            return ""
        if self.verdict == "error":
            return f" after {self.effort}" + (f", with {found}" if new else "")
        if not new:
            kinds = [kind for kind in ("known", "expected") if self.problems[kind]]
            found = " and ".join(plural(self.problems[kind], f"{kind} problem") for kind in kinds)
        return f": {found or 'no problems'} in {self.effort}"

    @property
    def title(self) -> str:
        """The result in a few words, such as `Failed: 2 problems in 281 runs`."""
        return self.heading + self.result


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
    problems = Counter(classification(problem, one) for one in scenarios for problem in problems_of(one))
    return Overview(
        verdict=_report_verdict(report, has_new_problems=bool(problems["new"])),
        problems=problems,
        findings=sum(len(one.findings) for one in scenarios),
        warnings=sum(len(one.warnings) for one in scenarios),
        effort=effort_text(scenarios),
        examples=sum(one.examples or 0 for one in scenarios),
        plans=plans,
        coverage=coverage(scenarios),
        verdicts=Counter(verdict(one) for one in scenarios),
        scope=_scope(report),
        gaps=tuple(sorted({name for one in scenarios for name in gap_names(one)})),
        best_effort=tuple(sorted({step for one in scenarios for step in best_effort_steps(one)})),
    )


def _report_verdict(report: Report, *, has_new_problems: bool) -> str:
    found = set(map(verdict, report.scenarios))
    if "not checked" in found and found & {"passed", "as expected"}:
        found = found - {"not checked"} | {"partly checked"}
    applies = {
        "error": bool(report.problems),
        "failed": has_new_problems,
        "gate not met": not all(gate.passed for gate in report.gates),
        "rules only": "not checked" in found and all(map(has_only_rules, report.scenarios)),
    }
    return next((one for one in _HEADINGS if one in found or applies.get(one)), "empty")


def _scope(report: Report) -> tuple[str, ...]:
    levels = (f"level {level}" for level in map(level_of, report.scenarios) if level)
    replays = ("replay of one plan" for one in report.scenarios if one.replayed is not None)
    return tuple(dict.fromkeys([*levels, *filter(None, map(shard_text, report.scenarios)), *replays]))
