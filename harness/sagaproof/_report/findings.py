"""Classify findings as new or accepted, group them by run, and rank them."""

from collections.abc import Iterable
from typing import NamedTuple

from sagaproof._checks import catalogue
from sagaproof._report.schema import FindingPart, ScenarioPart


def finding_key(finding: FindingPart) -> str:
    """Return the identity of a finding as used in lists of expected findings: `check [where] claim`."""
    where = " + ".join(finding.where) or "no fault"
    return f"{finding.check} [{where}] {finding.claim or 'no claim'}"


def is_new(finding: FindingPart, scenario: ScenarioPart) -> bool:
    """Return whether a finding is neither in the baseline nor expected by its scenario."""
    if finding.known is not None:
        return False
    return scenario.expected_met is None or finding_key(finding) in scenario.surplus


def new_findings(scenario: ScenarioPart) -> tuple[FindingPart, ...]:
    """Return the findings that fail the scenario."""
    return tuple(finding for finding in scenario.findings if is_new(finding, scenario))


def exit_code(scenario: ScenarioPart) -> int:
    """Return the exit code: 3 for a harness error, 1 for new or missing findings, 2 if incomplete, else 0."""
    if scenario.errors or scenario.status == "error":
        return 3
    if new_findings(scenario) or scenario.missing:
        return 1
    return 2 if scenario.incomplete else 0


def unmet_expectations(scenario: ScenarioPart) -> list[str]:
    """Return a message for each expected finding that was not found."""
    return [f"expected but not found: {text}" for text in scenario.missing]


class Group(NamedTuple):
    """The findings of one run, led by the most informative check."""

    lead: FindingPart
    also: tuple[FindingPart, ...] = ()

    @property
    def replays(self) -> tuple[str, ...]:
        """The commands that reproduce all findings. A cross-run replay also shows the single-run ones."""
        compared = dict.fromkeys(one.replay for one in (self.lead, *self.also) if one.over_runs)
        return tuple(compared) or (self.lead.replay,)


def group_by_run(findings: Iterable[FindingPart]) -> tuple[Group, ...]:
    """Group findings by plan and script, in order of first appearance."""
    together: dict[tuple[str, str], list[FindingPart]] = {}
    for finding in findings:
        together.setdefault((finding.plan, finding.script), []).append(finding)
    ranked = (sorted(some, key=rank) for some in together.values())
    return tuple(Group(lead, tuple(also)) for lead, *also in ranked)


def rank(finding: FindingPart) -> tuple[int, str]:
    """Return the sort key that puts the most informative check first."""
    return catalogue.rank(finding.check)
