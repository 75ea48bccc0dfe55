"""The grid as the page shows it: steps down, in each what was tried of it; faults across, crashes last."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple, TypeAlias

from sagaproof._model.faults import FAULTS
from sagaproof._report.build.grid import GLYPHS, CellState
from sagaproof._report.schema import FindingPart, GridCellPart, GridPart, GridRowPart

__all__ = ["MEANINGS", "CellView", "Cells", "GridView", "LegendRow", "RowView", "StepView", "grid_view"]


_Position: TypeAlias = tuple[int, int]
"""The row and the column of a cell."""


class CellView(NamedTuple):
    """A cell: its state, what was counted of it, and where it leads to.

    `suspect` is a pruned one of which something stands for it that violates a check.
    `findings` are the anchors of those whose smallest plan has this fault here, `instead` is that of the
    cell whose plan was run in its stead. `anchor` is empty if nothing leads here.
    """

    state: str
    glyph: str
    title: str
    suspect: bool = False
    findings: tuple[str, ...] = ()
    instead: str = ""
    anchor: str = ""


class Cells:
    """The cells of one grid. `findings` are by their anchors; those of cells begin with `anchor`."""

    def __init__(self, grid: GridPart, findings: Mapping[str, FindingPart], anchor: str) -> None:
        self._grid = grid
        self._anchor = anchor
        self._findings = _by_cell(findings)
        self._instead = dict(_representatives(grid))
        self._targets = frozenset(self._instead.values())

    def cell(self, number: int, column: int) -> CellView:
        """The cell in that row and that column of the grid."""
        row = self._grid.rows[number]
        cell = row.cells[column]
        instead = self._instead.get((number, column))
        where = f"{row.operation}/{row.phase}/{row.attempt}/{row.position}"
        return CellView(
            state=cell.state,
            glyph=cell.glyph,
            title=_title(cell),
            suspect=cell.state == "pruned" and cell.suspect > 0,
            findings=tuple(self._findings.get((where, self._grid.faults[column]), ())),
            instead="" if instead is None else self._name(instead),
            anchor=self._name((number, column)) if (number, column) in self._targets else "",
        )

    def _name(self, place: _Position) -> str:
        return f"{self._anchor}c{place[0]}-{place[1]}"


def _representatives(grid: GridPart) -> Iterator[tuple[_Position, _Position]]:
    """The place of each pruned cell, and that of the cell of what was run in its stead."""
    shown: dict[tuple[str | None, str | None], _Position] = {}
    for number, row in enumerate(grid.rows):
        for column, cell in enumerate(row.cells):
            if cell.representative is None:
                shown.setdefault((cell.script, cell.plan), (number, column))
    for number, row in enumerate(grid.rows):
        for column, cell in enumerate(row.cells):
            if cell.representative is not None:
                place = shown.get((cell.script, cell.representative)) or _representative_in_row(
                    grid, number, cell
                )
                if place is not None:
                    yield (number, column), place


def _representative_in_row(grid: GridPart, number: int, cell: GridCellPart) -> _Position | None:
    """The cell in the same row with the fault that was put instead of that of the pruned plan."""
    mine = (cell.plan or "").split(",")
    for added in (one for one in (cell.representative or "").split(",") if one not in mine):
        point, _, fault = added.partition("=")
        kind = fault.partition("/")[0]
        if point.rpartition(".")[0] == grid.rows[number].operation and kind in grid.faults:
            return number, grid.faults.index(kind)
    return None


def _by_cell(findings: Mapping[str, FindingPart]) -> dict[tuple[str, str], list[str]]:
    found: dict[tuple[str, str], list[str]] = {}
    for anchor, finding in findings.items():
        for cell in _cells_of(finding):
            found.setdefault(cell, []).append(anchor)
    return found


def _cells_of(finding: FindingPart) -> Iterable[tuple[str, str]]:
    """The cells, by class of point and fault, that the smallest plan of a finding is in."""
    for where in finding.where:
        operation = where.partition("/")[0]
        for fault in finding.faults:
            if fault.point.rpartition(".")[0] == operation:
                yield where, fault.fault


def _title(cell: GridCellPart) -> str:
    """What was counted of a cell, in a sentence and, if there is one, a plan to see it with."""
    if cell.state == "not applicable":
        return ""
    plan = "" if cell.plan is None else f"\nfor example {cell.plan or 'no fault'}"
    script = "" if cell.script in (None, "opaque") or not plan else f" ({cell.script})"
    return f"{cell.state}: {_counts_text(cell)}{plan}{script}"


def _counts_text(cell: GridCellPart) -> str:
    runs = "1 run" if cell.runs == 1 else f"{cell.runs} runs"
    if cell.state == "held":
        return f"{runs} had it here, and no check was violated"
    if cell.state == "violated":
        return f"{cell.violated} of {runs} that had it here violate a check"
    if cell.state == "inert":
        return f"{cell.inert} of {runs} that had it here went as they go without it"
    if cell.state == "pruned":
        plans = "1 plan" if cell.pruned == 1 else f"{cell.pruned} plans"
        instead = f"; instead of them was run {cell.representative}" if cell.representative else ""
        bad = f", {cell.suspect} of them taken for plans that violate a check" if cell.suspect else ""
        return f"{plans} left out{f' by {cell.rule}' if cell.rule else ''}{bad}{instead}"
    return cell.reason or "no run had it here"


_CRASH: Final = "crash"

MEANINGS: Final[Mapping[CellState, str]] = {
    CellState.HELD: "runs had this fault here, and no rule was broken in any of them",
    CellState.VIOLATED: "at least one run with this fault here broke a rule",
    CellState.INERT: "the saga went on as it does without the fault: it could not notice",
    CellState.PRUNED: "another fault that goes on alike was put instead; in red, that one broke a rule",
    CellState.EXCLUDED: "left out on purpose",
    CellState.SKIPPED: "not tried: the budget was used up, or the test ended first",
    CellState.UNREACHABLE: "no run with so few faults comes to this",
}
"""What a cell in that state tells a reader."""


class RowView(NamedTuple):
    """What the step was called for, at which place of the saga, and a cell for each fault."""

    label: str
    place: str
    cells: tuple[CellView, ...]


class StepView(NamedTuple):
    """An operation and its rows."""

    operation: str
    rows: tuple[RowView, ...]


class LegendRow(NamedTuple):
    """How many cells are in a state, and what that means."""

    glyph: str
    state: str
    cells: int
    meaning: str


class GridView(NamedTuple):
    """`faults` in two parts, those that a living saga meets and those that it dies of."""

    faults: tuple[tuple[str, ...], tuple[str, ...]]
    steps: tuple[StepView, ...]
    legend: tuple[LegendRow, ...]


def grid_view(grid: GridPart, findings: Mapping[str, FindingPart], anchor: str) -> GridView:
    """The grid for the page. `findings` are by their anchors; those of cells begin with `anchor`."""
    deadly = [fault for fault in grid.faults if fault in FAULTS and FAULTS[fault].family == _CRASH]
    others = [fault for fault in grid.faults if fault not in deadly]
    order = [grid.faults.index(fault) for fault in (*others, *deadly)]
    made = Cells(grid, findings, anchor)
    steps: dict[str, list[RowView]] = {}
    for number, row in enumerate(grid.rows):
        cells = tuple(made.cell(number, column) for column in order)
        steps.setdefault(row.operation, []).append(RowView(_label(row), _position_label(row), cells))
    counted = [cell.state for row in grid.rows for cell in row.cells]
    return GridView(
        (tuple(others), tuple(deadly)),
        tuple(StepView(operation, tuple(rows)) for operation, rows in steps.items()),
        tuple(
            LegendRow(GLYPHS[state], state.value, counted.count(state.value), MEANINGS[state])
            for state in CellState
            if state is not CellState.NOT_APPLICABLE and state.value in counted
        ),
    )


def _label(row: GridRowPart) -> str:
    return f"{row.phase} retry" if row.attempt == "retry" else row.phase


def _position_label(row: GridRowPart) -> str:
    return "" if row.position == "before-pivot" else row.position.replace("-", " ")
