"""What is missing of a campaign, from what its shards have missed: a gap of all is one of the whole."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from sagaproof._model.plan import Plan
from sagaproof._report.build.grid import cells_part
from sagaproof._report.findings import new_findings
from sagaproof._report.merge.counts import (
    best_checks,
    best_sometimes,
    best_tally,
    merge_code,
    merge_findings,
    sum_checks,
    sum_sometimes,
    sum_tallies,
)
from sagaproof._report.merge.grid import finalize_cell, merge_grids, sum_cells, worst_cell
from sagaproof._report.schema import ExclusionPart, GapPart, ScenarioPart, ShardPart, SometimesPart, TallyPart
from sagaproof._search.campaign import SometimesCount, Status
from sagaproof._search.coverage import never_called, never_taken_back
from sagaproof._search.sometimes import never_reached

__all__ = [
    "_merged_notes",
    "_missing_shards",
    "_remaining_gaps",
    "_skipped_line",
    "is_skipped_line",
    "overlay",
    "sum_shards",
]


def sum_shards(parts: Sequence[ScenarioPart]) -> ScenarioPart:
    """The scenario of which these are different shards. Once all are there, it is what one run would be."""
    if len(parts) == 1:
        (alone,) = parts
        return alone if alone.shard is None else _with_status(_with_gaps(alone, parts))
    shard = _shards_of(parts)
    tally = sum_tallies([part.tally for part in parts])
    grid = merge_grids([part.grid for part in parts], partial(sum_cells, scripts=parts[0].scripts))
    if shard is None:
        grid = merge_grids([grid], lambda cells: finalize_cell(cells[0]))
    merged = parts[0].model_copy(
        update={
            "tally": tally,
            "runs": sum(row.run for row in tally),
            "checks": sum_checks([part.checks for part in parts]),
            "sometimes": sum_sometimes([part.sometimes for part in parts]),
            "findings": merge_findings([part.findings for part in parts], parts[0].scripts, add=True),
            "grid": grid,
            "cells": cells_part(grid),
            "excluded": _exclusions(parts),
            "unchecked": tuple(sorted({gap for part in parts for gap in part.unchecked})),
            "errors": _unique(line for part in parts for line in part.errors),
            "seconds": _seconds(parts),
            "shard": shard,
            "surplus": tuple(sorted({line for part in parts for line in part.surplus})),
        }
    )
    return _with_status(_with_gaps(merged, parts))


def _shards_of(parts: Sequence[ScenarioPart]) -> ShardPart | None:
    """Which shards these are together; None for all of them."""
    shards = [part.shard for part in parts if part.shard is not None]
    numbers = tuple(sorted(number for shard in shards for number in shard.parts))
    return None if len(numbers) == shards[0].of else ShardPart(parts=numbers, of=shards[0].of)


def _with_gaps(merged: ScenarioPart, parts: Sequence[ScenarioPart]) -> ScenarioPart:
    """With what all parts together are missing; while there are more shards, those may still show it."""
    gaps = _remaining_gaps(parts, merged)
    own = (line for part in parts for line in part.incomplete)
    lines = [line for line in own if not is_skipped_line(line)]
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
    """The scenario that was explored several times: of each cell, check and size the worst, else the fullest.

    What is missing of it, is what is missing of the most complete.
    """
    if len(parts) == 1:
        return parts[0]
    leader = min(parts, key=_incompleteness)
    tally = best_tally([part.tally for part in parts])
    grid = merge_grids([part.grid for part in parts], worst_cell)
    merged = leader.model_copy(
        update={
            "tally": tally,
            "runs": sum(row.run for row in tally),
            "checks": best_checks([part.checks for part in parts]),
            "sometimes": best_sometimes([part.sometimes for part in parts]),
            "findings": merge_findings([part.findings for part in parts], leader.scripts, add=False),
            "grid": grid,
            "cells": cells_part(grid),
            "code": merge_code(part.code for part in parts if part.revision == leader.revision),
            "excluded": _exclusions(parts),
            "notes": _unique(note for part in parts for note in part.notes),
            "unchecked": tuple(sorted({gap for part in parts for gap in part.unchecked})),
            "errors": _unique(line for part in parts for line in part.errors),
            "seconds": _seconds(parts),
            "surplus": tuple(sorted({line for part in parts for line in part.surplus})),
        }
    )
    return _with_status(merged)


def _incompleteness(part: ScenarioPart) -> tuple[bool, int, int, int]:
    missing = 0 if part.shard is None else part.shard.of - len(part.shard.parts)
    return (part.replayed is not None, missing, len(part.incomplete) + len(part.errors), -part.runs)


def _with_status(merged: ScenarioPart) -> ScenarioPart:
    """With the status that comes of its figures, as a campaign has it."""
    status = (
        Status.ERROR
        if merged.errors
        else Status.FINDINGS
        if merged.findings
        else Status.INCOMPLETE
        if merged.incomplete
        else Status.CLEAN
    )
    met = None if merged.expected_met is None else not merged.missing and not merged.surplus
    judged = merged.model_copy(update={"status": status.value, "expected_met": met})
    code = 2 * bool(merged.incomplete)
    if new_findings(judged) or merged.missing:
        code = Status.FINDINGS.exit_code
    return judged.model_copy(update={"exit_code": Status.ERROR.exit_code if merged.errors else code})


def _exclusions(parts: Iterable[ScenarioPart]) -> tuple[ExclusionPart, ...]:
    found = {(one.operation, one.fault): one for part in parts for one in part.excluded}
    return tuple(found[at] for at in sorted(found))


def _seconds(parts: Sequence[ScenarioPart]) -> float | None:
    known = [part.seconds for part in parts if part.seconds is not None]
    return round(sum(known), 3) if known else None


def _unique(lines: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(lines))


_SKIPPED: Final = re.compile(r"\d+ plans were skipped: (.+)")
_LISTS: Final = {"taken back": never_taken_back, "called": never_called}


def _remaining_gaps(parts: Sequence[ScenarioPart], merged: ScenarioPart) -> tuple[GapPart, ...]:
    """The gaps that are left, by the counts of all parts together, in the order of their kinds."""
    states = {row.check: row.state for row in merged.checks}
    reached = {row.sometimes: row for row in merged.sometimes}
    has_faults = any(row.run for row in merged.tally if row.k)
    left: dict[tuple[str, str], GapPart] = {}
    for gap in (gap for part in parts for gap in part.gaps):
        match gap.kind:
            case "check":
                is_left = states.get(gap.about) == "not reached"
            case "sometimes":
                is_left = reached[gap.about].state != "reached"
                gap = _reworded(gap, reached[gap.about])  # noqa: PLW2901  # the same gap, with other figures
            case "idle":
                is_left = not has_faults
            case "taken back" | "called":
                is_left, gap = _intersect_list_gap(gap, parts)  # noqa: PLW2901  # as above
            case _:
                is_left = all((gap.kind, gap.about) in _gap_keys(part) for part in parts)
        if is_left:
            left.setdefault((gap.kind, gap.about), gap)
    return tuple(left.values())


def _gap_keys(part: ScenarioPart) -> set[tuple[str, str]]:
    return {(gap.kind, gap.about) for gap in part.gaps}


def _reworded(gap: GapPart, row: SometimesPart) -> GapPart:
    """How near all shards together came to a state, in words."""
    if row.state != "not reached":
        text = f"sometimes {gap.about} is required, and was not reached: {row.state}"
        return gap.model_copy(update={"text": text, "spoils": False})
    run = None if row.plan is None or row.script is None else (row.script, Plan.parse(row.plan))
    count = SometimesCount(row.stages, row.count, row.best, run)
    return gap.model_copy(update={"text": never_reached(gap.about, count), "spoils": True})


def _intersect_list_gap(gap: GapPart, parts: Sequence[ScenarioPart]) -> tuple[bool, GapPart]:
    """What of a list is in those of all parts."""
    lists = [next((one.about.split(", ") for one in part.gaps if one.kind == gap.kind), []) for part in parts]
    names = [name for name in lists[0] if all(name in one for one in lists)]
    update = {"about": ", ".join(names), "text": _LISTS[gap.kind](names)}
    return bool(names), gap.model_copy(update=update)


def _merged_notes(parts: Sequence[ScenarioPart], gaps: Sequence[GapPart]) -> tuple[str, ...]:
    """The notes of all parts, each once, but for gaps that are none: what is left of them is in its place."""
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
    """How many plans all parts together have skipped, and why the first of them did."""
    skipped = sum(row.skipped for row in tally if row.attempted)
    why = [match[1] for part in parts for line in part.incomplete if (match := _SKIPPED.fullmatch(line))]
    return (f"{skipped} plans were skipped: {why[0]}",) if skipped and why else ()


def is_skipped_line(line: str) -> bool:
    """Whether a line says how many plans one part has skipped."""
    return bool(_SKIPPED.fullmatch(line))


def _missing_shards(shard: ShardPart) -> str:
    """The line that says which shards are not there."""
    left = [str(number) for number in range(1, shard.of + 1) if number not in shard.parts]
    word = "shard" if len(left) == 1 else "shards"
    verb = "is" if len(left) == 1 else "are"
    names = left[0] if len(left) == 1 else f"{', '.join(left[:-1])} and {left[-1]}"
    return f"{word} {names} of {shard.of} {verb} missing"
