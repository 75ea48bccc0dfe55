"""Merge the notices of several reports of one scenario. A gap remains only if no shard has closed it."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from sagaproof._model.notice import Notice, detail, incomplete, is_uncalled_service, skipped_plans
from sagaproof._model.plan import Plan
from sagaproof._report.schema import ScenarioPart, ShardPart, SometimesPart
from sagaproof._search.campaign import SometimesCount
from sagaproof._search.coverage import never_called, never_taken_back
from sagaproof._search.sometimes import never_reached, unreachable
from sagaproof._search.uncalled_services import unused_writes

type _GapKey = tuple[str, str]

_LISTS: Final = {"uncompensated": never_taken_back, "uncalled": never_called, "unused": unused_writes}
"""The kinds of gap whose subject lists several names, and how to restate one for fewer names."""


def sum_notices(parts: Sequence[ScenarioPart], merged: ScenarioPart) -> list[Notice]:
    """Return the notices of disjoint shards, whose counts are already added up in `merged`."""
    notices = [notice for part in parts for notice in _notices_of(part)]
    gaps = _remaining_gaps(parts, merged)
    return [*_failing(notices, gaps, merged), *_notes(notices, gaps)]


def overlay_notices(leader: ScenarioPart, parts: Sequence[ScenarioPart]) -> Iterator[Notice]:
    """Yield the errors and notes of repeated runs. Only the most complete one, `leader`, has its gaps."""
    of_leader = _notices_of(leader)
    for part in parts:
        for notice in _notices_of(part):
            if notice in of_leader or notice.kind == "error":
                yield notice
            elif notice.kind == "unchecked":
                yield notice._replace(fails=False)
            elif not notice.fails:
                yield detail(notice.text) if notice.is_gap else notice


def _notices_of(part: ScenarioPart) -> list[Notice]:
    return [Notice(notice.kind, notice.subject, notice.text, notice.fails) for notice in part.notices]


def _failing(notices: Sequence[Notice], gaps: Mapping[_GapKey, Notice], merged: ScenarioPart) -> list[Notice]:
    """Return the notices that fail the merged scenario, in the order in which a campaign adds them."""
    failing = [
        notice for notice in notices if notice.fails and not notice.is_gap and notice.kind != "skipped"
    ]
    if merged.shard is not None:
        failing.append(_missing_shards(merged.shard))
    failing += [gap for gap in gaps.values() if gap.fails and gap.kind != "idle"]
    skipped = sum(row.unfinished for row in merged.tally)
    reasons = [notice.subject for notice in notices if notice.kind == "skipped"]
    if skipped and reasons:
        failing.append(skipped_plans(skipped, reasons[0]))
    # That no fault was injected is only worth saying if nothing else explains why the result is incomplete.
    is_explained = any(notice.kind not in {"error", "expected"} for notice in failing)
    if merged.shard is not None or not is_explained:
        failing += [gap for gap in gaps.values() if gap.kind == "idle"]
    return failing


def _notes(notices: Sequence[Notice], gaps: Mapping[_GapKey, Notice]) -> Iterator[Notice]:
    """Yield the notices that do not fail, with each gap dropped or restated in its place."""
    for notice in notices:
        current = gaps.get(_key(notice)) if notice.is_gap else notice
        if current is not None and not current.fails:
            yield current


def _key(gap: Notice) -> _GapKey:
    """Identify a gap across shards. A list is the same gap whichever names it has."""
    if gap.kind == "unused":  # there is one for each service
        return (gap.kind, gap.subject.partition(".")[0])
    return (gap.kind, "" if gap.kind in _LISTS else gap.subject)


def _remaining_gaps(parts: Sequence[ScenarioPart], merged: ScenarioPart) -> dict[_GapKey, Notice]:
    by_part = [{_key(notice): notice for notice in _notices_of(part) if notice.is_gap} for part in parts]
    remaining: dict[_GapKey, Notice] = {}
    for key in dict.fromkeys(key for gaps in by_part for key in gaps):
        reported = [gaps[key] for gaps in by_part if key in gaps]
        gap = _remaining_gap(reported, merged, is_in_all=len(reported) == len(parts))
        if gap is not None:
            remaining[key] = gap
    return remaining


def _remaining_gap(reported: Sequence[Notice], merged: ScenarioPart, *, is_in_all: bool) -> Notice | None:
    """Return what is left of a gap that some shards have reported, or None if it is closed."""
    gap = reported[0]
    # A shard that stopped early does not report all of its gaps, so the counts decide where there are any.
    if gap.kind == "check":
        is_open = any(row.check == gap.subject and row.state == "not reached" for row in merged.checks)
        return gap if is_open else None
    if gap.kind == "sometimes":
        rows = {row.sometimes: row for row in merged.sometimes}
        return _sometimes_gap(rows[gap.subject])
    if gap.kind == "idle":
        has_faults = any(row.run for row in merged.tally if row.k)
        return None if has_faults else gap
    if not is_in_all:
        return None
    # A shard that never called a service called none of its writes, so the other shards decide.
    lists = [notice for notice in reported if not is_uncalled_service(notice.kind, notice.subject)]
    if gap.kind in _LISTS and lists:
        first, *others = (notice.subject.split(", ") for notice in lists)
        names = [name for name in first if all(name in other for other in others)]
        return _LISTS[gap.kind](names) if names else None
    return gap


def _sometimes_gap(row: SometimesPart) -> Notice | None:
    """Restate the gap of a sometimes property with the merged counts."""
    if row.state == "reached":
        return None
    if row.state != "not reached":
        return unreachable(row.sometimes, row.state)
    run = None if row.plan is None or row.script is None else (row.script, Plan.parse(row.plan))
    return never_reached(row.sometimes, SometimesCount(row.stages, row.count, row.best, run))


def _missing_shards(shard: ShardPart) -> Notice:
    *others, last = (str(number) for number in range(1, shard.of + 1) if number not in shard.parts)
    if others:
        return incomplete(f"shards {', '.join(others)} and {last} of {shard.of} are missing")
    return incomplete(f"shard {last} of {shard.of} is missing")
