"""Apply a baseline: known problems and findings, each accepted with a reason until an expiry date."""

from collections.abc import Iterable, Iterator
from datetime import date
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from sagaproof._checks.mistakes import Mistake
from sagaproof._model.plan import Plan
from sagaproof._model.redacted_names import respelled
from sagaproof._problems.identity import Accepted
from sagaproof._report.findings import exit_code, finding_key
from sagaproof._report.problems import (
    accepted_by_test,
    problems_of,
    reason_of_findings,
    reason_to_accept,
    symptoms_of,
)
from sagaproof._report.schema import FindingPart, GatePart, ProblemPart, Report, ScenarioPart
from sagaproof._search.levels import is_at_least
from sagaproof.errors import PlanError

_NAMING = ("scenario", "plan", "where", "claim")


class Known(NamedTuple):
    """A baseline entry for a `problem`, or else for the findings of a `check`. An omitted field matches all.

    `scenario` is a name or a glob, `where` the point classes joined by " + ", `expires` the last valid day.
    `level` is where it was found, by default strict. A lower level cannot show that it is fixed.
    `operations` limits a problem to its known locations.
    """

    check: str
    reason: str
    expires: date
    scenario: str | None = None
    plan: str | None = None
    where: str | None = None
    claim: str | None = None
    level: str | None = None
    problem: str | None = None
    operations: tuple[str, ...] | None = None

    def covers(self, name: str) -> bool:
        """Return whether the entry applies to a scenario.

        Test names can look like globs, so equality counts too.
        """
        return self.scenario is None or self.scenario == name or fnmatchcase(name, self.scenario)

    def fits(self, finding: FindingPart, name: str) -> bool:
        """Return whether the entry matches a finding of the scenario `name`."""
        where = " + ".join(finding.where)
        return (
            self.check == finding.check
            and self.covers(name)
            and self.claim in {None, finding.claim or ""}
            and (self.where is None or _classes(respelled(self.where, where)) == _classes(where))
            and (self.plan is None or respelled(_canonical(self.plan), finding.plan) == finding.plan)
        )

    def is_found_in(self, scenario: ScenarioPart) -> bool:
        """Return whether a scenario has the problem, even at other locations, or a matching finding."""
        if self.problem is None:
            return any(self.fits(finding, scenario.name) for finding in scenario.findings)
        shown = (some for problem in problems_of(scenario) for some in symptoms_of(problem))
        return self.covers(scenario.name) and any(map(Accepted(self.problem).covers, shown))

    def __str__(self) -> str:
        named = (f"{key} {value!r}" for key, value in self._asdict().items() if value and key in _NAMING)
        return ", ".join((self.problem or self.check, *named))


def _classes(where: str) -> list[str]:
    return sorted("".join(where.split()).split("+"))


def _canonical(plan: str) -> str:
    try:
        return str(Plan.parse(plan))
    except PlanError:  # the entry then matches nothing, and is reported as stale
        return plan


def apply_baseline(report: Report, baseline: Iterable[Known], today: date) -> Report:
    """Mark the problems and findings that the baseline lists as known, so that they do not fail the run.

    An expired entry that still matches fails the `baseline` gate. An entry that matches nothing although its
    scenarios ran to completion is reported without failing.
    """
    known = list(baseline)
    scenarios = tuple(_mark_known(scenario, known, today) for scenario in report.scenarios)
    gates = (*report.gates, *_baseline_gates(known, report.scenarios, today), *_hidden_plans(scenarios))
    return report.model_copy(update={"scenarios": scenarios, "gates": gates})


def still_needed(baseline: Iterable[Known], report: Report, today: date) -> list[Known]:
    """Drop the entries that have expired, or match nothing although their scenarios ran to completion."""
    return [one for one in baseline if not _is_obsolete(one, report.scenarios, today)]


def _is_obsolete(known: Known, scenarios: tuple[ScenarioPart, ...], today: date) -> bool:
    about = [scenario for scenario in scenarios if known.covers(scenario.name)]
    if any(map(known.is_found_in, about)):
        return known.expires < today
    return bool(about) and all(_is_exhaustive(part, known) for part in about)


def mark_accepted(scenario: ScenarioPart) -> ScenarioPart:
    """Mark the problems that the test itself accepts as known."""
    has_any = scenario.settings is not None and scenario.settings.accept
    return _mark_known(scenario, [], date.min) if has_any else scenario


def _reason_for(problem: ProblemPart, scenario: ScenarioPart, valid: list[Known]) -> str | None:
    """Return why the test or the baseline accepts a problem at all its locations, or None."""
    entries = [
        (Accepted(entry.problem, entry.operations), entry.reason)
        for entry in valid
        if entry.problem is not None and entry.covers(scenario.name)
    ]
    return reason_to_accept(problem, [*accepted_by_test(scenario), *entries])


def _mark_known(scenario: ScenarioPart, known: list[Known], today: date) -> ScenarioPart:
    """Mark a finding whose problems are all accepted, and a problem whose findings all are."""
    valid = [one for one in known if one.expires >= today]
    reasons = [(problem, _reason_for(problem, scenario, valid)) for problem in problems_of(scenario)]
    findings = tuple(
        _with_reason(finding, scenario.name, valid, [why for one, why in reasons if key in one.findings])
        for finding, key in zip(scenario.findings, map(finding_key, scenario.findings), strict=True)
    )
    problems = tuple(
        problem.model_copy(update={"known": reason or reason_of_findings(problem, findings)})
        for problem, reason in reasons[: len(scenario.problems)]
    )
    scenario = scenario.model_copy(update={"problems": problems})
    known_keys = {finding_key(finding) for finding in findings if finding.known is not None}
    if not known_keys:
        return scenario
    values: dict[str, Any] = {"findings": findings}
    values["surplus"] = tuple(text for text in scenario.surplus if text not in known_keys)
    if scenario.expected_met is not None:
        values["expected_met"] = not values["surplus"] and not scenario.missing
    marked = scenario.model_copy(update=values)
    return marked.model_copy(update={"exit_code": exit_code(marked)})


def _with_reason(
    finding: FindingPart, name: str, known: list[Known], of_problems: list[str | None]
) -> FindingPart:
    reason = next((one.reason for one in known if one.fits(finding, name)), None)
    if reason is None and all(of_problems):
        reason = of_problems[0]
    return finding if reason is None else finding.model_copy(update={"known": reason})


def _baseline_gates(
    known: list[Known], scenarios: tuple[ScenarioPart, ...], today: date
) -> Iterator[GatePart]:
    for one in known:
        about = [scenario for scenario in scenarios if one.covers(scenario.name)]
        found = any(map(one.is_found_in, about))
        if found and one.expires < today:
            text = f"baseline: {one} expired on {one.expires} and is still found. Fix it, or extend the date"
            yield GatePart(gate="baseline", passed=False, text=text)
        if not found and about and all(_is_exhaustive(part, one) for part in about):
            text = f"baseline: {one} is no longer found. {_stale_entry_advice(one, about)}"
            yield GatePart(gate="baseline", passed=True, text=text)


def _hidden_plans(scenarios: Iterable[ScenarioPart]) -> Iterator[GatePart]:
    """Fail for a scenario that was explored without the baseline, so that it skipped plans."""
    for scenario in scenarios:
        skipped = sum(row.after_failure for row in scenario.tally)
        if skipped and not scenario.exit_code:
            text = (
                f"baseline: {scenario.name} skipped {skipped} plans that extend an accepted problem. "
                "Pass the baseline to the run itself, which then tries them"
            )
            yield GatePart(gate="baseline", passed=False, text=text)


def _stale_entry_advice(known: Known, about: list[ScenarioPart]) -> str:
    """Advise on an entry that matches nothing. Its id, check or plan may only be misspelt."""
    try:
        Plan.parse(known.plan or "")
    except PlanError as error:
        return f"Its plan is not valid: {error}"
    checks = {row.check for scenario in about for row in scenario.checks}
    kind, name, names = (
        ("check", known.check, checks)
        if known.problem is None
        else ("problem", known.problem, {*Mistake, *checks})
    )
    if names and name not in names and (near := get_close_matches(name, names, n=1)):
        return f"There is no such {kind} here. Did you mean {str(near[0])!r}?"
    return "Remove the entry"


def _is_exhaustive(scenario: ScenarioPart, known: Known) -> bool:
    """Return whether the absence of an entry's finding from this scenario is conclusive."""
    cut = scenario.replayed is not None or scenario.shard is not None or scenario.examples is not None
    cut |= bool(scenario.incomplete) and not scenario.tally  # an action that an audit has not judged
    if cut or scenario.errors or not is_at_least(scenario.level, known.level or "strict"):
        return False
    has_one_fault = known.where is not None and len(_classes(known.where)) == 1
    return not any(row.unfinished or (row.after_failure and not has_one_fault) for row in scenario.tally)
