"""Render a report as a Markdown summary for a pull request."""

import re
from collections.abc import Iterator
from math import inf
from typing import Final

from sagaproof._checks.mistakes import SEVERITIES
from sagaproof._report.failure_table import HEADINGS, cells_of, leftovers_text
from sagaproof._report.findings import unmet_expectations
from sagaproof._report.formatting import one_line, plural, printable
from sagaproof._report.problems import new_problems, problems_of
from sagaproof._report.schema import ProblemPart, Report, ScenarioPart
from sagaproof._report.text.card import place_of
from sagaproof._report.text.checked import report_line
from sagaproof._report.text.lines import effort_text, gaps_text, tally_line
from sagaproof._report.tool_table import TOOL_HEADINGS, tool_cells

BYTES_MAX: Final = 60_000
"""Well below GitHub's limit of 1 MiB per step summary, which other commands share."""

_RESERVED_BYTES: Final = 200  # for the line that counts the omitted problems
_ROWS_MAX: Final = 100
_SPECIAL: Final = re.compile(r"([\\`*_\[\]|~>]|^[#+-])")


def as_markdown(report: Report, *, bytes_max: int = BYTES_MAX, has_all_rows: bool = False) -> str:
    """Render the summary, dropping and counting the least harmful problems that exceed `bytes_max`.

    The failure tables get the room that is left, unless it `has_all_rows`. User data is escaped.
    """
    text = "\n".join([_headline(report), "", *_checked(report), *_table(report), *_remarks(report)]) + "\n"
    ranked = sorted(
        ((problem, scenario) for scenario in report.scenarios for problem in new_problems(scenario)),
        key=lambda pair: SEVERITIES.index(pair[0].severity),
    )
    for number, (problem, scenario) in enumerate(ranked):
        block = "\n".join(_block(problem, scenario)) + "\n"
        if len((text + block).encode()) + _RESERVED_BYTES > bytes_max:
            text += f"\n... and {plural(len(ranked) - number, 'more problem')}.\n"
            break
        text += block
    room = inf if has_all_rows else bytes_max - _RESERVED_BYTES - len(text.encode())
    return text + _failure_tables(report, room)


def _failure_tables(report: Report, bytes_left: float) -> str:
    """Render the rows that fit, and count the others."""
    text, rows_left = "", sum(len(scenario.failures) for scenario in report.scenarios)
    for scenario in report.scenarios:
        head = f"\n**Failure table of {_code(scenario.name)}**\n\n| {' | '.join(HEADINGS)} | Replay |\n"
        head += "| --- | --- | --- | --- | --- |\n"
        if scenario.tools:
            lines = [
                TOOL_HEADINGS,
                ["---"] * len(TOOL_HEADINGS),
                *(map(_escaped, tool_cells(one)) for one in scenario.tools),
            ]
            table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
            head = f"\n**Write tools of {_code(scenario.name)}**\n\n{table}{head}"
        for row in scenario.failures:
            line = f"{head}| {' | '.join(map(_escaped, cells_of(row)))} | {_code(row.replay or row.plan)} |\n"
            bytes_left -= len(line.encode())
            if bytes_left < 0:
                return (
                    f"{text}\nThe HTML and JSON reports have {plural(rows_left, 'more row')} of failures.\n"
                )
            text, head, rows_left = text + line, "", rows_left - 1
    return text


def _headline(report: Report) -> str:
    failing = sum(scenario.exit_code != 0 for scenario in report.scenarios)
    found = sum(len(new_problems(scenario)) for scenario in report.scenarios)
    many = f"{failing} of {len(report.scenarios)} scenarios failed, " if failing else ""
    effort = effort_text(report.scenarios)
    if not found and any(scenario.status == "error" for scenario in report.scenarios):
        return f"## sagaproof: {many}harness error after {effort}"
    return f"## sagaproof: {many}{plural(found, 'problem') if found else 'no problems'} in {effort}"


def _checked(report: Report) -> list[str]:
    line = report_line(report.scenarios)
    return [f"{line[0].upper()}{line[1:]}.", ""] if line else []


def _table(report: Report) -> Iterator[str]:
    if not report.scenarios:
        return
    yield "| scenario | level | status | problems | cells covered | plans |"
    yield "| --- | --- | --- | --- | --- | --- |"
    for one in report.scenarios[:_ROWS_MAX]:
        problems = problems_of(one)
        known = sum(problem.known is not None for problem in problems)
        found = f"{len(problems)}" + (f" ({known} known)" if known else "")
        cells = f"{one.cells.covered} of {one.cells.coverable}"
        plans = _escaped(tally_line(one) + gaps_text(one))
        yield f"| {' | '.join((_code(one.name), one.level, _status(one), found, cells, plans))} |"
    if len(report.scenarios) > _ROWS_MAX:
        yield f"\n... and {len(report.scenarios) - _ROWS_MAX} more scenarios."


def _status(scenario: ScenarioPart) -> str:
    if scenario.status == "findings" and scenario.exit_code == 0 and scenario.expected_met is None:
        return "known problems"
    if scenario.expected_met is None or scenario.status in {"error", "empty"}:
        return scenario.status
    return "as expected" if scenario.expected_met else "not as expected"


def _remarks(report: Report) -> Iterator[str]:
    texts = [f"{'✔' if gate.passed else '✘'} {gate.text}" for gate in report.gates]
    texts += [f"✘ error: {problem}" for problem in report.problems]
    texts += [f"✘ conflict: {conflict.line}" for conflict in report.conflicts]
    for one in report.scenarios:
        words = [*(f"harness error: {error}" for error in one.errors)]
        words += [*(f"gap: {text}" for text in one.incomplete), *unmet_expectations(one)]
        texts += [f"✘ {one.name}: {text}" for text in words]
        texts += [f"{one.name}: warning: {warning.text} [{warning.kind}]" for warning in one.warnings]
    if leftovers := leftovers_text(row for one in report.scenarios for row in one.failures):
        texts.insert(0, f"{leftovers}; see the failure tables")
    if texts:
        yield ""
        yield from (f"- {_escaped(text)}" for text in texts[:_ROWS_MAX])
    if len(texts) > _ROWS_MAX:
        yield f"- and {len(texts) - _ROWS_MAX} more"


def _block(problem: ProblemPart, scenario: ScenarioPart) -> Iterator[str]:
    yield f"\n### {problem.severity.capitalize()}: {_escaped(problem.title)}\n"
    yield f"{_code(problem.id)} in {_code(scenario.name)}: {_escaped(problem.example.says)}\n"
    for place, source in {place_of(one): one.source for one in problem.locations}.items():
        yield f"- {_code(place)}{f' {_code(source)}' if source else ''}"
    for guess in problem.guesses:
        yield f"\n**Guess:** {_escaped(guess)}"
    if problem.fix:
        yield f"\n**Fix:** {_escaped(problem.fix)}"
    if problem.example.origin != "given":
        yield _code_block("python", problem.example.snippet.rstrip())
    yield _code_block("sh", f"{problem.example.replay}\n{problem.keep}".rstrip())


def _code_block(language: str, text: str) -> str:
    fence = _fence(text).ljust(3, "`")
    return f"\n{fence}{language}\n{printable(text)}\n{fence}"


def _fence(text: str) -> str:
    """Return a run of backticks longer than any in `text`."""
    return "`" * (max(map(len, re.findall("`+", text)), default=0) + 1)


def _code(text: str) -> str:
    """Format as inline code that is also safe in a table cell."""
    plain = one_line(text).replace("|", "\\|")
    fence = _fence(plain)
    room = " " if plain.startswith("`") or plain.endswith("`") else ""
    return f"{fence}{room}{plain}{room}{fence}"


def _escaped(text: str) -> str:
    """Put text on one line and neutralize Markdown, HTML and @-mentions."""
    line = one_line(text).replace("&", "&amp;").replace("<", "&lt;")
    return _SPECIAL.sub(r"\\\1", line).replace("@", "@<!-- -->")
