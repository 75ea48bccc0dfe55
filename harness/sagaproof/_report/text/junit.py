"""Render a report as JUnit XML, with a suite per scenario and a test case per problem and per check."""

import re
from collections.abc import Iterable, Sequence
from typing import Final
from xml.etree import ElementTree as ET

from sagaproof._printable import printable
from sagaproof._report.findings import is_new, unmet_expectations
from sagaproof._report.problems import new_problems
from sagaproof._report.schema import CheckPart, FindingPart, ProblemPart, Report, ScenarioPart
from sagaproof._report.text.card import card, problem_card
from sagaproof._report.text.checked import is_unfinished
from sagaproof._report.text.lines import headline

_WIDTH: Final = 100
_CARDS_MAX: Final = 5
# Characters that XML 1.0 forbids even when escaped.
_ILLEGAL: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


def as_junit(report: Report) -> str:
    """Return the XML as Jenkins and GitLab read it, without custom elements.

    New problems come first, as failures. A check with a new finding is a failure too, and one that was never
    reached, or not searched to the end, is skipped. Harness errors and gaps are errors of the case
    `campaign`. Coverage figures are properties.
    """
    root = ET.Element("testsuites", name="sagaproof")
    for scenario in report.scenarios:
        root.append(_suite(scenario))
    if report.problems or report.gates:
        root.append(_report_suite(report))
    for name in ("tests", "failures", "errors"):
        root.set(name, str(sum(int(suite.get(name, "0")) for suite in root)))
    ET.indent(root, " ")
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{ET.tostring(root, encoding="unicode")}\n'


def _suite(scenario: ScenarioPart) -> ET.Element:
    suite = ET.Element("testsuite", name=_xml_safe(scenario.name))
    if scenario.seconds is not None:
        suite.set("time", f"{scenario.seconds:.3f}")
    texts = {f"plans of {row.k} faults": row.text for row in scenario.tally}
    texts |= {} if scenario.examples is None else {"generated examples": str(scenario.examples)}
    texts["cells"] = f"{scenario.cells.covered} of {scenario.cells.coverable} covered"
    properties = ET.SubElement(suite, "properties")
    for name, value in texts.items():
        ET.SubElement(properties, "property", name=_xml_safe(name), value=_xml_safe(value))
    new = new_problems(scenario)
    suite.extend(_problem(problem, scenario) for problem in scenario.problems if problem in new)
    suite.append(_campaign(scenario))
    for check in scenario.checks:
        if check.state != "not applicable":
            suite.append(_check(check, scenario))
    return _with_counts(suite)


def _problem(problem: ProblemPart, scenario: ScenarioPart) -> ET.Element:
    case = _case(scenario.name, f"problem {problem.id}")
    failure = ET.SubElement(case, "failure", type=problem.severity, message=_xml_safe(problem.title))
    failure.text = _xml_safe("\n".join(problem_card(problem, width=_WIDTH)))
    return case


def _campaign(scenario: ScenarioPart) -> ET.Element:
    case = _case(scenario.name, "campaign")
    problems = [f"harness error: {text}" for text in scenario.errors]
    problems += [f"incomplete: {text}" for text in scenario.incomplete]
    _add_element(case, "error", problems)
    _add_element(case, "failure", unmet_expectations(scenario))
    ET.SubElement(case, "system-out").text = _xml_safe("\n".join((headline(scenario), *scenario.notes)))
    return case


def _check(check: CheckPart, scenario: ScenarioPart) -> ET.Element:
    case = _case(scenario.name, check.check)
    if check.state == "not reached":
        ET.SubElement(case, "skipped", message="no run reached this check")
        return case
    found = [finding for finding in scenario.findings if finding.check == check.check]
    failing = [finding for finding in found if is_new(finding, scenario)]
    if failing:
        failure = ET.SubElement(
            case, "failure", type=_xml_safe(check.check), message=_xml_safe(failing[0].says)
        )
        failure.text = _xml_safe("\n".join(_cards(failing, scenario)))
    elif found:
        accepted = (f"accepted: {one.says} ({one.known or 'expected'})" for one in found)
        ET.SubElement(case, "system-out").text = _xml_safe("\n".join(accepted))
    elif check.state == "held" and is_unfinished(scenario):
        ET.SubElement(case, "skipped", message="not violated so far, but the search is incomplete")
    return case


def _cards(findings: Sequence[FindingPart], scenario: ScenarioPart) -> Iterable[str]:
    for finding in findings[:_CARDS_MAX]:
        yield from ("", *card(finding, problems=scenario.problems, width=_WIDTH))
    if len(findings) > _CARDS_MAX:
        yield f"\n and {len(findings) - _CARDS_MAX} more, with the plan that shows each:"
        yield from (f"   {finding.plan or 'no fault'}" for finding in findings[_CARDS_MAX:])


def _report_suite(report: Report) -> ET.Element:
    """Build the suite for the problems and gates of the whole report."""
    suite = ET.Element("testsuite", name="sagaproof")
    if report.problems:
        case = _case("sagaproof", "report")
        _add_element(case, "error", report.problems)
        suite.append(case)
    for gate in report.gates:
        case = _case("sagaproof", gate.gate)
        _add_element(case, "failure", () if gate.passed else (gate.text,))
        suite.append(case)
    return _with_counts(suite)


def _case(group: str, name: str) -> ET.Element:
    return ET.Element("testcase", classname=_xml_safe(group), name=_xml_safe(name))


def _add_element(case: ET.Element, kind: str, texts: Sequence[str]) -> None:
    """Add all texts as one element, because viewers show only the first."""
    if texts:
        one = ET.SubElement(case, kind, type=kind, message=_xml_safe(texts[0]))
        one.text = _xml_safe("\n".join(texts))


def _with_counts(suite: ET.Element) -> ET.Element:
    cases = suite.findall("testcase")
    suite.set("tests", str(len(cases)))
    for attribute, kind in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
        suite.set(attribute, str(sum(case.find(kind) is not None for case in cases)))
    return suite


def _xml_safe(text: str) -> str:
    return printable(_ILLEGAL.sub(lambda match: f"\\u{ord(match[0]):04x}", text))
