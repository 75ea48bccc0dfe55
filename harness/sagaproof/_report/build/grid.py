"""Build the coverage grid: a row for each class of points, a column for each kind of fault."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Final

from sagaproof._model.event import AtPoint
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.operation import EffectClass, Operation
from sagaproof._model.point import Phase, PointClass
from sagaproof._report.build.cells import COVERED, CellState, grid_cell
from sagaproof._report.schema import CellsPart, GridCellPart, GridPart, GridRowPart
from sagaproof._search.campaign import Campaign
from sagaproof._search.candidates import point_class

_PHASES: Final = tuple(Phase)
_POSITIONS: Final = ("before-pivot", "pivot", "after-pivot")


def grid(campaign: Campaign) -> GridPart:
    """Build the grid of a campaign, without empty columns. It is empty if the fault-free run did not end."""
    operations: Mapping[str, Operation]
    if campaign.sample is not None:
        operations = {one.full: one for one in campaign.sample.reached.values()}
        classes = sorted(((where, 0) for where in campaign.sample.reached), key=lambda row: row_order(*row))
    elif campaign.baseline is not None:
        operations, classes = campaign.baseline.operations, _row_classes(campaign)
    else:
        return GridPart(faults=(), rows=())
    faults = _columns(campaign)
    rows, used = [], set()
    for where, step in classes:
        cells = {fault: grid_cell(campaign, operations[where.operation], where, fault) for fault in faults}
        applying = {fault for fault, cell in cells.items() if cell.state != "not applicable"}
        used |= applying
        # Writes to a store are not saga steps: they get a row only if a fault applies to them.
        if applying or where.phase is not Phase.JOURNAL:
            rows.append((where, step, cells))
    columns = tuple(fault for fault in faults if fault in used)
    return GridPart(faults=columns, rows=tuple(_row(*row, columns) for row in rows))


def _row(where: PointClass, step: int, cells: dict[str, GridCellPart], faults: Iterable[str]) -> GridRowPart:
    return GridRowPart(
        operation=where.operation,
        phase=where.phase.value,
        attempt=where.attempt,
        position=where.position,
        step=step,
        cells=tuple(cells[fault] for fault in faults),
    )


def _columns(campaign: Campaign) -> tuple[str, ...]:
    """Return the faults in use, simplest first. A fault that is excluded everywhere has no column."""
    used = {fault for _, fault in campaign.cells}
    kinds = {fault.name for fault in campaign.settings.kinds()}
    if campaign.sample is not None and campaign.sample.reach.possible:
        # The rest cannot occur, such as the cancellation of a synchronous agent.
        excluded = {name.removesuffix("/all") for _, name in campaign.excluded}
        kinds &= {fault for _, fault in campaign.sample.reach.possible} | excluded
    everywhere = [name for operation, name in campaign.excluded if operation == "*"]
    left_out = {
        kind
        for kind in kinds
        if any(fnmatchcase(kind, name) or FAULTS[kind].family == name for name in everywhere)
    }
    return tuple(name for name in FAULTS if name in used | (kinds - left_out))


def _row_classes(campaign: Campaign) -> list[tuple[PointClass, int]]:
    baseline = campaign.baseline
    assert baseline is not None
    seen = dict.fromkeys(_classes_in(baseline.events, baseline.operations))
    steps = {name: step for step, name in enumerate(dict.fromkeys(where.operation for where in seen))}
    seen |= dict.fromkeys(where for where, _ in campaign.cells)
    reached = {where.operation for where in seen if where.phase is Phase.UNDO}
    undos = campaign.facts.undos if campaign.facts is not None else frozenset()
    seen |= dict.fromkeys(
        PointClass(name, Phase.UNDO, "first", "before-pivot") for name in sorted(undos - reached)
    )
    rows = [(where, steps.get(where.operation, len(steps))) for where in seen]
    return sorted(rows, key=lambda row: row_order(*row))


def row_order(where: PointClass, step: int) -> tuple[int, int, str, str, int]:
    """Return the sort key of a row: by phase, then by the order of the fault-free run."""
    place = _POSITIONS.index(where.position)
    return (_PHASES.index(where.phase), step, where.operation, where.attempt, place)


def _classes_in(events: Iterable[object], operations: Mapping[str, Operation]) -> Iterator[PointClass]:
    pivoted = False
    for event in events:
        if isinstance(event, AtPoint):
            operation = operations[event.point.operation]
            yield point_class(event, operation, after_pivot=pivoted)
            pivoted = pivoted or operation.cls is EffectClass.IRREVERSIBLE


def cells_part(found: GridPart) -> CellsPart:
    """Count the cells of a grid by state."""
    counts = Counter(CellState(cell.state) for row in found.rows for cell in row.cells)
    del counts[CellState.NOT_APPLICABLE]
    covered = sum(counts[state] for state in COVERED)
    totals = {"total": counts.total(), "covered": covered, "coverable": covered + counts[CellState.SKIPPED]}
    return CellsPart.model_validate({state.value: count for state, count in counts.items()} | totals)
