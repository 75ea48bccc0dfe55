"""Merge the tallies, checks, findings and code coverage of one scenario.

The `sum_` functions combine shards. The `best_` functions combine reports that cover the same plans.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import groupby
from typing import Any, Final

from sagaproof._model.plan import Plan
from sagaproof._report.build.scenario import check_state
from sagaproof._report.build.tally import COUNTS, tally_row
from sagaproof._report.findings import finding_key
from sagaproof._report.schema import (
    CheckPart,
    CodePart,
    FindingPart,
    SometimesPart,
    TallyPart,
    UndoBranchPart,
    UndoCodePart,
    UndoLinePart,
    WarningPart,
)
from sagaproof._search.collector import plan_size
from sagaproof.errors import SagaproofError

_BOUNDS: Final = ("exact", "by_rule", "lower")
_CHECKS: Final = ("violated", "held", "not reached", "not applicable")
_SOMETIMES: Final = ("reached", "not reached", "too few faults", "not applicable")


@lru_cache(maxsize=4096)
def plan_key(text: str) -> tuple[Any, ...]:
    """Return the sort key of a plan. Plans with a fault unknown to this version sort last."""
    try:
        return (0, *plan_size(Plan.parse(text)))
    except SagaproofError:
        return (1, text.count(","), text)


def smallest[T](found: Iterable[tuple[str | None, T]]) -> T | None:
    """Return the first value paired with the smallest plan, or None if there is no plan."""
    with_plan = [(plan, beside) for plan, beside in found if plan is not None]
    return min(with_plan, key=lambda pair: plan_key(pair[0]))[1] if with_plan else None


def _group[T](rows: Iterable[tuple[object, T]]) -> list[list[T]]:
    found: dict[object, list[T]] = {}
    for name, row in rows:
        found.setdefault(name, []).append(row)
    return list(found.values())


def sum_tallies(tallies: Sequence[Sequence[TallyPart]]) -> tuple[TallyPart, ...]:
    """Add up the rows for each number of faults."""
    rows = _group((row.k, row) for tally in tallies for row in tally)
    return tuple(_sum(found) for found in sorted(rows, key=lambda found: found[0].k))


def _sum(rows: Sequence[TallyPart]) -> TallyPart:
    by_rule: Counter[str] = Counter()
    for row in rows:
        by_rule.update({one.rule: one.plans for one in row.pruned_by})
    return tally_row(
        by_rule,
        k=rows[0].k,
        bound=max((row.bound for row in rows), key=_BOUNDS.index),
        complete=all(row.complete for row in rows),
        attempted=any(row.attempted for row in rows),
        **{name: sum(getattr(row, name) for row in rows) for name in COUNTS},
    )


def best_tally(tallies: Sequence[Sequence[TallyPart]]) -> tuple[TallyPart, ...]:
    """For each number of faults, pick the complete row, or else the fullest."""
    by_k = _group((row.k, row) for tally in tallies for row in tally)
    return tuple(
        max(rows, key=lambda row: (row.attempted, row.complete, row.run + row.pruned, row.reachable))
        for rows in sorted(by_k, key=lambda rows: rows[0].k)
    )


def sum_checks(checks: Sequence[Sequence[CheckPart]]) -> tuple[CheckPart, ...]:
    """Add up the counts of each check. The cross-run verdicts of all shards count as one."""
    return tuple(map(_check, _group((row.check, row) for rows in checks for row in rows)))


def _check(rows: Sequence[CheckPart]) -> CheckPart:
    counts = Counter[str]()
    for row in rows:
        counts.update({"held": row.held, "violated": row.violated, "not reached": row.not_reached})
        counts.subtract(filter(None, (row.over_runs,)))
    over = min((row.over_runs for row in rows if row.over_runs), key=_CHECKS.index, default=None)
    counts.update(filter(None, (over,)))
    applies = any(row.state != "not applicable" for row in rows)
    vacuous = [row.vacuous for row in rows if row.vacuous is not None]
    return CheckPart(
        check=rows[0].check,
        state=check_state(counts["violated"], counts["held"], applies=applies),
        held=counts["held"],
        violated=counts["violated"],
        not_reached=counts["not reached"],
        over_runs=over,
        vacuous=sum(vacuous) if len(vacuous) == len(rows) else None,
    )


def best_checks(checks: Sequence[Sequence[CheckPart]]) -> tuple[CheckPart, ...]:
    """For each check, pick the worst row, then the one with the most runs."""
    rows = _group((row.check, row) for found in checks for row in found)
    return tuple(
        min(found, key=lambda row: (_CHECKS.index(row.state), -row.held - row.violated)) for found in rows
    )


def sum_sometimes(rows: Sequence[Sequence[SometimesPart]]) -> tuple[SometimesPart, ...]:
    """Add up the counts of each sometimes-assertion, keeping the earliest run that got furthest."""
    merged = []
    for same in _group((row.sometimes, row) for part in rows for row in part):
        best = min(same, key=lambda row: (-row.best, row.number))
        state = min((row.state for row in same), key=_SOMETIMES.index)
        merged.append(best.model_copy(update={"count": sum(row.count for row in same), "state": state}))
    return tuple(merged)


def best_sometimes(rows: Sequence[Sequence[SometimesPart]]) -> tuple[SometimesPart, ...]:
    """For each sometimes-assertion, pick the row that got furthest."""
    found = _group((row.sometimes, row) for part in rows for row in part)
    return tuple(
        min(same, key=lambda row: (_SOMETIMES.index(row.state), -row.best, -row.count)) for same in found
    )


def merge_findings(
    findings: Sequence[Sequence[FindingPart]], scripts: Sequence[str], *, add: bool
) -> tuple[FindingPart, ...]:
    """Keep each finding with its smallest plan. Plan counts are summed if `add`, else the largest is kept."""
    place = {name: number for number, name in enumerate(scripts)}

    def size(part: FindingPart) -> tuple[object, ...]:
        return (*plan_key(part.plan), place.get(part.script, len(place)))

    merged = []
    for same in _group(((one.check, one.where, one.claim), one) for part in findings for one in part):
        plans = [one.plans for one in same]
        count = sum(plans) if add and not same[0].over_runs else max(plans)
        reasons = [one.known for one in same]
        known = None if None in reasons else reasons[0]
        merged.append(min(same, key=size).model_copy(update={"plans": count, "known": known}))
    return tuple(sorted(merged, key=lambda one: (plan_key(one.plan), one.check, finding_key(one))))


def merge_warnings(warnings: Iterable[WarningPart]) -> tuple[WarningPart, ...]:
    """Keep each warning with its smallest plan. It is escalated only if it is in every report."""
    merged = (
        min(same, key=lambda one: plan_key(one.plan)).model_copy(
            update={"is_escalated": all(one.is_escalated for one in same)}
        )
        for same in _group(((one.kind, one.operation), one) for one in warnings)
    )
    return tuple(sorted(merged, key=lambda one: (one.kind, one.operation)))


def merge_code(parts: Iterable[CodePart | None]) -> CodePart | None:
    """Unite the coverage of compensation code.

    Reports may share runs, so `runs` is the maximum, not the sum.
    """
    found = [part for part in parts if part is not None]
    if not found:
        return None
    undos = sorted((undo for part in found for undo in part.undos), key=_function_key)
    unmeasured = {file for part in found for file in part.unmeasured} - {undo.file for undo in undos}
    return CodePart(
        branch=all(part.branch for part in found),
        undos=tuple(_merge_function([*same]) for _, same in groupby(undos, key=_function_key)),
        unmeasured=tuple(sorted(unmeasured)),
    )


def _function_key(undo: UndoCodePart) -> tuple[str, str]:
    return undo.file, undo.function


def _merge_function(same: Sequence[UndoCodePart]) -> UndoCodePart:
    lines: dict[int, UndoLinePart] = {}
    branches: dict[tuple[int, int], UndoBranchPart] = {}
    for undo in same:
        for line in undo.lines:
            known = lines.get(line.line)
            lines[line.line] = line if known is None else known.model_copy(update=_merge_hits(known, line))
        for branch in undo.branches:
            at = branch.line, branch.to
            taken = branches.get(at)
            branches[at] = branch if taken is None else taken.model_copy(update=_merge_hits(taken, branch))
    missing = {line for undo in same for line in undo.missing}
    missing_branches = {branch for undo in same for branch in undo.missing_branches}
    return UndoCodePart(
        file=same[0].file,
        function=same[0].function,
        lines=tuple(lines[line] for line in sorted(lines)),
        missing=tuple(sorted(missing - lines.keys())),
        branches=tuple(branches[at] for at in sorted(branches)),
        missing_branches=tuple(sorted(missing_branches - branches.keys())),
    )


def _merge_hits(
    one: UndoLinePart | UndoBranchPart, other: UndoLinePart | UndoBranchPart
) -> dict[str, object]:
    return {
        "runs": max(one.runs, other.runs),
        "faults": tuple(sorted({*one.faults, *other.faults})),
        "plan": min(one.plan, other.plan, key=plan_key),
    }
