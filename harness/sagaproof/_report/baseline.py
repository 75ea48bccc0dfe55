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
    new_problems,
    problems_of,
    reason_of_findings,
    reason_to_accept,
    symptoms_of,
    unlisted,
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

    def is_disproved_by(self, scenarios: Iterable[ScenarioPart]) -> bool:
        """Return whether the entry applies to some scenarios, and a complete search of each has missed it."""
        about = [scenario for scenario in scenarios if self.covers(scenario.name)]
        return bool(about) and all(_is_exhaustive(one, self) and not self.is_found_in(one) for one in about)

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
    gates += tuple(gate for scenario in scenarios for gate in _spread_problems(scenario, known, today))
    return report.model_copy(update={"scenarios": scenarios, "gates": gates})


def still_needed(baseline: Iterable[Known], report: Report, today: date) -> list[Known]:
    """Drop the entries that have expired and still match, and those that their one scenario disproves.

    A glob may also apply to tests that were not selected, or that were skipped.
    """
    return [one for one in baseline if not _is_obsolete(one, report.scenarios, today)]


def _is_obsolete(known: Known, scenarios: tuple[ScenarioPart, ...], today: date) -> bool:
    if any(map(known.is_found_in, scenarios)):
        return known.expires < today
    return known.is_disproved_by(scenario for scenario in scenarios if scenario.name == known.scenario)


def unlisted_in(problem: ProblemPart, scenario: ScenarioPart, known: Iterable[Known]) -> dict[str, list[str]]:
    """Return the operations that the test and the entries lack to accept a problem, by the id to list."""
    lacking: dict[str, list[str]] = {}
    for id_, operation in sorted(unlisted(problem, [entry for entry, _ in _entries_for(scenario, known)])):
        lacking.setdefault(id_, []).extend(filter(None, [operation]))
    return lacking


def mark_accepted(scenario: ScenarioPart) -> ScenarioPart:
    """Mark the problems that the test itself accepts as known."""
    has_any = scenario.settings is not None and scenario.settings.accept
    return _mark_known(scenario, [], date.min) if has_any else scenario


def _entries_for(scenario: ScenarioPart, valid: Iterable[Known]) -> list[tuple[Accepted, str]]:
    """Return the problems that the test and the baseline accept in a scenario, each with its reason."""
    entries = [
        (Accepted(entry.problem, entry.operations), entry.reason)
        for entry in valid
        if entry.problem is not None and entry.covers(scenario.name)
    ]
    return [*accepted_by_test(scenario), *entries]


def _mark_known(scenario: ScenarioPart, known: list[Known], today: date) -> ScenarioPart:
    """Mark a finding whose problems are all accepted, and a problem whose findings all are."""
    valid = [one for one in known if one.expires >= today]
    entries = _entries_for(scenario, valid)
    reasons = [(problem, reason_to_accept(problem, entries)) for problem in problems_of(scenario)]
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
        if one.expires < today and any(map(one.is_found_in, about)):
            text = f"baseline: {one} expired on {one.expires} and is still found. Fix it, or extend the date"
            yield GatePart(gate="baseline", passed=False, text=text)
        if one.is_disproved_by(about):
            text = f"baseline: {one} is no longer found. {_stale_entry_advice(one, about)}"
            yield GatePart(gate="baseline", passed=True, text=text)


def _spread_problems(scenario: ScenarioPart, known: list[Known], today: date) -> Iterator[GatePart]:
    """Say what is new about each problem that is accepted in part. The problem itself fails the run."""
    valid = [one for one in known if one.expires >= today]
    for problem in new_problems(scenario):
        if (lacking := unlisted_in(problem, scenario, valid)) != unlisted_in(problem, scenario, []):
            new = "; ".join(f"{id_} at {', '.join(at)}" if at else id_ for id_, at in lacking.items())
            text = f"baseline: {scenario.name} also has {new}, which no entry lists"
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
    is_exact = any(scenario.name == known.scenario for scenario in about)
    return "Remove the entry" if is_exact else "Remove the entry, unless a test that has not run needs it"


def _is_exhaustive(scenario: ScenarioPart, known: Known) -> bool:
    """Return whether the absence of an entry's finding from this scenario is conclusive."""
    cut = scenario.replayed is not None or scenario.shard is not None or scenario.examples is not None
    cut |= bool(scenario.incomplete) or scenario.is_partial
    if cut or scenario.errors or not is_at_least(scenario.level, known.level or "strict"):
        return False
    has_one_fault = known.where is not None and len(_classes(known.where)) == 1
    return not any(row.unfinished or (row.after_failure and not has_one_fault) for row in scenario.tally)
