"""A short demonstration: `python -m sagaproof_scenarios.demo [REPORT_DIR]`, which `./dev run` calls.

It explores one order under outages, first as a naive saga and then on the runtime. It exits with 0 if only
the naive saga has a problem.
"""

from __future__ import annotations

import sys
import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from sagaproof._api.options import Options
from sagaproof._api.registry import scenario
from sagaproof._cli.common import Output
from sagaproof._cli.run import explore_scenarios
from sagaproof._report.build.scenario import build
from sagaproof._report.files import write_reports
from sagaproof._report.schema import Report
from sagaproof._report.text.card import problem_card
from sagaproof._report.text.lines import headline

__all__ = ["main"]

EXPECTED_STATUS: Final = {"order-pairs": "findings", "order-runtime": "clean"}

_INTRODUCTIONS: Final = {
    "order-pairs": (
        "An order updates the CRM, creates an invoice and mails the customer. If the mail fails, the code "
        "deletes the invoice. Can the invoice stay? sagaproof makes each call fail, and each compensation."
    ),
    "order-runtime": (
        "The same order on sagaproof's runtime, which retries a compensation and alerts an operator if it "
        "keeps failing:"
    ),
}


def main(arguments: Sequence[str] = ()) -> int:
    """Run the demonstration and return its exit code. Reports go to the directory given, if any."""
    output = Output(as_json=False)
    # The expected findings that are stored with a scenario are those of all its fault families.
    chosen = [replace(scenario(name), expected=None) for name in EXPECTED_STATUS]
    report = build(explore_scenarios(chosen, Options(families=("outage",)), output))
    output.out.print("\n".join(_lines(report, output.out.width)), soft_wrap=True)
    if arguments:
        for path in write_reports(report, Path(arguments[0])):
            output.err.print(f"report: {path}", soft_wrap=True)
    statuses = {part.name: part.status for part in report.scenarios}
    if statuses != EXPECTED_STATUS or any(part.incomplete for part in report.scenarios):
        output.err.print("error: expected complete runs, with a problem in the naive saga only")
        return 1
    return 0


def _lines(report: Report, width: int) -> Iterator[str]:
    for part in report.scenarios:
        yield from textwrap.wrap(_INTRODUCTIONS[part.name], width)
        yield ""
        yield f"{part.name}: {headline(part, verbose=False)}"
        yield from (f"  {reason}" for reason in (*part.errors, *part.incomplete))
        for problem in part.problems:
            yield ""
            yield from problem_card(problem, width=width, verbose=False)
        yield ""
    yield "With timeouts, lost responses and crashes too:  ./dev run order-pairs"
    yield "On a function of your own, in ten lines:        docs/guides/first-test.md"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
