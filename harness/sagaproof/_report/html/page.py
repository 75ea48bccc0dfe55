"""Render the HTML report. It needs no network, and is readable without JavaScript and in print."""

from __future__ import annotations

import base64
import hashlib
import json
from collections import Counter
from collections.abc import Iterable, Mapping
from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple

from markupsafe import Markup
from pydantic import JsonValue

from sagaproof._report.build.cells import GLYPHS
from sagaproof._report.check_docs import effect_of
from sagaproof._report.html.finding import CardView, anchors, cards, worst
from sagaproof._report.html.grid import MEANINGS, grid_view
from sagaproof._report.html.overview import overview, verdict
from sagaproof._report.schema import (
    CheckPart,
    CodePart,
    FindingPart,
    Report,
    ScenarioPart,
    UndoCodePart,
    WorldRow,
)
from sagaproof._report.text.console import gaps_text, headline, tally_line
from sagaproof._report.text.undo_coverage import code_lines, ranges
from sagaproof._report.timeline.faults import meaning_of

if TYPE_CHECKING:
    from jinja2 import Environment

__all__ = ["CheckView", "as_html", "check_table", "code_view"]


_OPEN_MAX = 5


def as_html(report: Report) -> str:
    """Render the page. All user data is escaped, and only the page's own script may run."""
    pairs = zip(report.scenarios, anchors(report.scenarios), strict=True)
    views = [_scenario_view(number, *pair) for number, pair in enumerate(pairs, start=1)]
    every: list[CardView] = [card for view in views for card in view["cards"]]
    script = _script()
    template = _environment().get_template("report.html.jinja")
    return template.render(
        report=report,
        views=views,
        sums=overview(report),
        worst=worst(every),
        filters=_filters(report, every),
        script=Markup(script),  # noqa: S704  # our own file, with no report data in it
        script_hash=base64.b64encode(hashlib.sha256(script.encode()).digest()).decode(),
        open_max=_OPEN_MAX,
        states=[(GLYPHS[state], state.value, text) for state, text in MEANINGS.items()],
    )


@cache
def _environment() -> Environment:
    from jinja2 import Environment, PackageLoader, StrictUndefined  # noqa: PLC0415  # slow, and rarely used

    found = Environment(
        loader=PackageLoader("sagaproof._report.html"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    found.filters.update(value=value_text, here=final_lines, place=_file_names)
    found.filters.update(effect=effect_of, meaning=meaning_of)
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
    return {
        "anchor": f"s{number}",
        "part": scenario,
        "verdict": verdict(scenario),
        "headline": headline(scenario),
        "tally_line": tally_line(scenario) + gaps_text(scenario),
        "code": code_view(scenario.code),
        "checked": check_table(scenario.checks),
        "cards": cards(scenario, findings),
        "grid": grid_view(scenario.grid, findings, f"s{number}"),
        "tally": [(row, _shares(row.run, row.pruned, row.skipped)) for row in scenario.tally],
    }


def _filters(report: Report, every: list[CardView]) -> list[tuple[str, str, list[str]]]:
    """Return the label, key and values of each filter that has more than one value."""
    found = [
        ("scenario", "scenario", [scenario.name for scenario in report.scenarios if scenario.findings]),
        ("check", "checks", sorted(check for card in every for check in card.checks)),
        ("fault at", "broken", sorted(step for card in every for step in card.faulted_steps)),
        ("claim", "claim", sorted(card.lead.claim or "no claim" for card in every)),
        ("faults", "faults", sorted(str(len(card.lead.faults)) for card in every)),
        ("standing", "standing", sorted(card.classification for card in every)),
    ]
    return [(name, key, list(dict.fromkeys(values))) for name, key, values in found if len(set(values)) > 1]


def _shares(*counts: int) -> list[str]:
    """Return each count as a percentage of the sum."""
    whole = sum(counts) or 1
    return [f"{100 * count / whole:.2f}" for count in counts]


def _file_names(site: str) -> str:
    return " < ".join(part.rpartition("/")[2] for part in site.split(" < "))


class CheckView(NamedTuple):
    """The per-run counts of a check, and separately its cross-run verdict."""

    check: str
    state: str
    held: int
    violated: int
    not_reached: int
    over_runs: str


class CheckTable(NamedTuple):
    """The applicable checks and the names of the others. `compared` is true if any is a cross-run check."""

    rows: tuple[CheckView, ...]
    others: tuple[str, ...]
    compared: bool


def check_table(checks: Iterable[CheckPart]) -> CheckTable:
    """Build the table of a scenario's checks."""
    every = tuple(checks)
    rows = tuple(_check_view(one) for one in every if one.state != "not applicable")
    others = tuple(one.check for one in every if one.state == "not applicable")
    return CheckTable(rows, others, any(row.over_runs for row in rows))


def _check_view(one: CheckPart) -> CheckView:
    runs = Counter({"held": one.held, "violated": one.violated, "not reached": one.not_reached})
    runs.subtract(filter(None, (one.over_runs,)))
    return CheckView(
        one.check, one.state, runs["held"], runs["violated"], runs["not reached"], one.over_runs or ""
    )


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


class Line(NamedTuple):
    """A line of a value, and whether it differs from the fault-free run."""

    text: str
    differs: bool


def value_text(value: JsonValue) -> str:
    """Format a value with one field per line, and None as the empty set."""
    return "\n".join(_value_lines(value))


def final_lines(row: WorldRow) -> list[Line]:
    """Format the final value. Lines are marked only if both it and the fault-free value are records."""
    lines = _value_lines(row.after)
    both = isinstance(row.after, dict) and isinstance(row.fault_free, dict)
    others = set(_value_lines(row.fault_free)) if both else set(lines)
    return [Line(line, line not in others) for line in lines]


def _value_lines(value: JsonValue) -> list[str]:
    if value is None:
        return ["∅"]
    if isinstance(value, dict):
        return [f"{name}: {_compact(inner)}" for name, inner in value.items() if inner is not None]
    return [_compact(value)]


def _compact(value: JsonValue) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
