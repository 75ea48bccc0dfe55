"""Render the HTML report. It needs no network, and is readable without JavaScript and in print."""

import base64
import hashlib
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Any

from markupsafe import Markup
lazy from jinja2 import Environment, PackageLoader, StrictUndefined

from sagaproof._checks.mistakes import SEVERITIES
from sagaproof._report.check_docs import effect_of, explain_command
from sagaproof._report.failure_table import HEADINGS, cells_of, leftovers_text
from sagaproof._report.formatting import group_by_message, plural, printable
from sagaproof._report.html.check_table import check_table
from sagaproof._report.html.coverage import coverage
from sagaproof._report.html.effect_text import plain_effect
from sagaproof._report.html.finding import CardView, anchors, cards, outcome_text
from sagaproof._report.html.grid import grid_view, state_label
from sagaproof._report.html.main_checks import main_checks
from sagaproof._report.html.overview import overview
from sagaproof._report.html.problem import ProblemView, by_impact, problem_views, short_places
from sagaproof._report.html.state import value_text
from sagaproof._report.html.verdict import has_only_rules, is_judged, level_of, verdict
from sagaproof._report.schema import CodePart, FindingPart, Report, ScenarioPart, UndoCodePart
from sagaproof._report.text.checked import is_unfinished
from sagaproof._report.text.lines import headline, level_line
from sagaproof._report.text.messages import notice_messages
from sagaproof._report.text.undo_coverage import code_lines, ranges
from sagaproof._report.timeline.faults import meaning_of
from sagaproof._report.tool_table import TOOL_HEADINGS, tool_cells
from sagaproof._sandbox.call_sites import with_slashes

_OPEN_MAX = 10


def as_html(report: Report) -> str:
    """Render the page. All user data is escaped, and only the page's own script may run."""
    pairs = zip(report.scenarios, anchors(report.scenarios), strict=True)
    views = [_scenario_view(number, *pair) for number, pair in enumerate(pairs, start=1)]
    every: list[CardView] = [card for view in views for card in view["cards"]]
    problems = by_impact(problem for view in views for problem in view["problems"])
    causes: dict[str, list[ProblemView]] = {card.anchor: [] for card in every}
    for problem in problems:
        for card in problem.cards:
            causes[card.anchor].append(problem)
    facets = {one.anchor: _facets(one, [one], one.cards) for one in problems}
    facets |= {one.anchor: _facets(one, causes[one.anchor], [one]) for one in every}
    script = _script()
    template = _environment().get_template("report.html.jinja")
    page = template.render(
        report=report,
        views=views,
        sums=overview(report),
        problems=problems,
        short_places=short_places(place for problem in problems for place in problem.sources),
        causes=causes,
        facets=facets,
        filters=_filters(facets.values()),
        passes=_passed_levels(report.scenarios),
        main_checks=main_checks(report, problems),
        cards=every,
        script=Markup(script),  # noqa: S704  # our own file, with no report data in it
        script_hash=base64.b64encode(hashlib.sha256(script.encode()).digest()).decode(),
        failure_headings=HEADINGS,
        leftovers=leftovers_text(row for one in report.scenarios for row in one.failures),
        open_max=_OPEN_MAX,
    )
    return printable(page.replace("\u2028", "&#x2028;").replace("\u2029", "&#x2029;"))  # harmless in a page


@cache
def _environment() -> Environment:
    found = Environment(
        loader=PackageLoader("sagaproof._report.html"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    found.filters.update(value=value_text, outcome=outcome_text, place=_file_names, plural=plural)
    found.filters.update(effect=effect_of, explain=explain_command, meaning=meaning_of, label=state_label)
    found.filters.update(level=level_of, plain=plain_effect)
    return found


@cache
def _script() -> str:
    """Load the page's JavaScript verbatim, since its braces are not template syntax."""
    environment = _environment()
    assert environment.loader is not None
    return environment.loader.get_source(environment, "report.js")[0]


def _scenario_view(
    number: int, scenario: ScenarioPart, findings: Mapping[str, FindingPart]
) -> dict[str, Any]:
    anchor, runs = f"s{number}", cards(scenario, findings)
    return {
        "anchor": anchor,
        "part": scenario,
        "verdict": verdict(scenario),
        "headline": headline(scenario),
        "has_only_rules": has_only_rules(scenario),
        "coverage": coverage([scenario]),
        "messages": notice_messages(scenario, verbose=True),
        "code": code_view(scenario.code),
        "checked": check_table(scenario.checks, is_unfinished=is_unfinished(scenario)),
        "problems": problem_views(scenario, runs, anchor),
        "cards": runs,
        "failures": [(row, cells_of(row)) for row in scenario.failures],
        "tools": [TOOL_HEADINGS, *map(tool_cells, scenario.tools)] if scenario.tools else [],
        "leftovers": leftovers_text(scenario.failures),
        "grid": grid_view(scenario.grid, findings, anchor, is_checked=is_judged(scenario)),
        "tally": [
            (row, _shares(row.run, row.pruned, row.after_failure, row.skipped - row.after_failure))
            for row in scenario.tally
        ],
    }


def _passed_levels(scenarios: Iterable[ScenarioPart]) -> list[tuple[str, str]]:
    """Return each line about a level that was passed, after the names of its scenarios."""
    passes = (one for one in scenarios if verdict(one) in {"passed", "as expected"})
    return group_by_message((one.name, line) for one in passes if (line := level_line(one)))


def _facets(
    one: ProblemView | CardView, problems: Sequence[ProblemView], runs: Sequence[CardView]
) -> dict[str, list[str]]:
    """Return the values by which each filter selects a problem or a finding card."""
    findings = [finding for _, finding in one.findings]
    return {
        "scenario": [one.scenario],
        "severity": sorted({problem.part.severity for problem in problems}),
        "status": [one.classification],
        "problem": sorted({problem.part.id for problem in problems}),
        "fault at": sorted({where.partition("/")[0] for finding in findings for where in finding.where}),
        "outcome": sorted({finding.claim or "none" for finding in findings}),
        "faults": sorted({str(len(card.lead.faults)) for card in runs}),
    }


def _filters(facets: Iterable[Mapping[str, list[str]]]) -> dict[str, list[str]]:
    """Return the values of each filter that has more than one."""
    found: dict[str, set[str]] = {}
    for name, values in (item for one in facets for item in one.items()):
        found.setdefault(name, set()).update(values)
    return {
        name: [one for one in SEVERITIES if one in values] if name == "severity" else sorted(values)
        for name, values in found.items()
        if len(values) > 1
    }


def _shares(*counts: int) -> list[str]:
    """Return each count as a percentage of the sum."""
    whole = sum(counts) or 1
    return [f"{100 * count / whole:.2f}" for count in counts]


def _file_names(site: str) -> str:
    return " < ".join(with_slashes(part).rpartition("/")[2] for part in site.split(" < "))


def code_view(part: CodePart | None) -> dict[str, Any] | None:
    """Return the summary lines and per-function rows for compensation coverage, if it was measured."""
    return None if part is None else {"lines": code_lines([part]), "rows": list(map(_code_row, part.undos))}


def _code_row(undo: UndoCodePart) -> dict[str, object]:
    ran = [line.line for line in undo.lines]
    plans = [line.plan for line in undo.lines if line.plan]
    return {
        "file": undo.file,
        "function": undo.function,
        "ran": len(ran),
        "statements": len(ran) + len(undo.missing),
        "faults": len({fault for line in undo.lines for fault in line.faults}),
        "missing": ranges(undo.missing, ran),
        "plan": min(plans, key=lambda plan: (plan.count(","), len(plan), plan), default=""),
    }
