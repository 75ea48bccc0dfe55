"""Merge the reports of one scenario: sum shards, overlay repeated runs, and recompute the coverage gaps."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from sagaproof._model.plan import Plan
from sagaproof._report.build.grid import cells_part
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
from sagaproof._report.problems import group, overlay_problems
from sagaproof._report.schema import GapPart, GridPart, ScenarioPart, ShardPart, SometimesPart, TallyPart
from sagaproof._search.campaign import SometimesCount
from sagaproof._search.coverage import never_called, never_taken_back
from sagaproof._search.sometimes import never_reached

__all__ = ["overlay", "sum_shards"]

_SKIPPED: Final = re.compile(r"\d+ plans were skipped: (.+)")
_LISTS: Final = {"taken back": never_taken_back, "called": never_called}


def sum_shards(parts: Sequence[ScenarioPart]) -> ScenarioPart:
    """Add up disjoint shards. With all of them present, the result equals an unsharded run."""
    if len(parts) == 1:
        (alone,) = parts
        return alone if alone.shard is None else _with_status(_with_gaps(alone, parts))
    shard = _shards_of(parts)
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
            "problems": group(occurrences),
            "occurrences": () if shard is None else occurrences,
            "shard": shard,
        }
    )
    return _with_status(_with_gaps(merged, parts))


def _shards_of(parts: Sequence[ScenarioPart]) -> ShardPart | None:
    """Return which shards are present, or None if all are."""
    shards = [part.shard for part in parts if part.shard is not None]
    numbers = tuple(sorted(number for shard in shards for number in shard.parts))
    return None if len(numbers) == shards[0].of else ShardPart(parts=numbers, of=shards[0].of)


def _with_gaps(merged: ScenarioPart, parts: Sequence[ScenarioPart]) -> ScenarioPart:
    """Add the gaps common to all parts. They stay provisional while shards are missing."""
    gaps = _remaining_gaps(parts, merged)
    own = (line for part in parts for line in part.incomplete)
    lines = [line for line in own if not _SKIPPED.fullmatch(line)]
    if merged.shard is not None:
        lines.append(_missing_shards(merged.shard))
        left: Sequence[GapPart] = gaps
    else:
        lines += [gap.text for gap in gaps if gap.spoils and gap.kind not in {"expected", "idle"}]
        left = ()
    lines += _skipped_line(parts, merged.tally)
    if merged.shard is None:
        lines += [gap.text for gap in gaps if gap.kind == "idle" and not lines]
    return merged.model_copy(
        update={
            "gaps": tuple(left),
            "incomplete": _unique(lines),
            "notes": _merged_notes(parts, gaps),
            "missing": ()
            if merged.shard is not None
            else tuple(sorted(gap.about for gap in gaps if gap.kind == "expected")),
        }
    )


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
            "notes": _unique(note for part in parts for note in part.notes),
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
    return merged.model_copy(update={"exit_code": exit_code(merged)})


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
            "unchecked": tuple(sorted({gap for part in parts for gap in part.unchecked})),
            "errors": _unique(line for part in parts for line in part.errors),
            "warnings": merge_warnings(one for part in parts for one in part.warnings),
            "seconds": round(sum(seconds), 3) if seconds else None,
            "surplus": tuple(sorted({line for part in parts for line in part.surplus})),
        }
    )


def _unique(lines: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(lines))


def _remaining_gaps(parts: Sequence[ScenarioPart], merged: ScenarioPart) -> tuple[GapPart, ...]:
    """Return the gaps that remain given the merged counts."""
    states = {row.check: row.state for row in merged.checks}
    reached = {row.sometimes: row for row in merged.sometimes}
    has_faults = any(row.run for row in merged.tally if row.k)
    keys = [{(gap.kind, gap.about) for gap in part.gaps} for part in parts]
    left: dict[tuple[str, str], GapPart] = {}
    for gap in (gap for part in parts for gap in part.gaps):
        match gap.kind:
            case "check":
                is_left = states.get(gap.about) == "not reached"
            case "sometimes":
                is_left = reached[gap.about].state != "reached"
                gap = _reworded(gap, reached[gap.about])  # noqa: PLW2901  # the same gap with merged counts
            case "idle":
                is_left = not has_faults
            case "taken back" | "called":
                is_left, gap = _intersect_list_gap(gap, parts)  # noqa: PLW2901  # as above
            case _:
                is_left = all((gap.kind, gap.about) in of_part for of_part in keys)
        if is_left:
            left.setdefault((gap.kind, gap.about), gap)
    return tuple(left.values())


def _reworded(gap: GapPart, row: SometimesPart) -> GapPart:
    """Restate the gap of a sometimes-assertion with the merged counts."""
    if row.state != "not reached":
        text = f"sometimes {gap.about} is required, and was not reached: {row.state}"
        return gap.model_copy(update={"text": text, "spoils": False})
    run = None if row.plan is None or row.script is None else (row.script, Plan.parse(row.plan))
    count = SometimesCount(row.stages, row.count, row.best, run)
    return gap.model_copy(update={"text": never_reached(gap.about, count), "spoils": True})


def _intersect_list_gap(gap: GapPart, parts: Sequence[ScenarioPart]) -> tuple[bool, GapPart]:
    """Reduce a gap that lists operations to those listed by every part."""
    lists = [next((one.about.split(", ") for one in part.gaps if one.kind == gap.kind), []) for part in parts]
    names = [name for name in lists[0] if all(name in one for one in lists)]
    update = {"about": ", ".join(names), "text": _LISTS[gap.kind](names)}
    return bool(names), gap.model_copy(update=update)


def _merged_notes(parts: Sequence[ScenarioPart], gaps: Sequence[GapPart]) -> tuple[str, ...]:
    """Deduplicate the notes, dropping those about closed gaps and updating those about narrowed ones."""
    left: Mapping[str, str] = {gap.kind: gap.text for gap in gaps if gap.kind in _LISTS}
    texts = {gap.text for gap in gaps if not gap.spoils}
    of_gaps = {gap.text: gap for part in parts for gap in part.gaps if not gap.spoils}
    found: list[str] = []
    for note in (note for part in parts for note in part.notes):
        gap = of_gaps.get(note)
        if gap is None or note in texts:
            found.append(note)
        elif gap.kind in left:
            found.append(left[gap.kind])
    return tuple(dict.fromkeys([*found, *(text for text in texts if text not in found)]))


def _skipped_line(parts: Iterable[ScenarioPart], tally: Iterable[TallyPart]) -> tuple[str, ...]:
    skipped = sum(row.unfinished for row in tally)
    why = [match[1] for part in parts for line in part.incomplete if (match := _SKIPPED.fullmatch(line))]
    return (f"{skipped} plans were skipped: {why[0]}",) if skipped and why else ()


def _missing_shards(shard: ShardPart) -> str:
    left = [str(number) for number in range(1, shard.of + 1) if number not in shard.parts]
    word = "shard" if len(left) == 1 else "shards"
    verb = "is" if len(left) == 1 else "are"
    names = left[0] if len(left) == 1 else f"{', '.join(left[:-1])} and {left[-1]}"
    return f"{word} {names} of {shard.of} {verb} missing"
