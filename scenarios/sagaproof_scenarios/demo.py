"""A short demonstration: `python -m sagaproof_scenarios.demo [REPORT_DIR]`, which `./dev run` calls.

It explores one order under outages, and then lets a machine call the tools of an agent. Each is shown first
as naive code and then on the runtime. It exits with 0 if only the naive code has problems.
"""

import contextlib
import sys
import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from hypothesis import settings

from sagaproof import AgentMachine, Scenario
from sagaproof._api import registry
from sagaproof._api.machine_results import RESULTS
from sagaproof._api.options import Options
from sagaproof._cli.common import Output
from sagaproof._cli.run import explore_scenarios
from sagaproof._report.build.cells import COVERED
from sagaproof._report.build.scenario import build
from sagaproof._report.files import write_reports
from sagaproof._report.schema import GridPart, ScenarioPart
from sagaproof._report.text.card import problem_card
from sagaproof._report.text.checked import checked_by, checked_line
from sagaproof._report.text.lines import headline
from sagaproof._search.expected_findings import Outcome

__all__ = ["main"]

EXPECTED_STATUS: Final = {
    "order-pairs": "findings",
    "order-runtime": "clean",
    "credit-late-push": "findings",
    "credit-runtime": "clean",
}

_INTRODUCTIONS: Final = {
    "order-pairs": (
        "An order updates the CRM, creates an invoice and mails the customer. If the mail fails, the code "
        "deletes the invoice. Can the invoice stay? sagaproof makes each call fail, and each compensation."
    ),
    "order-runtime": (
        "The same order on sagaproof's runtime, which retries a compensation and alerts an operator if it "
        "keeps failing:"
    ),
    "credit-late-push": (
        "An agent can issue a credit, solve a ticket and reply. A Hypothesis state machine calls these tools "
        "in any order, makes their requests fail, and shrinks each failing run. This is the first problem:"
    ),
    "credit-runtime": "The same agent on the runtime passes with every fault at every step and compensation:",
}

_OPTIONS: Final = {"level": "basic"}
_EXAMPLES: Final = settings(max_examples=20, stateful_step_count=8, derandomize=True, database=None)
"""A machine tries all of its cells however few examples Hypothesis adds, so a few keep the demo short."""


def main(arguments: Sequence[str] = ()) -> int:
    """Run the demonstration and return its exit code. Reports go to the directory given, if any."""
    output = Output(as_json=False)
    # The expected findings that are stored with a scenario are those of all its fault families.
    chosen = [replace(registry.scenario(name), expected=None) for name in EXPECTED_STATUS]
    orders = [one for one in chosen if one.agent is None]
    outcomes = explore_scenarios(orders, Options(families=("outage",)), output)
    if not outcomes[-1].campaign.was_interrupted:
        outcomes += (_run_machine(one) for one in chosen if one.agent is not None)
    report = build(outcomes)
    for part in report.scenarios:
        output.out.print("\n".join(_lines(part, output.out.width)), soft_wrap=True)
    output.out.print("With timeouts, lost responses and crashes too:  ./dev run order-pairs", soft_wrap=True)
    output.out.print(
        "On a function of your own, in ten lines:        docs/guides/first-test.md", soft_wrap=True
    )
    if arguments:
        for path in write_reports(report, Path(arguments[0])):
            output.err.print(f"report: {path}", soft_wrap=True)
    statuses = {part.name: part.status for part in report.scenarios}
    if statuses != EXPECTED_STATUS or any(part.incomplete for part in report.scenarios):
        output.err.print("error: expected complete runs, with problems in the naive code only")
        return 1
    return 0


def _run_machine(chosen: Scenario) -> Outcome:
    class Support(AgentMachine):
        scenario = chosen
        options = _OPTIONS

    # A machine raises its problems. They are shown from the report instead.
    with contextlib.suppress(AssertionError):
        Support.run(_EXAMPLES)
    return Outcome(RESULTS.pop().campaign(chosen.name))


def _lines(part: ScenarioPart, width: int) -> Iterator[str]:
    yield from textwrap.wrap(_INTRODUCTIONS[part.name], width)
    yield ""
    yield f"{part.name}: {headline(part, verbose=False)}"
    yield from (f"  {reason}" for reason in (*part.errors, *part.incomplete))
    if part.problems:
        yield ""
        yield from problem_card(part.problems[0], width=width, verbose=False)
    elif part.examples is not None:
        yield f"  {checked_line([checked_by(part)])}"
        yield ""
        yield from _grid_lines(part.grid)
    yield ""


def _grid_lines(grid: GridPart) -> Iterator[str]:
    """Draw the rows in which a fault was tried. A blank is a fault that the call cannot have."""
    rows = [row for row in grid.rows if any(cell.state in COVERED for cell in row.cells)]
    table = [["call", "attempt", "position", *grid.faults]]
    table += ([row.operation, row.attempt, row.position, *(cell.glyph for cell in row.cells)] for row in rows)
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for line in table:
        yield "  " + "  ".join(text.ljust(width) for text, width in zip(line, widths, strict=True)).rstrip()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
