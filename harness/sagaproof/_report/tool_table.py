"""Word a machine's answers about its write tools, for every kind of report."""

from collections.abc import Sequence
from typing import Final

from sagaproof._report.formatting import one_line, plural
from sagaproof._report.schema import ToolPart

TOOL_HEADINGS: Final = (
    "write tool",
    "exercised",
    "writes twice",
    "half done",
    "safe to repeat",
    "true after timeout",
)
_ROWS_MAX: Final = 12


def tool_cells(tool: ToolPart) -> tuple[str, ...]:
    """Return the texts of a row, in the order of `TOOL_HEADINGS`."""
    answers = (
        tool.is_exercised,
        tool.writes_twice,
        tool.stops_half_done,
        tool.is_safe_to_repeat,
        tool.tells_truth,
    )
    return (one_line(tool.name), *({True: "yes", False: "no", None: "-"}[answer] for answer in answers))


def tool_lines(tools: Sequence[ToolPart], *, verbose: bool) -> list[str]:
    """Render the table for the terminal, the tools with the most weaknesses first."""
    if not any(tool.is_exercised for tool in tools):
        return []
    ranked = sorted(tools, key=lambda tool: -_weaknesses(tool))
    rows = [TOOL_HEADINGS, *map(tool_cells, ranked if verbose else ranked[:_ROWS_MAX])]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = ["  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows]
    if hidden := len(tools) - len(rows) + 1:
        lines.append(f"{plural(hidden, 'more tool')} with -v")
    return lines


def _weaknesses(tool: ToolPart) -> int:
    bad = (
        tool.writes_twice,
        tool.stops_half_done,
        tool.is_safe_to_repeat is False,
        tool.tells_truth is False,
    )
    return sum(map(bool, bad))
