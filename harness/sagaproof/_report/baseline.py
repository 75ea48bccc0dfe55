"""Apply a baseline: a list of known findings, each accepted with a reason until an expiry date."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import date
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from sagaproof._model.plan import Plan
from sagaproof._report.findings import exit_code, finding_key
from sagaproof._report.schema import FindingPart, GatePart, Report, ScenarioPart
from sagaproof._search.levels import is_at_least
from sagaproof.errors import PlanError

__all__ = ["Known", "apply_baseline", "still_needed"]

_NAMING = ("scenario", "plan", "where", "claim")


class Known(NamedTuple):
    """A baseline entry. An omitted field matches every finding.

    `scenario` is a name or a glob, `where` the point classes joined by " + ", `expires` the last valid day.
    `level` is where it was found, by default strict. A lower level cannot show that it is fixed.
    """

    check: str
    reason: str
    expires: date
    scenario: str | None = None
    plan: str | None = None
    where: str | None = None
    claim: str | None = None
    level: str | None = None

    def covers(self, name: str) -> bool:
        """Return whether the entry applies to a scenario.

        Test names can look like globs, so equality counts too.
        """
        return self.scenario is None or self.scenario == name or fnmatchcase(name, self.scenario)

    def fits(self, finding: FindingPart, name: str) -> bool:
        """Return whether the entry matches a finding of the scenario `name`."""
        return (
            self.check == finding.check
            and self.covers(name)
            and self.claim in {None, finding.claim or ""}
            and (self.where is None or _classes(self.where) == _classes(" + ".join(finding.where)))
            and (self.plan is None or _canonical(self.plan) == finding.plan)
        )

    def __str__(self) -> str:
        named = (f"{key} {value!r}" for key, value in self._asdict().items() if value and key in _NAMING)
        return ", ".join((self.check, *named))


def _classes(where: str) -> list[str]:
    return sorted("".join(where.split()).split("+"))


def _canonical(plan: str) -> str:
    try:
        return str(Plan.parse(plan))
    except PlanError:  # the entry then matches nothing, and is reported as stale
        return plan


def apply_baseline(report: Report, baseline: Iterable[Known], today: date) -> Report:
    """Mark the findings that the baseline lists as known, so that they do not fail the run.

    An expired entry that still matches fails the `baseline` gate. An entry that matches nothing although its
    scenarios ran to completion is reported without failing.
    """
    known = list(baseline)
    scenarios = tuple(_mark_known(scenario, known, today) for scenario in report.scenarios)
    gates = (*report.gates, *_baseline_gates(known, report.scenarios, today))
    return report.model_copy(update={"scenarios": scenarios, "gates": gates})


def still_needed(baseline: Iterable[Known], report: Report, today: date) -> list[Known]:
    """Drop the entries that have expired, or match nothing although their scenarios ran to completion."""
    return [one for one in baseline if not _is_obsolete(one, report.scenarios, today)]


def _is_obsolete(known: Known, scenarios: tuple[ScenarioPart, ...], today: date) -> bool:
    about = [scenario for scenario in scenarios if known.covers(scenario.name)]
    if any(known.fits(finding, part.name) for part in about for finding in part.findings):
        return known.expires < today
    return bool(about) and all(_is_exhaustive(part, known) for part in about)


def _mark_known(scenario: ScenarioPart, known: list[Known], today: date) -> ScenarioPart:
    valid = [one for one in known if one.expires >= today]
    findings = tuple(_with_reason(finding, scenario.name, valid) for finding in scenario.findings)
    known_keys = {finding_key(finding) for finding in findings if finding.known is not None}
    if not known_keys:
        return scenario
    values: dict[str, Any] = {"findings": findings}
    values["surplus"] = tuple(text for text in scenario.surplus if text not in known_keys)
    if scenario.expected_met is not None:
        values["expected_met"] = not values["surplus"] and not scenario.missing
    marked = scenario.model_copy(update=values)
    return marked.model_copy(update={"exit_code": exit_code(marked)})


def _with_reason(finding: FindingPart, name: str, known: list[Known]) -> FindingPart:
    entry = next((one for one in known if one.fits(finding, name)), None)
    return finding if entry is None else finding.model_copy(update={"known": entry.reason})


def _baseline_gates(
    known: list[Known], scenarios: tuple[ScenarioPart, ...], today: date
) -> Iterator[GatePart]:
    for one in known:
        about = [scenario for scenario in scenarios if one.covers(scenario.name)]
        found = any(one.fits(finding, part.name) for part in about for finding in part.findings)
        if found and one.expires < today:
            text = f"baseline: {one} expired on {one.expires} and is still found. Mend it, or look at it anew"
            yield GatePart(gate="baseline", passed=False, text=text)
        if not found and about and all(_is_exhaustive(part, one) for part in about):
            text = f"baseline: {one} is no longer found. {_stale_entry_advice(one, about)}"
            yield GatePart(gate="baseline", passed=True, text=text)


def _stale_entry_advice(known: Known, about: list[ScenarioPart]) -> str:
    """Advise on an entry that matches nothing. Its check or plan may only be misspelt."""
    try:
        Plan.parse(known.plan or "")
    except PlanError as error:
        return f"Its plan cannot be read: {error}"
    checks = {row.check for scenario in about for row in scenario.checks}
    if checks and known.check not in checks and (near := get_close_matches(known.check, checks, n=1)):
        return f"There is no such check here. Did you mean {near[0]!r}?"
    return "Take the entry out"


def _is_exhaustive(scenario: ScenarioPart, known: Known) -> bool:
    """Return whether the absence of an entry's finding from this scenario is conclusive."""
    cut = scenario.replayed is not None or scenario.shard is not None
    if cut or scenario.errors or not is_at_least(scenario.level, known.level or "strict"):
        return False
    has_one_fault = known.where is not None and len(_classes(known.where)) == 1
    return not any(row.unfinished or (row.after_failure and not has_one_fault) for row in scenario.tally)
