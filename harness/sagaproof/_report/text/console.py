"""Render a report for the terminal: headlines, finding cards and the table of scenarios."""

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
from sagaproof._report.text.checked import checked_by, checked_line, report_line
from sagaproof._report.text.lines import (
    gaps_text,
    headline,
    level_line,
    problems_text,
    sometimes_lines,
    tally_line,
)
from sagaproof._report.text.messages import effect_warnings, gap_names, notice_messages
from sagaproof._report.text.trace import replay_lines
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


def print_summary(report: Report, console: Console, *, verbose: bool = False) -> None:
    """Print the table of scenarios, followed by errors, gates, gaps, warnings and what was checked."""
    columns = ["scenario", "status", "problems", "expected", "runs"]
    if verbose:
        columns = ["scenario", "status", "problems", "findings", "expected", "tally"]
    elif any(map(gap_names, report.scenarios)):
        columns.append("gaps")
    table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="bold")
    for name in columns:
        if name in {"scenario", "tally", "gaps"}:
            table.add_column(name, overflow="fold")
        else:
            table.add_column(
                name, no_wrap=True, justify="left" if name in {"status", "expected"} else "right"
            )
    for scenario in report.scenarios:
        cells = _cells(scenario)
        table.add_row(*(cells[name] for name in columns))
    if report.scenarios:
        console.print(table)
    for line in _closing_lines(report, verbose=verbose):
        console.print(Text(line), soft_wrap=True)


def _cells(scenario: ScenarioPart) -> dict[str, Text]:
    # If a scenario has expected findings, the colour says whether they were met instead of its status.
    status = Text("problems" if scenario.status == "findings" else scenario.status)
    if scenario.expected_met is None or scenario.status == "empty":
        status.stylize(_COLOURS[scenario.status])
        expected = Text("-")
    elif scenario.expected_met:
        expected = Text("met", style="green")
    else:
        expected = Text("NOT MET", style="bold red")
    return {
        "scenario": Text(scenario.name),
        "status": status,
        "problems": Text(str(len(problems_of(scenario)))),
        "findings": Text(str(len(scenario.findings))),
        "expected": expected,
        "runs": Text(str(scenario.runs)),
        "gaps": Text(", ".join(gap_names(scenario))),
        "tally": _in_red(tally_line(scenario) + gaps_text(scenario), from_=", audit: "),
    }


def print_scenario(scenario: ScenarioPart, console: Console, *, verbosity: int = 0) -> None:
    """Print a scenario's headline and problems. `verbosity` 1 adds the tally, and 2 all findings."""
    title = headline(scenario, verbose=verbosity > 0)
    console.print(Text.assemble((scenario.name, "bold"), " - ", title), soft_wrap=True)
    lines = problems_text(scenario, width=console.width, verbosity=verbosity)
    if scenario.replayed is not None and not scenario.findings:
        lines += replay_lines(scenario.replayed, width=console.width)
    footer = code_lines([scenario.code])
    if verbosity:
        footer = [*(row.text for row in scenario.tally), *sometimes_lines(scenario), *footer]
        everywhere = (left for left in scenario.excluded if left.operation == "*")
        footer += [f"excluded everywhere: {left.fault} ({left.reason})" for left in everywhere]
    if footer:
        lines += ["", *(f" {line}" for line in footer)]
    for line in lines:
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
        print_scenario(scenario, console, verbosity=2)
        console.print()
    print_summary(report, console, verbose=True)
    assert isinstance(console.file, StringIO)
    return "\n".join(line.rstrip() for line in console.file.getvalue().splitlines()) + "\n"


def _closing_lines(report: Report, *, verbose: bool) -> Iterator[str]:
    yield from (f"error: {problem}" for problem in report.problems)
    for gate in report.gates:
        yield f"{'gate' if gate.passed else 'gate not passed'}: {gate.text}"
    yield from (f"conflict: {conflict.line}" for conflict in report.conflicts)
    for scenario in report.scenarios:
        for word, texts in (
            ("harness error", scenario.errors),
            ("gap", scenario.incomplete),
            ("expected but not found", scenario.missing),
            ("found but not expected", scenario.surplus),
        ):
            yield from (f"{scenario.name}: {word}: {text}" for text in texts)
    messages = []
    for scenario in report.scenarios:
        own = [*notice_messages(scenario, verbose=verbose), *effect_warnings(scenario, verbose=verbose)]
        messages += [(scenario.name, str(message)) for message in own]
    messages += [(scenario.name, level_line(scenario)) for scenario in report.scenarios]
    yield from (f"{names}: {line}" for names, line in group_by_message(messages) if line)
    for scenario in report.scenarios if verbose and len(report.scenarios) > 1 else ():
        if checked := checked_line([checked_by(scenario)]):
            yield f"{scenario.name}: {checked}"
    if total := report_line(report.scenarios):
        yield total
