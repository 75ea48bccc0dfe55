"""Render a report for the terminal: headlines, finding cards and the table of scenarios."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from io import StringIO
from typing import Final

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.table import Table
from rich.text import Text

from sagaproof._printable import printable
from sagaproof._report.build.tally import skip_reason
from sagaproof._report.findings import group_by_run
from sagaproof._report.formatting import group_by_message, plural
from sagaproof._report.problems import problems_of
from sagaproof._report.schema import Report, ScenarioPart
from sagaproof._report.text.card import card, problem_card, replay_lines
from sagaproof._report.text.undo_coverage import code_lines
from sagaproof._search.levels import next_level

__all__ = [
    "EscapingConsole",
    "as_text",
    "count_text",
    "effort_text",
    "gaps_text",
    "headline",
    "level_line",
    "print_scenario",
    "print_summary",
    "problems_text",
    "sometimes_lines",
    "tally_line",
    "warning_lines",
]

_COLOURS: Final = {
    "clean": "green",
    "findings": "red",
    "incomplete": "yellow",
    "error": "bold red",
    "empty": "dim",
}


class EscapingConsole(Console):
    """A console that escapes control characters instead of passing them to the terminal."""

    def render(self, renderable: RenderableType, options: ConsoleOptions | None = None) -> Iterable[Segment]:
        """Render as usual, and escape the text."""
        for segment in super().render(renderable, options):
            escaped = printable(segment.text, self.encoding)
            yield segment if segment.control else segment._replace(text=escaped)


def headline(scenario: ScenarioPart) -> str:
    """Return a line like `1 problem from 2 findings in 281 runs`, followed by the tally and the gaps."""
    if scenario.status == "empty":
        return f"nothing to run: {tally_line(scenario)}"
    found, effort = count_text(scenario), effort_text([scenario])
    result = f"{'incomplete: ' if scenario.status == 'incomplete' else ''}{found} in {effort}"
    if scenario.status == "error":
        result = f"harness error after {effort}" + (f", with {found}" if scenario.findings else "")
    return f"{result} ({tally_line(scenario)}){gaps_text(scenario)}"


def effort_text(scenarios: Sequence[ScenarioPart]) -> str:
    """Return a phrase like `281 runs`, `200 generated examples`, or both."""
    runs = [one.runs for one in scenarios if one.examples is None]
    examples = [one.examples for one in scenarios if one.examples is not None]
    parts = [plural(sum(runs), "run")] if runs or not examples else []
    return " and ".join([*parts, *([plural(sum(examples), "generated example")] if examples else [])])


def count_text(scenario: ScenarioPart) -> str:
    """Return a phrase like `2 problems (1 known) from 9 findings`."""
    problems = problems_of(scenario)
    if not problems:
        return "no problems"
    known = sum(problem.known is not None for problem in problems)
    count = plural(len(problems), "problem") + (f" ({known} known)" if known else "")
    return f"{count} from {plural(len(scenario.findings), 'finding')}"


def gaps_text(scenario: ScenarioPart) -> str:
    """Return a suffix like `; gaps: database writes`, or "" if nothing went unchecked."""
    return f"; gaps: {', '.join(scenario.unchecked)}" if scenario.unchecked else ""


def level_line(scenario: ScenarioPart) -> str:
    """Name the level that a campaign passed and what the next one adds, or return "" if there is none."""
    above = next_level(scenario.level)
    if above is None or scenario.status != "clean" or scenario.replayed is not None:
        return ""
    flag = "--saga-level=" if "::" in scenario.name else "--level "
    return f"passed at level {scenario.level}. Level {above.name} adds {above.adds}: {flag}{above.name}"


def warning_lines(scenario: ScenarioPart) -> list[str]:
    """Return a line for each warning, with the plan that shows it."""
    return [f"warning: {one.text} ({one.plan or 'no fault'})" for one in scenario.warnings]


def tally_line(scenario: ScenarioPart) -> str:
    """Sum the tally into a line like `all 412 plans with up to 2 faults: 281 run, 131 pruned`."""
    tried = [row for row in scenario.tally if row.attempted]
    if not tried:
        return "nothing was attempted"
    depth = f"with up to {plural(tried[-1].k, 'fault')}" if tried[-1].k else "without faults"
    if scenario.examples is not None:
        return f"a random sample of the plans {depth}"
    if scenario.status == "empty":
        return f"{_shard_prefix(scenario)}empty: all plans {depth} belong to other shards"
    reachable, run, pruned, skipped = (
        sum(getattr(row, name) for row in tried) for name in ("reachable", "run", "pruned", "skipped")
    )
    parts = [f"{run} run"]
    parts += [f"{pruned} pruned"] if pruned else []
    parts += (
        [f"{skipped} skipped{skip_reason(skipped, sum(row.after_failure for row in tried))}"]
        if skipped
        else []
    )
    plans = plural(reachable, "plan")
    if any(row.bound == "lower" for row in tried):
        plans = f"at least {plans}"
    if not all(row.complete for row in tried):
        plans = f"not complete, {plans}"
    elif reachable > 1:
        plans = f"all {plans}"
    differ = sum(row.mismatched for row in tried)
    audit = f", audit: {differ} of {sum(row.audited for row in tried)} differ" if differ else ""
    return f"{_shard_prefix(scenario)}{plans} {depth}: {', '.join(parts)}{audit}"


def _shard_prefix(scenario: ScenarioPart) -> str:
    if scenario.shard is None:
        return ""
    numbers = ", ".join(map(str, scenario.shard.parts))
    return f"shard {numbers} of {scenario.shard.of}, "


def _in_red(line: str, *, from_: str) -> Text:
    """Colour the rest of the line after the separator that starts `from_`."""
    text = Text(line)
    if from_ in line:
        text.stylize("bold red", line.index(from_) + 2)
    return text


def sometimes_lines(scenario: ScenarioPart) -> list[str]:
    """Return a line like `sometimes 14 of 17 reached; not reached: ...`, or none if no assertion applies."""
    missed = [one for one in scenario.sometimes if one.state == "not reached"]
    reached = sum(one.state == "reached" for one in scenario.sometimes)
    if not missed and not reached:
        return []
    line = f"sometimes {reached} of {reached + len(missed)} reached"
    if missed:
        line += "; not reached: " + ", ".join(
            f"{one.sometimes} ({one.best}/{len(one.stages)})" for one in missed
        )
    return [line]


def problems_text(scenario: ScenarioPart, *, width: int = 100, in_full: bool = False) -> list[str]:
    """Render each problem as a card, or as a line if the baseline accepts it. `in_full` adds all findings."""
    problems = problems_of(scenario)
    lines: list[str] = []
    for problem in problems:
        if problem.known is None:
            lines += ["", *problem_card(problem, width=width)]
    if known := [problem for problem in problems if problem.known is not None]:
        lines += ["", " accepted by the baseline:"]
        lines += [f"   {problem.title} [{problem.id}]  ({problem.known})" for problem in known]
    if lines and any(row.after_failure for row in scenario.tally):
        lines += ["", " A failing plan gets no second fault, so a fix may reveal another problem."]
    groups = group_by_run(finding for finding in scenario.findings if finding.known is None)
    if in_full and groups:
        lines += ["", " all findings:"]
        for group in groups:
            lines += ["", *card(group.lead, group.also, width=width)]
    return lines


def print_summary(report: Report, console: Console) -> None:
    """Print the table of scenarios, followed by errors, gates, conflicts and notes."""
    table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="bold")
    table.add_column("scenario", overflow="fold")
    table.add_column("status", no_wrap=True)
    table.add_column("problems", justify="right", no_wrap=True)
    table.add_column("findings", justify="right", no_wrap=True)
    table.add_column("expected", no_wrap=True)
    table.add_column("tally", overflow="fold")
    for scenario in report.scenarios:
        is_open = scenario.expected_met is None or scenario.status == "empty"
        met = "-" if is_open else "met" if scenario.expected_met else "NOT MET"
        table.add_row(
            Text(scenario.name),
            Text(scenario.status, style=_COLOURS[scenario.status] if is_open else ""),
            str(len(problems_of(scenario))),
            str(len(scenario.findings)),
            Text(met, style={"met": "green", "NOT MET": "bold red"}.get(met, "")),
            _in_red(tally_line(scenario) + gaps_text(scenario), from_=", audit: "),
        )
    if report.scenarios:
        console.print(table)
    for line in _closing_lines(report):
        console.print(Text(line), soft_wrap=True)


def print_scenario(scenario: ScenarioPart, console: Console, *, in_full: bool = False) -> None:
    """Print a scenario's headline, problems and tally, and with `in_full` all its findings."""
    console.print(Text.assemble((scenario.name, "bold"), " - ", headline(scenario)), soft_wrap=True)
    lines = problems_text(scenario, width=console.width, in_full=in_full)
    if scenario.replayed is not None and not scenario.findings:
        lines += replay_lines(scenario.replayed, width=console.width)
    footer = [*(row.text for row in scenario.tally), *sometimes_lines(scenario), *code_lines([scenario.code])]
    everywhere = (left for left in scenario.excluded if left.operation == "*")
    footer += [f"excluded everywhere: {left.fault} ({left.reason})" for left in everywhere]
    for line in (*lines, "", *(f" {line}" for line in footer)):
        console.print(Text(line), soft_wrap=True)


def as_text(report: Report, *, width: int = 100) -> str:
    """Return the console output with all findings, without colour or trailing spaces."""
    console = EscapingConsole(
        file=StringIO(),
        width=width,
        color_system=None,
        force_terminal=False,
        legacy_windows=False,
        highlight=False,
    )
    for scenario in report.scenarios:
        print_scenario(scenario, console, in_full=True)
        console.print()
    print_summary(report, console)
    assert isinstance(console.file, StringIO)
    return "\n".join(line.rstrip() for line in console.file.getvalue().splitlines()) + "\n"


def _closing_lines(report: Report) -> Iterator[str]:
    yield from (f"error: {problem}" for problem in report.problems)
    for gate in report.gates:
        yield f"{'gate' if gate.passed else 'gate not passed'}: {gate.text}"
    yield from (f"conflict: {conflict.line}" for conflict in report.conflicts)
    for scenario in report.scenarios:
        for word, texts in (
            ("harness error", scenario.errors),
            ("incomplete", scenario.incomplete),
            ("expected but not found", scenario.missing),
            ("found but not expected", scenario.surplus),
        ):
            yield from (f"{scenario.name}: {word}: {text}" for text in texts)
    notes = group_by_message(
        (scenario.name, note) for scenario in report.scenarios for note in scenario.notes
    )
    yield from (f"{names}: note: {note}" for names, note in notes)
    for lines_of in (warning_lines, lambda scenario: filter(None, [level_line(scenario)])):
        lines = group_by_message((one.name, line) for one in report.scenarios for line in lines_of(one))
        yield from (f"{names}: {line}" for names, line in lines)
