"""Merge the coverage grids of several reports."""

from collections.abc import Callable, Sequence
from typing import Final

from sagaproof._model.fault_table import FAULTS
from sagaproof._model.point import Phase, PointClass
from sagaproof._report.build.cells import (
    COVERED,
    GLYPHS,
    NO_RUN,
    NOT_IN_SHARD,
    CellState,
    empty_cell,
    state_of,
)
from sagaproof._report.build.grid import row_order
from sagaproof._report.merge.counts import smallest
from sagaproof._report.schema import GridCellPart, GridPart, GridRowPart

RowKey = tuple[str, str, str, str]
CellMerger = Callable[[Sequence[GridCellPart]], GridCellPart]

_BLANK: Final = empty_cell(CellState.NOT_APPLICABLE)
_RANKS: Final = ("violated", "inert", "held", "pruned", "skipped", "excluded", "unreachable")


def merge_grids(grids: Sequence[GridPart], one_of: CellMerger) -> GridPart:
    """Unite the rows and columns of the grids. `one_of` merges the cells at the same position."""
    order = {name: place for place, name in enumerate(FAULTS)}
    names = {name for grid in grids for name in grid.faults}
    faults = tuple(sorted(names, key=lambda name: (order.get(name, len(order)), name)))
    places: dict[RowKey, list[tuple[GridRowPart, dict[str, GridCellPart]]]] = {}
    for grid in grids:
        for row in grid.rows:
            cells = dict(zip(grid.faults, row.cells, strict=True))
            places.setdefault(row.key, []).append((row, cells))
    rows = [
        found[0][0].model_copy(
            update={
                "cells": tuple(one_of([cells.get(fault, _BLANK) for _, cells in found]) for fault in faults)
            }
        )
        for found in places.values()
    ]
    return GridPart(faults=faults, rows=tuple(sorted(_without_placeholders(rows), key=_order)))


def _order(row: GridRowPart) -> tuple[int, int, str, str, int]:
    return row_order(PointClass(row.operation, Phase(row.phase), row.attempt, row.position), row.step)


def _without_placeholders(rows: Sequence[GridRowPart]) -> list[GridRowPart]:
    """Drop the placeholder row of an unreached compensation if another report reached it."""
    met = {row.operation for row in rows if row.phase == Phase.UNDO and _is_counted(row)}
    return [
        row
        for row in rows
        if row.phase != Phase.UNDO
        or row.operation not in met
        or _is_counted(row)
        or (row.attempt, row.position) != ("first", "before-pivot")
    ]


def _is_counted(row: GridRowPart) -> bool:
    return any(cell.state in COVERED for cell in row.cells)


def sum_cells(cells: Sequence[GridCellPart], scripts: Sequence[str]) -> GridCellPart:
    """Add up the same cell of several shards. For equal plans, the earlier script is the example."""
    fits = [cell for cell in cells if cell.state != "not applicable"]
    counted = [cell for cell in fits if cell.runs or cell.pruned]
    if not counted:
        return worst_cell(cells)
    names = ("runs", "violated", "inert", "pruned", "suspect")
    sums = {name: sum(getattr(cell, name) for cell in counted) for name in names}
    suspect = sums["suspect"]
    state = state_of(runs=sums["runs"], violated=sums["violated"], inert=sums["inert"], suspect=suspect)
    place = {name: number for number, name in enumerate(scripts)}
    counted.sort(key=lambda cell: place.get(cell.script or "", len(place)))
    shows = [cell for cell in counted if _is_example_of(cell, state, suspect=suspect > 0)]
    example = smallest((cell.plan, cell) for cell in shows) or counted[0]
    reason = next((cell.reason for cell in counted if cell.reason), "")
    return example.model_copy(update={**sums, "state": state.value, "glyph": GLYPHS[state], "reason": reason})


def _is_example_of(cell: GridCellPart, state: CellState, *, suspect: bool) -> bool:
    """Return whether the plan of a shard's cell can illustrate the merged state."""
    if state is CellState.VIOLATED:
        return cell.violated > 0
    if suspect:
        return cell.suspect > 0
    return cell.runs > 0 or state is CellState.PRUNED


def worst_cell(cells: Sequence[GridCellPart]) -> GridCellPart:
    """Pick the worst of the cells that cover the same plans, then the one with the most runs."""
    return min(cells, key=_rank)


def _rank(cell: GridCellPart) -> tuple[float, int, bool]:
    """Order results before reasons for having none, and specific reasons before "no run came here"."""
    known = cell.state in _RANKS and not cell.reason.startswith(NOT_IN_SHARD)
    place: float = _RANKS.index(cell.state) if known else len(_RANKS) + (cell.state == "not applicable")
    if cell.suspect and cell.state == "pruned":
        place = _RANKS.index("violated") + 0.5
    return (place, -cell.runs, cell.reason.removeprefix(NOT_IN_SHARD).startswith(NO_RUN))


def finalize_cell(cell: GridCellPart) -> GridCellPart:
    """Mark a cell as unreachable if all shards are present and none had a plan for it."""
    if not cell.reason.startswith(NOT_IN_SHARD):
        return cell
    reason = cell.reason.removeprefix(NOT_IN_SHARD)
    state = CellState.UNREACHABLE
    return cell.model_copy(update={"state": state.value, "glyph": GLYPHS[state], "reason": reason})
