"""Render a report for the terminal: headlines, finding cards and the table of scenarios."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from io import StringIO
from typing import Final

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.table import Table
from rich.text import Text

from sagaproof._printable import printable
from sagaproof._report.formatting import group_by_message
from sagaproof._report.problems import problems_of
from sagaproof._report.schema import Report, ScenarioPart
from sagaproof._report.text.card import replay_lines
from sagaproof._report.text.lines import (
    gaps_text,
    headline,
    level_line,
    problems_text,
    sometimes_lines,
    tally_line,
    warning_lines,
)
from sagaproof._report.text.undo_coverage import code_lines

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


def _in_red(line: str, *, from_: str) -> Text:
    """Colour the rest of the line after the separator that starts `from_`."""
    text = Text(line)
    if from_ in line:
        text.stylize("bold red", line.index(from_) + 2)
    return text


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
