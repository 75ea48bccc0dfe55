"""A short demonstration: `python -m sagaproof_scenarios.demo [REPORT_DIR]`, which `./dev run` calls.

It explores the credit and order stories under single faults, each as a naive saga and on the runtime, and
prints one problem with its timeline. It exits with 0 if only the naive sagas have findings.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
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

EXPECTED_STATUS: Final = {
    "credit-late-push": "findings",
    "credit-runtime": "clean",
    "order-pairs": "findings",
    "order-runtime": "clean",
}
SHOWN_SCENARIO: Final = "order-pairs"


def main(arguments: Sequence[str] = ()) -> int:
    """Run the demonstration and return its exit code. Reports go to the directory given, if any."""
    output = Output(as_json=False)
    # The expected findings stored with a scenario are those of its own settings, which may include pairs.
    chosen = [replace(scenario(name), expected=None) for name in EXPECTED_STATUS]
    report = build(explore_scenarios(chosen, Options(faults=1), output))
    output.out.print("\n".join(_lines(report, output.out.width)), soft_wrap=True)
    if arguments:
        for path in write_reports(report, Path(arguments[0])):
            output.err.print(f"report: {path}", soft_wrap=True)
    statuses = {part.name: part.status for part in report.scenarios}
    if statuses != EXPECTED_STATUS or any(part.incomplete for part in report.scenarios):
        output.err.print("error: expected complete runs, with findings in the naive sagas only")
        return 1
    return 0


def _lines(report: Report, width: int) -> list[str]:
    lines: list[str] = []
    for part in report.scenarios:
        lines += [f"{part.name}: {headline(part)}", f"  {scenario(part.name).story}"]
        lines += [f"  {problem}" for problem in (*part.errors, *part.incomplete)]
    for part in report.scenarios:
        if part.name == SHOWN_SCENARIO and part.problems:
            lines += [
                "",
                f"The worst problem in {part.name}:",
                "",
                *problem_card(part.problems[0], width=width),
            ]
    runs = sum(part.runs for part in report.scenarios)
    return [*lines, "", f"{runs} runs with single faults. All scenarios, with pairs: sagaproof run"]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
