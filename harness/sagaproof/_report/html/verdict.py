"""The verdict on one scenario. It is a pass only if a check has judged some run."""

from sagaproof._report.findings import new_findings
from sagaproof._report.schema import CheckPart, ScenarioPart
from sagaproof._report.text.checked import judged_runs


def verdict(scenario: ScenarioPart) -> str:
    """Return the status of a scenario, taking its baseline and expected findings into account."""
    if scenario.status in {"error", "empty"}:
        return scenario.status
    if scenario.expected_met is False:
        return "not as expected"
    if scenario.status == "findings" and scenario.expected_met is None and new_findings(scenario):
        return "failed"
    if scenario.status == "incomplete" or (scenario.status == "findings" and scenario.incomplete):
        return "incomplete"
    if scenario.status == "findings":
        return "as expected" if scenario.expected_met else "known problems"
    return _clean_verdict(scenario)


def _clean_verdict(scenario: ScenarioPart) -> str:
    if not is_judged(scenario):
        return "not checked"
    return "as expected" if scenario.expected_met else "passed"


def is_judged(scenario: ScenarioPart) -> bool:
    """Return whether some check had something to decide in some run."""
    return any(map(judged_runs, _checks_without_rules(scenario)))


def level_of(scenario: ScenarioPart) -> str:
    """Return the level of a scenario, or "" if the checks of no level were applied."""
    return scenario.level if _checks_without_rules(scenario) else ""


def has_only_rules(scenario: ScenarioPart) -> bool:
    """Return whether a scenario has a result without any check, which it then owes to an audit's rules."""
    return scenario.status in {"clean", "findings"} and not _checks_without_rules(scenario)


def _checks_without_rules(scenario: ScenarioPart) -> list[CheckPart]:
    """A stored audit lists its rules among the checks, and counts only the runs that violated them."""
    return [one for one in scenario.checks if one.held or one.not_reached or not one.violated]
