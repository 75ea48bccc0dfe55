"""The coverage figure: the cells that a fault can reach, divided by what became of them."""

from collections import Counter
from collections.abc import Iterable
from typing import Final, NamedTuple

from sagaproof._report.build.cells import COVERED, GLYPHS, CellState
from sagaproof._report.html.verdict import is_judged
from sagaproof._report.schema import GridCellPart, ScenarioPart


class Look(NamedTuple):
    """How the page shows a state of a cell. If it `is_counted`, it is a part of the coverage figure."""

    state: str
    glyph: str
    label: str
    meaning: str
    is_counted: bool = True


def _look(state: CellState, label: str, meaning: str) -> Look:
    return Look(state.value, GLYPHS[state], label, meaning, state in COVERED or state is CellState.SKIPPED)


LOOKS: Final = {
    look.state: look
    for look in (
        _look(CellState.HELD, "passed", "no run with this fault violated a check"),
        _look(CellState.VIOLATED, "violated", "a run with this fault violated a check"),
        Look("unchecked", "○", "not checked", "the fault was injected, but no check judged the run"),
        _look(CellState.INERT, "no effect", "the saga could not notice the fault"),
        _look(CellState.PRUNED, "pruned", "an equivalent fault ran instead; red if that violated a check"),
        _look(CellState.SKIPPED, "not tried", "the search ended early, or left it to another shard"),
        _look(CellState.EXCLUDED, "excluded", "ruled out by the settings, or impossible in this test"),
        _look(CellState.UNREACHABLE, "unreachable", "no run at this level can have this fault here"),
    )
}


def shown_state(cell: GridCellPart, *, is_checked: bool) -> str:
    """Return the state of a cell. A report also stores "held" for runs that no check has judged."""
    return "unchecked" if cell.state == "held" and not is_checked else cell.state


class Coverage(NamedTuple):
    """The number of cells in each shown state. The gate `fail-under` divides the same two totals."""

    cells: Counter[str]

    @property
    def parts(self) -> list[tuple[Look, int]]:
        """The states that add up to `coverable`, each with its number of cells."""
        return [(look, self.cells[look.state]) for look in self.looks if look.is_counted]

    @property
    def looks(self) -> list[Look]:
        """The states that occur."""
        return [look for look in LOOKS.values() if self.cells[look.state]]

    @property
    def coverable(self) -> int:
        """The number of cells that a fault can reach."""
        return sum(count for _, count in self.parts)

    @property
    def covered(self) -> int:
        """The number of cells whose result is known."""
        return self.coverable - self.cells["skipped"]


def coverage(scenarios: Iterable[ScenarioPart]) -> Coverage:
    """Count the cells in the grids of some scenarios."""
    cells: Counter[str] = Counter()
    for scenario in scenarios:
        is_checked = is_judged(scenario)
        cells.update(
            shown_state(cell, is_checked=is_checked) for row in scenario.grid.rows for cell in row.cells
        )
    del cells["not applicable"]
    return Coverage(cells)
