"""Merge the reports of one scenario: sum shards, and overlay repeated runs."""

from collections.abc import Sequence
from functools import partial

from sagaproof._report.baseline import mark_accepted
from sagaproof._report.build.grid import cells_part
from sagaproof._report.build.notices import notice_fields
from sagaproof._report.failure_table import merge_rows
from sagaproof._report.findings import exit_code
from sagaproof._report.merge.counts import (
    best_checks,
    best_sometimes,
    best_tally,
    merge_code,
    merge_findings,
    merge_warnings,
    sum_checks,
    sum_sometimes,
    sum_tallies,
)
from sagaproof._report.merge.grid import finalize_cell, merge_grids, sum_cells, worst_cell
from sagaproof._report.merge.notices import overlay_notices, sum_notices
from sagaproof._report.problems import group, overlay_problems
from sagaproof._report.schema import GridPart, ScenarioPart, ShardPart, TallyPart


def sum_shards(parts: Sequence[ScenarioPart]) -> ScenarioPart:
    """Add up disjoint shards. With all of them present, the result equals an unsharded run."""
    if len(parts) == 1:
        (alone,) = parts
        return alone if alone.shard is None else _with_status(_with_notices(alone, parts))
    shard, settings = _shards_of(parts), parts[0].settings
    occurrences = tuple(one for part in parts for one in part.occurrences)
    tally = sum_tallies([part.tally for part in parts])
    grid = merge_grids([part.grid for part in parts], partial(sum_cells, scripts=parts[0].scripts))
    if shard is None:
        grid = merge_grids([grid], lambda cells: finalize_cell(cells[0]))
    merged = _combine(parts[0], parts, tally, grid).model_copy(
        update={
            "checks": sum_checks([part.checks for part in parts]),
            "sometimes": sum_sometimes([part.sometimes for part in parts]),
            "findings": merge_findings([part.findings for part in parts], parts[0].scripts, add=True),
            "problems": group(occurrences, () if settings is None else settings.accept),
            "occurrences": () if shard is None else occurrences,
            "shard": shard,
        }
    )
    return _with_status(_with_notices(merged, parts))


def _shards_of(parts: Sequence[ScenarioPart]) -> ShardPart | None:
    """Return which shards are present, or None if all are."""
    shards = [part.shard for part in parts if part.shard is not None]
    numbers = tuple(sorted(number for shard in shards for number in shard.parts))
    return None if len(numbers) == shards[0].of else ShardPart(parts=numbers, of=shards[0].of)


def _with_notices(merged: ScenarioPart, parts: Sequence[ScenarioPart]) -> ScenarioPart:
    """Add the notices of all parts. Their gaps stay provisional while shards are missing."""
    notices, is_shard = sum_notices(parts, merged), merged.shard is not None
    missing: list[str] = []
    if not is_shard:
        # An expected finding that no shard has is reported as in an unsharded run.
        missing = sorted(notice.subject for notice in notices if notice.kind == "expected")
        notices = [notice for notice in notices if notice.kind != "expected"]
    return merged.model_copy(update={**notice_fields(notices, is_shard=is_shard), "missing": tuple(missing)})


def overlay(parts: Sequence[ScenarioPart]) -> ScenarioPart:
    """Overlay repeated runs: keep the worst or else the fullest data, and the fewest gaps."""
    if len(parts) == 1:
        return parts[0]
    leader = min(parts, key=_incompleteness)
    tally = best_tally([part.tally for part in parts])
    grid = merge_grids([part.grid for part in parts], worst_cell)
    merged = _combine(leader, parts, tally, grid).model_copy(
        update={
            "checks": best_checks([part.checks for part in parts]),
            "sometimes": best_sometimes([part.sometimes for part in parts]),
            "findings": merge_findings([part.findings for part in parts], leader.scripts, add=False),
            "problems": overlay_problems(part.problems for part in (leader, *parts)),
            "code": merge_code(part.code for part in parts if part.revision == leader.revision),
            **notice_fields(overlay_notices(leader, parts), is_shard=leader.shard is not None),
        }
    )
    return _with_status(merged)


def _incompleteness(part: ScenarioPart) -> tuple[bool, int, int, int]:
    missing = 0 if part.shard is None else part.shard.of - len(part.shard.parts)
    return (part.replayed is not None, missing, len(part.incomplete) + len(part.errors), -part.runs)


def _with_status(merged: ScenarioPart) -> ScenarioPart:
    """Recompute the status and exit code as a single campaign would."""
    by_priority = {"error": merged.errors, "findings": merged.findings, "incomplete": merged.incomplete}
    status = next((status for status, found in by_priority.items() if found), "clean")
    met = None if merged.expected_met is None else not merged.missing and not merged.surplus
    merged = merged.model_copy(update={"status": status, "expected_met": met})
    return mark_accepted(merged.model_copy(update={"exit_code": exit_code(merged)}))


def _combine(
    base: ScenarioPart, parts: Sequence[ScenarioPart], tally: tuple[TallyPart, ...], grid: GridPart
) -> ScenarioPart:
    """Return `base` with the fields that are merged the same way for shards and for repeated runs."""
    excluded = {(one.operation, one.fault): one for part in parts for one in part.excluded}
    seconds = [part.seconds for part in parts if part.seconds is not None]
    return base.model_copy(
        update={
            "tally": tally,
            "runs": sum(row.run for row in tally),
            "grid": grid,
            "cells": cells_part(grid),
            "excluded": tuple(excluded[key] for key in sorted(excluded)),
            "warnings": merge_warnings(one for part in parts for one in part.warnings),
            "failures": merge_rows(row for part in parts for row in part.failures),
            "seconds": round(sum(seconds), 3) if seconds else None,
            "surplus": tuple(sorted({line for part in parts for line in part.surplus})),
        }
    )
