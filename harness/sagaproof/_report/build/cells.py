"""Determine the state of a grid cell: one kind of fault at one class of points."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Final

from sagaproof._model.fault import applicable
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.operation import Operation
from sagaproof._model.point import Phase, PointClass
from sagaproof._report.formatting import one_line
from sagaproof._report.schema import GridCellPart
from sagaproof._search.campaign import Campaign, Cell, Reach

NOT_IN_SHARD: Final = "not in this shard: "
"""Prefix of the reason for a cell that this shard has no plan for. The rest applies if no shard has one."""

NO_RUN: Final = "no run "
"""Prefix of the least specific reasons for an unreachable cell, which a merge replaces by any other."""

_ONLY_COMPENSATIONS: Final = "at this level, only compensations get a second fault"


class CellState(StrEnum):
    """The result for a cell. `NOT_APPLICABLE` is a blank in the grid and is not counted as a cell."""

    HELD = "held"
    VIOLATED = "violated"
    INERT = "inert"
    PRUNED = "pruned"
    EXCLUDED = "excluded"
    SKIPPED = "skipped"
    UNREACHABLE = "unreachable"
    NOT_APPLICABLE = "not applicable"


GLYPHS: Final[Mapping[CellState, str]] = {
    CellState.HELD: "✔",
    CellState.VIOLATED: "✘",
    CellState.INERT: "∅",
    CellState.PRUNED: "≈",
    CellState.EXCLUDED: "–",  # noqa: RUF001  # an en dash is intended
    CellState.SKIPPED: "?",
    CellState.UNREACHABLE: "·",
    CellState.NOT_APPLICABLE: " ",
}

COVERED: Final = frozenset({CellState.HELD, CellState.VIOLATED, CellState.INERT, CellState.PRUNED})
"""The states for which a run, or the representative of a pruned plan, has shown the result."""


def grid_cell(campaign: Campaign, operation: Operation, where: PointClass, fault: str) -> GridCellPart:
    """Return the cell for one kind of fault at one class of points."""
    if not applicable(FAULTS[fault], operation, where.phase):
        return empty_cell(CellState.NOT_APPLICABLE)
    reasons = (campaign.excluded.get((operation.full, name), "") for name in (fault, f"{fault}/all"))
    reason = next(filter(None, reasons), "")
    cell = campaign.cells.get((where, fault))
    if cell is not None:
        return _counted(cell, reason)
    if reason:
        return empty_cell(CellState.EXCLUDED, reason)
    if campaign.sample is not None:
        return _untried(campaign, campaign.sample.reach, where, fault)
    return _unexplored(campaign, where, fault)


def _unexplored(campaign: Campaign, where: PointClass, fault: str) -> GridCellPart:
    """Return a cell for which a systematic search counted no plan."""
    if unfinished := _why_unfinished(campaign):
        return empty_cell(CellState.SKIPPED, unfinished)
    why = _why_unreachable(campaign, where, fault)
    if campaign.settings.shard is not None:
        return empty_cell(CellState.SKIPPED, f"{NOT_IN_SHARD}{why}")
    return empty_cell(CellState.UNREACHABLE, why)


def empty_cell(state: CellState, reason: str = "") -> GridCellPart:
    """Return a cell for which no plan was counted."""
    return GridCellPart(state=state.value, glyph=GLYPHS[state], runs=0, violated=0, reason=one_line(reason))


def state_of(*, runs: int, violated: int, inert: int, suspect: int) -> CellState:
    """Return the worst state among a cell's runs.

    The cell is pruned if it has no runs, or if the representative of a pruned plan violated a check: its own
    runs would then make it look better than it is.
    """
    if violated:
        return CellState.VIOLATED
    if suspect:
        return CellState.PRUNED
    if inert:
        return CellState.INERT
    return CellState.HELD if runs else CellState.PRUNED


def _counted(cell: Cell, reason: str) -> GridCellPart:
    state = state_of(runs=cell.runs, violated=cell.violated, inert=cell.inert, suspect=cell.suspect)
    pruned = cell.stand_in if state is CellState.PRUNED else None
    example = cell.broke if state is CellState.VIOLATED else cell.ran
    if pruned is not None:
        example = (pruned.script, pruned.plan)
    return GridCellPart(
        state=state.value,
        glyph=GLYPHS[state],
        runs=cell.runs,
        violated=cell.violated,
        reason=one_line(reason),
        inert=cell.inert,
        pruned=cell.pruned,
        suspect=cell.suspect,
        plan=None if example is None else str(example[1]),
        script=None if example is None else example[0],
        rule=None if pruned is None else pruned.rule,
        representative=None if pruned is None else str(pruned.instead),
    )


def _untried(campaign: Campaign, reach: Reach, where: PointClass, fault: str) -> GridCellPart:
    """Return a cell that a machine has no run for. It counts as skipped unless no run could have had it."""
    if (where, fault) in reach.possible:
        return empty_cell(CellState.SKIPPED, reach.unfinished or "its run could not be judged")
    if where.phase is not Phase.UNDO and where.attempt == "retry" and campaign.settings.profile.is_lenient:
        return empty_cell(CellState.UNREACHABLE, _ONLY_COMPENSATIONS)
    is_known_row = any(at == where for at, _ in reach.possible)
    if reach.unfinished and not is_known_row:
        return empty_cell(CellState.SKIPPED, reach.unfinished)
    if not is_known_row and where.phase is not Phase.UNDO and campaign.settings.profile.is_lenient:
        return empty_cell(CellState.UNREACHABLE, _ONLY_COMPENSATIONS)
    return empty_cell(CellState.UNREACHABLE, _why_unreachable(campaign, where, fault))


def _why_unfinished(campaign: Campaign) -> str:
    """Return why the campaign may have left plans unrun, or "" if it ran them all."""
    if campaign.replayed is not None:
        return "only one plan was replayed"
    if not campaign.settings.faults:
        return "no faults were requested (faults=0)"
    if any(level.unfinished for level in campaign.levels):
        return "the budget ran out before any plan for this cell was run"
    ended = any(level.attempted and level.bound == "lower" for level in campaign.levels)
    return "the campaign ended before any plan for this cell was run" if ended or campaign.errors else ""


def _why_unreachable(campaign: Campaign, where: PointClass, fault: str) -> str:
    """Return why no run could inject the fault here, given that nothing was skipped."""
    if all(at != where for at, _ in campaign.cells):
        if any(level.after_failure for level in campaign.levels):
            return "no passing run reached this point, and failing plans are not extended at this level"
        most = campaign.settings.faults
        before = "without a fault" if most == 1 else f"with fewer than {most} faults"
        return f"{NO_RUN}{before} reached this point, and the limit is {most} (faults={most})"
    if FAULTS[fault].needs_key:
        return "no call here carries a key"
    if any(one.covers(where.operation, fault) for one in campaign.settings.when):
        return "when= matched no call here"
    if FAULTS[fault].needs_http:
        return "no call here is made over HTTP"
    return f"{NO_RUN}with a fault to spare reached this point"
