"""View models for the coverage grid of the HTML report."""

from collections.abc import Iterator, Mapping
from itertools import product
from typing import Final, NamedTuple

from sagaproof._model.fault_table import FAULTS
from sagaproof._report.formatting import plural
from sagaproof._report.html.coverage import LOOKS, Look, shown_state
from sagaproof._report.schema import FindingPart, GridCellPart, GridPart, GridRowPart

type _Position = tuple[int, int]
_CRASH: Final = "crash"


def state_label(state: str) -> str:
    """Return the word that the page shows for the JSON state of a cell or a check."""
    return LOOKS[state].label if state in LOOKS else state


class CellView(NamedTuple):
    """A cell with its tooltip and links.

    `suspect` marks a pruned cell whose representative violates a check. `findings` and `instead` are the
    anchors of its findings and of its representative's cell. `anchor` is empty if nothing links here.
    """

    state: str
    glyph: str
    title: str
    suspect: bool = False
    findings: tuple[str, ...] = ()
    instead: str = ""
    anchor: str = ""


def _representatives(grid: GridPart) -> Iterator[tuple[_Position, _Position]]:
    """Yield the position of each pruned cell and of the cell that represents it."""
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
    """Find the cell in the same row whose fault replaced that of the pruned plan."""
    mine = (cell.plan or "").split(",")
    for added in (one for one in (cell.representative or "").split(",") if one not in mine):
        point, _, fault = added.partition("=")
        kind = fault.partition("/")[0]
        if point.rpartition(".")[0] == grid.rows[number].operation and kind in grid.faults:
            return number, grid.faults.index(kind)
    return None


def _by_cell(findings: Mapping[str, FindingPart]) -> dict[tuple[str, str], list[str]]:
    """Index the anchors of findings by the point classes and faults of their smallest plans."""
    found: dict[tuple[str, str], list[str]] = {}
    for anchor, finding in findings.items():
        for where, fault in product(finding.where, finding.faults):
            if fault.point.rpartition(".")[0] == where.partition("/")[0]:
                found.setdefault((where, fault.fault), []).append(anchor)
    return found


def _title(cell: GridCellPart, state: str) -> str:
    if cell.state == "not applicable":
        return ""
    plan = "" if cell.plan is None else f"\nexample: {cell.plan or 'no fault'}"
    script = "" if cell.script in (None, "opaque") or not plan else f" ({cell.script})"
    return f"{state_label(state)}: {_counts_text(cell, state)}{plan}{script}"


def _counts_text(cell: GridCellPart, state: str) -> str:
    runs = plural(cell.runs, "run")
    if state == "unchecked":
        return f"{runs} had this fault"
    if cell.state == "held":
        return f"{runs} with this fault violated no check"
    if cell.state == "violated":
        return f"{cell.violated} of {runs} with this fault violated a check"
    if cell.state == "inert":
        return f"the fault changed nothing in {cell.inert} of {runs}"
    if cell.state == "pruned":
        rule = f" by rule {cell.rule}" if cell.rule else ""
        failing = f", {cell.suspect} of them equivalent to a failing plan" if cell.suspect else ""
        instead = f"; represented by {cell.representative}" if cell.representative else ""
        return f"{plural(cell.pruned, 'plan')}{rule}{failing}{instead}"
    return cell.reason or "no run injected this fault here"


class RowView(NamedTuple):
    """The cells of one operation in one phase and position."""

    label: str
    place: str
    cells: tuple[CellView, ...]


class StepView(NamedTuple):
    """An operation and its rows."""

    operation: str
    rows: tuple[RowView, ...]


class FoldedRow(NamedTuple):
    """A row without a reachable cell, and the reasons that its cells give."""

    operation: str
    label: str
    place: str
    reasons: tuple[str, ...]


class GridView(NamedTuple):
    """The grid. `faults` holds the ordinary faults and the crashes as two groups of columns."""

    faults: tuple[tuple[str, ...], tuple[str, ...]]
    steps: tuple[StepView, ...]
    folded: tuple[FoldedRow, ...]

    @property
    def rows(self) -> list[RowView]:
        """The rows that are shown."""
        return [row for step in self.steps for row in step.rows]

    @property
    def legend(self) -> list[Look]:
        """The states that the shown cells have."""
        states = {cell.state for row in self.rows for cell in row.cells}
        return [look for look in LOOKS.values() if look.state in states]

    @property
    def has_blanks(self) -> bool:
        """Whether some fault does not apply to some row."""
        return any(cell.state not in LOOKS for row in self.rows for cell in row.cells)


def grid_view(
    whole: GridPart, findings: Mapping[str, FindingPart], anchor: str, *, is_checked: bool = True
) -> GridView:
    """Build the view of a grid. `findings` is keyed by anchor; `anchor` prefixes those of cells."""
    grid = whole.model_copy(update={"rows": tuple(filter(_is_reachable, whole.rows))})
    crashes = [fault for fault in grid.faults if fault in FAULTS and FAULTS[fault].family == _CRASH]
    others = [fault for fault in grid.faults if fault not in crashes]
    order = [grid.faults.index(fault) for fault in (*others, *crashes)]
    linked, instead = _by_cell(findings), dict(_representatives(grid))
    anchors = {(number, column): f"{anchor}c{number}-{column}" for number, column in instead.values()}

    def view(number: int, column: int) -> CellView:
        row = grid.rows[number]
        cell = row.cells[column]
        state = shown_state(cell, is_checked=is_checked)
        return CellView(
            state=state,
            glyph=LOOKS[state].glyph if state in LOOKS else "",
            title=_title(cell, state),
            suspect=cell.state == "pruned" and cell.suspect > 0,
            findings=tuple(linked.get(("/".join(row.key), grid.faults[column]), ())),
            instead=anchors[instead[number, column]] if (number, column) in instead else "",
            anchor=anchors.get((number, column), ""),
        )

    steps: dict[str, list[RowView]] = {}
    for number, row in enumerate(grid.rows):
        cells = tuple(view(number, column) for column in order)
        steps.setdefault(row.operation, []).append(RowView(_label(row), _place(row), cells))
    return GridView(
        (tuple(others), tuple(crashes)),
        tuple(StepView(operation, tuple(rows)) for operation, rows in steps.items()),
        tuple(_folded(row) for row in whole.rows if not _is_reachable(row)),
    )


def _is_reachable(row: GridRowPart) -> bool:
    return any(cell.state in LOOKS and LOOKS[cell.state].is_counted for cell in row.cells)


def _folded(row: GridRowPart) -> FoldedRow:
    cells = [cell for cell in row.cells if cell.state != "not applicable"]
    reasons = dict.fromkeys(f"{cell.state}: {_counts_text(cell, cell.state)}" for cell in cells)
    return FoldedRow(row.operation, _label(row), _place(row), tuple(reasons) or ("no fault applies",))


def _label(row: GridRowPart) -> str:
    return f"{row.phase} retry" if row.attempt == "retry" else row.phase


def _place(row: GridRowPart) -> str:
    return "" if row.position == "before-pivot" else row.position.replace("-", " ")
