"""Render a report as a Markdown summary for a pull request."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from sagaproof._report.findings import (
    Group,
    distinct_checks_first,
    group_by_run,
    new_findings,
    unmet_expectations,
    weak_steps,
)
from sagaproof._report.schema import Report, ScenarioPart
from sagaproof._report.text.console import gaps_text, tally_line

__all__ = ["BYTES_MAX", "as_markdown"]

BYTES_MAX: Final = 60_000
"""Well below GitHub's limit of 1 MiB per step summary, which other commands share."""

_RESERVED_BYTES: Final = 200  # for the line that counts the omitted findings
_WEAK_STEPS_MAX: Final = 5
_ROWS_MAX: Final = 100
_SPECIAL: Final = re.compile(r"([\\`*_\[\]|~>]|^[#+-])")


def as_markdown(report: Report, *, bytes_max: int = BYTES_MAX) -> str:
    """Render the summary, dropping and counting the findings that exceed `bytes_max`.

    User data is escaped.
    """
    lines = [_headline(report), "", *_table(report), *_problems(report), *_weak_steps(report)]
    text = "\n".join(lines) + "\n"
    blocks = list(_findings(report))
    for number, block in enumerate(blocks):
        if len((text + block).encode()) + _RESERVED_BYTES > bytes_max:
            left = len(blocks) - number
            return text + f"\n... and {left} more {'run' if left == 1 else 'runs'} with findings.\n"
        text += block
    return text


def _headline(report: Report) -> str:
    failing = sum(scenario.exit_code != 0 for scenario in report.scenarios)
    found = sum(len(new_findings(scenario)) for scenario in report.scenarios)
    runs = sum(scenario.runs for scenario in report.scenarios)
    many = f"{failing} of {len(report.scenarios)} scenarios to look at, "
    told = {0: "no finding", 1: "1 finding"}.get(found, f"{found} findings")
    return f"## sagaproof: {many if failing else ''}{told} in {runs} runs"


def _table(report: Report) -> Iterator[str]:
    if not report.scenarios:
        return
    yield "| scenario | status | findings | cells covered | plans |"
    yield "| --- | --- | --- | --- | --- |"
    for one in report.scenarios[:_ROWS_MAX]:
        known = sum(finding.known is not None for finding in one.findings)
        found = f"{len(one.findings)}" + (f" ({known} known)" if known else "")
        cells = f"{one.cells.covered} of {one.cells.coverable}"
        row = (_code(one.name), _status(one), found, cells, _escaped(tally_line(one) + gaps_text(one)))
        yield f"| {' | '.join(row)} |"
    if len(report.scenarios) > _ROWS_MAX:
        yield f"\n... and {len(report.scenarios) - _ROWS_MAX} more scenarios."


def _status(scenario: ScenarioPart) -> str:
    if scenario.status == "findings" and scenario.exit_code == 0 and scenario.expected_met is None:
        return "known findings"
    if scenario.expected_met is None or scenario.status in {"error", "empty"}:
        return scenario.status
    return "as expected" if scenario.expected_met else "not as expected"


def _problems(report: Report) -> Iterator[str]:
    texts = [f"{'✔' if gate.passed else '✘'} {gate.text}" for gate in report.gates]
    texts += [f"✘ problem: {problem}" for problem in report.problems]
    texts += [f"✘ conflict: {conflict.line}" for conflict in report.conflicts]
    for one in report.scenarios:
        words = [*(f"harness error: {error}" for error in one.errors)]
        words += [*(f"incomplete: {text}" for text in one.incomplete), *unmet_expectations(one)]
        texts += [f"✘ {one.name}: {text}" for text in words]
    if texts:
        yield ""
        yield from (f"- {_escaped(text)}" for text in texts[:_ROWS_MAX])
    if len(texts) > _ROWS_MAX:
        yield f"- and {len(texts) - _ROWS_MAX} more"


def _weak_steps(report: Report) -> Iterator[str]:
    ranked = weak_steps({one.name: new_findings(one) for one in report.scenarios})[:_WEAK_STEPS_MAX]
    if ranked:
        yield "\n### Harden these first\n"
    for number, weak in enumerate(ranked, start=1):
        yield f"{number}. {_code(weak.operation)}: in {weak.plans} of {weak.of} smallest failing plans"


def _findings(report: Report) -> Iterator[str]:
    """Yield a block for each run with new findings, distinct checks first."""
    for scenario in report.scenarios:
        for number, group in enumerate(distinct_checks_first(group_by_run(new_findings(scenario)))):
            head = "" if number else f"\n### Findings of {_code(scenario.name)}\n"
            yield head + "\n".join(_block(group)) + "\n"


def _block(group: Group) -> Iterator[str]:
    lead = group.lead
    yield f"\n**{_escaped(lead.check)}**  {_escaped(lead.says)}\n"
    if lead.because:
        yield f"because {_escaped(lead.because)}\n"
    yield from (f"also **{_escaped(other.check)}**  {_escaped(other.says)}\n" for other in group.also)
    commands = "\n".join(group.replays)
    fence = _fence(commands).ljust(3, "`")
    yield f"{fence}sh\n{commands}\n{fence}"


def _fence(text: str) -> str:
    """Return a run of backticks longer than any in `text`."""
    return "`" * (max(map(len, re.findall("`+", text)), default=0) + 1)


def _code(text: str) -> str:
    """Format as inline code that is also safe in a table cell."""
    plain = " ".join(text.split()).replace("|", "\\|")
    fence = _fence(plain)
    room = " " if plain.startswith("`") or plain.endswith("`") else ""
    return f"{fence}{room}{plain}{room}{fence}"


def _escaped(text: str) -> str:
    """Put text on one line and neutralize Markdown, HTML and @-mentions."""
    one_line = " ".join(text.split()).replace("&", "&amp;").replace("<", "&lt;")
    return _SPECIAL.sub(r"\\\1", one_line).replace("@", "@<!-- -->")
