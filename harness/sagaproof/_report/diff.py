"""Compare two reports by their problems, failure tables, findings and grid cells, and render the result."""

from collections.abc import Container, Hashable, Iterable, Iterator, Mapping
from itertools import product
from typing import Final, Literal, NamedTuple

from pydantic import Field

from sagaproof._problems.identity import Accepted
from sagaproof._report.build.cells import COVERED
from sagaproof._report.failure_table import outcome_key, row_lines
from sagaproof._report.findings import finding_key
from sagaproof._report.problems import findings_of, symptoms_of, unlisted
from sagaproof._report.schema import FailurePart, GridCellPart, Part, ProblemPart, Report, ScenarioPart
from sagaproof._search.levels import is_at_least

DIFF_SCHEMA: Final = "sagaproof-diff/1"
_SHARED: Final = {"check", "claim", "where", "says", "plan", "replay"}


class CellChange(Part):
    """A cell whose state changed. A state is None if that report lacks the cell; `plan` shows the new one."""

    scenario: str
    operation: str
    phase: str
    attempt: str
    position: str
    fault: str
    before: str | None
    after: str | None
    plan: str | None = None
    reason: str = ""


class FindingChange(Part):
    """A finding that is in only one of the reports. `known` is true if the baseline lists it."""

    scenario: str
    check: str
    claim: str | None
    where: tuple[str, ...]
    says: str
    plan: str
    replay: str
    known: bool = False


class ProblemChange(Part):
    """A problem that only one report has at `operations`. `known` is true if the baseline lists it."""

    scenario: str
    id: str
    title: str
    severity: str
    operations: tuple[str, ...]
    plan: str
    replay: str
    known: bool = False


class RowChange(Part):
    """A row with leftovers that only one of the failure tables has."""

    scenario: str
    row: FailurePart


class Diff(Part):
    """The changes from an older report to a newer one.

    A cell is newly violated even if it did not exist before. It is newly uncovered if its step still exists,
    and gone otherwise. A problem or finding counts as fixed only if it was searched for again. A problem is
    also new if it has spread to other operations. `apart` lists differences in shards and settings.
    A row is fixed if its failure was tried again and leaves less behind. Rows do not affect the exit code.
    """

    schema_: Literal["sagaproof-diff/1"] = Field(default=DIFF_SCHEMA, alias="schema")
    new_problems: tuple[ProblemChange, ...] = ()
    fixed_problems: tuple[ProblemChange, ...] = ()
    new_rows: tuple[RowChange, ...] = ()
    fixed_rows: tuple[RowChange, ...] = ()
    newly_violated: tuple[CellChange, ...] = ()
    no_longer_violated: tuple[CellChange, ...] = ()
    newly_covered: tuple[CellChange, ...] = ()
    newly_uncovered: tuple[CellChange, ...] = ()
    gone: tuple[CellChange, ...] = ()
    new_findings: tuple[FindingChange, ...] = ()
    fixed_findings: tuple[FindingChange, ...] = ()
    new_scenarios: tuple[str, ...] = ()
    gone_scenarios: tuple[str, ...] = ()
    apart: tuple[str, ...] = ()

    @property
    def exit_code(self) -> int:
        """1 if a cell is newly violated or uncovered, or a new problem or finding is not in the baseline."""
        found = not all(one.known for some in (self.new_problems, self.new_findings) for one in some)
        return int(bool(self.newly_violated or self.newly_uncovered or found))


class _CellKey(NamedTuple):
    scenario: str
    operation: str
    phase: str
    attempt: str
    position: str
    fault: str


def difference(old: Report, new: Report) -> Diff:
    """Compare two reports, matching scenarios by name.

    Only the problems of an `AgentMachine` are compared. Its cells and findings vary by chance.
    """
    was, now = ({one.name: one for one in report.scenarios} for report in (old, new))
    cells, others = _cells(was.values()), _cells(now.values())
    pairs = {place: (cells.get(place), others.get(place)) for place in dict.fromkeys((*cells, *others))}
    bad = {place: (_is_violated(one), _is_violated(other)) for place, (one, other) in pairs.items()}
    seen = {place: (_is_covered(one), _is_covered(other)) for place, (one, other) in pairs.items()}
    steps = {place[:-1] for place in others}
    uncovered = dict.fromkeys(
        at for at, (before, after) in seen.items() if before and not after and at[:-1] in steps
    )

    def changes(places: Iterable[_CellKey]) -> tuple[CellChange, ...]:
        return tuple(_change(place, *pairs[place]) for place in places)

    comparable = [
        name for name in was if name in now and _has_problems(was[name]) and _has_problems(now[name])
    ]
    refiled = {key for name in comparable for key in _refiled_findings(was[name], now[name])}
    return Diff(
        new_problems=tuple(
            change
            for name, part in now.items()
            if name in comparable or name not in was
            for change in _new_problems(was.get(name), part)
        ),
        fixed_problems=tuple(
            change for name in comparable for change in _fixed_problems(was[name], now[name], uncovered)
        ),
        new_rows=tuple(_new_rows(old, new)),
        fixed_rows=tuple(_fixed_rows(old, new)),
        newly_violated=changes(at for at, (before, after) in bad.items() if after and not before),
        no_longer_violated=changes(
            at for at, (before, after) in bad.items() if before and not after and seen[at][1]
        ),
        newly_covered=changes(at for at, (before, after) in seen.items() if after and not before),
        newly_uncovered=changes(uncovered),
        gone=changes(at for at in cells if at not in others and at not in uncovered),
        new_findings=_findings(was, now, refiled),
        fixed_findings=tuple(
            one
            for one in _findings(now, was, refiled)
            if _is_fixed(one, was[one.scenario], now.get(one.scenario), uncovered)
        ),
        new_scenarios=tuple(name for name in now if name not in was),
        gone_scenarios=tuple(name for name in was if name not in now),
        apart=tuple(text for name in was if name in now for text in _setup_differences(was[name], now[name])),
    )


def _subject_of(row: FailurePart, scenario: ScenarioPart) -> Hashable:
    """Identify the call of a row. An audit may choose another test for the same action."""
    return (row.action or scenario.name, row.script, row.fails)


def _new_rows(old: Report, new: Report) -> Iterator[RowChange]:
    known: dict[Hashable, set[str]] = {}
    for part in old.scenarios:
        for row in part.failures:
            known.setdefault((_subject_of(row, part), outcome_key(row)), set()).update(row.faults)
    for part in new.scenarios:
        for row in part.failures:
            earlier = known.get((_subject_of(row, part), outcome_key(row)), set())
            faults = tuple(fault for fault in row.faults if fault not in earlier)
            if row.has_leftovers and faults:
                yield RowChange(scenario=part.name, row=row.model_copy(update={"faults": faults}))


def _fixed_rows(old: Report, new: Report) -> Iterator[RowChange]:
    tables: dict[Hashable, list[FailurePart]] = {}
    for part in new.scenarios:
        for row in part.failures:
            tables.setdefault(_subject_of(row, part), []).append(row)
    for part in old.scenarios:
        for row in part.failures:
            # A fix may cover only some faults of a row, such as the rejection and not the timeout.
            faults = [
                one for one in row.faults if _is_better(row, one, tables.get(_subject_of(row, part), []))
            ]
            if row.has_leftovers and faults:
                yield RowChange(scenario=part.name, row=row.model_copy(update={"faults": tuple(faults)}))


def _is_better(old: FailurePart, fault: str, rows: list[FailurePart]) -> bool:
    """Whether a fault was injected again, and does less harm in each of its rows."""
    tried = [row for row in rows if fault in row.faults]
    for row in tried:
        before, after = set(old.stays), set(row.stays)
        if old.second is not None and row.second is not None and row.second.ending == old.second.ending:
            before.update(f"again {name}" for name in (*old.second.duplicates, *old.second.skips))
            after.update(f"again {name}" for name in (*row.second.duplicates, *row.second.skips))
        if row.has_leftovers and not after < before:
            return False
    return bool(tried)


def _cells(scenarios: Iterable[ScenarioPart]) -> dict[_CellKey, GridCellPart]:
    return {
        _CellKey(scenario.name, *row.key, fault): cell
        for scenario in scenarios
        if scenario.examples is None
        for row in scenario.grid.rows
        for fault, cell in zip(scenario.grid.faults, row.cells, strict=True)
        if cell.state != "not applicable"
    }


def _is_violated(cell: GridCellPart | None) -> bool:
    return cell is not None and cell.state == "violated"


def _is_covered(cell: GridCellPart | None) -> bool:
    return cell is not None and cell.state in COVERED


def _change(place: _CellKey, before: GridCellPart | None, after: GridCellPart | None) -> CellChange:
    return CellChange(
        **place._asdict(),
        before=None if before is None else before.state,
        after=None if after is None else after.state,
        plan=None if after is None else after.plan,
        reason="" if after is None else after.reason,
    )


def _has_problems(scenario: ScenarioPart) -> bool:
    """Return whether the findings are grouped into problems. Those of release 0.1.0 are not."""
    return bool(scenario.problems) or not scenario.findings


def _as_entry(problem: ProblemPart, scenario: ScenarioPart) -> Accepted:
    """Return the baseline entry that a problem would have. The operations of a machine vary by chance."""
    return Accepted(problem.id, _operations(problem) if scenario.examples is None else None)


def _new_problems(old: ScenarioPart | None, new: ScenarioPart) -> Iterator[ProblemChange]:
    entries = [] if old is None else list(_as_baseline(old))
    for problem in new.problems:
        if added := unlisted(problem, entries):
            operations = dict.fromkeys(one.operation for one in added if one.operation)
            yield _problem_change(new.name, problem, tuple(operations))


def _as_baseline(scenario: ScenarioPart) -> Iterator[Accepted]:
    """Yield an entry for all that a scenario shows. A machine that has left cells may have missed steps."""
    is_cut = scenario.examples is not None and scenario.cells.covered < scenario.cells.coverable
    for problem in scenario.problems:
        yield Accepted(problem.id, None if is_cut else _operations(problem))
        yield from (Accepted(id_, None if is_cut else (at,)) for id_, at in unlisted(problem, []))


def _fixed_problems(
    old: ScenarioPart, new: ScenarioPart, uncovered: Container[_CellKey]
) -> Iterator[ProblemChange]:
    for problem in old.problems:
        example = FindingChange(scenario=old.name, **problem.example.model_dump(include=_SHARED))
        if not _remains(problem, old, new) and _is_fixed(example, old, new, uncovered):
            yield _problem_change(old.name, problem, _operations(problem))


def _remains(problem: ProblemPart, old: ScenarioPart, new: ScenarioPart) -> bool:
    """Return whether a newer report shows a problem, or its example still violates one of its checks."""
    if any(one.id == problem.id or _continues(one, problem, new) for one in new.problems):
        return True
    if new.examples is not None:
        return False
    # A report has only the smallest plan of a finding. If that is not the example, their number must do.
    now = {finding_key(finding): finding for finding in new.findings}
    return any(
        later.plan == problem.plan or (later.plan == finding.plan and later.plans >= finding.plans)
        for finding in findings_of(problem, old)
        if finding.where == problem.example.where and (later := now.get(finding_key(finding)))
    )


def _continues(later: ProblemPart, earlier: ProblemPart, new: ScenarioPart) -> bool:
    return any(map(_as_entry(earlier, new).covers, symptoms_of(later)))


def _refiled_findings(old: ScenarioPart, new: ScenarioPart) -> Iterator[tuple[str, str]]:
    """Yield the scenario and key of the findings that other checks have taken over, with their problem."""
    for earlier, later in product(old.problems, new.problems):
        if earlier.id != later.id and _continues(later, earlier, new):
            for one, other in product(findings_of(earlier, old), findings_of(later, new)):
                if (one.where, one.claim) == (other.where, other.claim):
                    yield from ((old.name, finding_key(one)), (old.name, finding_key(other)))


def _operations(problem: ProblemPart) -> tuple[str, ...]:
    return tuple(dict.fromkeys(location.operation for location in problem.locations))


def _problem_change(name: str, problem: ProblemPart, operations: tuple[str, ...]) -> ProblemChange:
    return ProblemChange(
        scenario=name,
        operations=operations,
        replay=problem.example.replay,
        known=problem.known is not None,
        **problem.model_dump(include={"id", "title", "severity", "plan"}),
    )


def _findings(
    was: Mapping[str, ScenarioPart], now: Mapping[str, ScenarioPart], refiled: Container[tuple[str, str]]
) -> tuple[FindingChange, ...]:
    """Return the findings that are in `now` but not in `was`."""
    return tuple(
        FindingChange(scenario=name, known=finding.known is not None, **finding.model_dump(include=_SHARED))
        for name, scenario in now.items()
        if scenario.examples is None
        for finding in scenario.findings
        if name not in was or finding_key(finding) not in set(map(finding_key, was[name].findings))
        if (name, finding_key(finding)) not in refiled
    )


def _is_fixed(
    gone: FindingChange, old: ScenarioPart, new: ScenarioPart | None, uncovered: Container[_CellKey]
) -> bool:
    """Return whether a vanished finding was searched for again, with the same number and kinds of faults."""
    if new is None or not is_at_least(new.level, old.level):
        return False
    faults = [one.rpartition("=")[2].partition("/")[0] for one in gone.plan.split(",") if one]
    if not any(row.k == len(faults) and row.complete for row in new.tally):
        return False
    return not any(
        _CellKey._make((gone.scenario, *where.split("/"), fault)) in uncovered
        for where, fault in zip(gone.where, faults, strict=False)
    )


def _setup_differences(old: ScenarioPart, new: ScenarioPart) -> Iterator[str]:
    """Yield the differences in how the reports were produced, which may explain other changes."""
    for when, part in (("old", old), ("new", new)):
        if part.shard is not None:
            numbers = ", ".join(map(str, part.shard.parts))
            yield f"{part.name}: the {when} report has only shard {numbers} of {part.shard.of}"
        if part.replayed is not None:
            yield f"{part.name}: the {when} report is a replay of one plan"
    gone = [one.id for one in old.problems if not _remains(one, old, new)]
    if gone and new.examples is not None:
        yield f"{new.name}: not found again in {new.runs} runs of the machine: {', '.join(gone)}"
    if old.settings is None or new.settings is None:
        return
    mine, yours = old.settings.model_dump(), new.settings.model_dump()
    for name, value in mine.items():
        if value != yours[name]:
            yield f"{old.name}: {name} was {value!r} and is {yours[name]!r}"


def diff_lines(diff: Diff) -> Iterator[str]:
    """Render a diff: the problems, then the other regressions, then the improvements."""
    yield from _problem_lines("new problems", diff.new_problems)
    yield from _problem_lines("fixed problems", diff.fixed_problems)
    yield from _row_lines("new rows of the failure table", diff.new_rows)
    yield from _row_lines("fixed rows of the failure table", diff.fixed_rows)
    yield from _finding_lines("new findings", diff.new_findings)
    yield from _cell_lines("newly violated", diff.newly_violated)
    yield from _cell_lines("newly uncovered", diff.newly_uncovered)
    yield from _cell_lines("gone", diff.gone)
    yield from _finding_lines("fixed findings", diff.fixed_findings)
    yield from _cell_lines("no longer violated", diff.no_longer_violated)
    yield from _cell_lines("newly covered", diff.newly_covered)
    for word, names in (("new", diff.new_scenarios), ("gone", diff.gone_scenarios)):
        if names:
            yield f"{word} scenarios: {', '.join(names)}"
    yield from (f"different settings: {text}" for text in diff.apart)
    yield _headline(diff)


def _headline(diff: Diff) -> str:
    counts = (
        (len(diff.new_problems), "new problems"),
        (len(diff.fixed_problems), "problems fixed"),
        (len(diff.new_rows), "new rows"),
        (len(diff.fixed_rows), "rows fixed"),
        (len(diff.new_findings), "new findings"),
        (len(diff.newly_violated), "cells newly violated"),
        (len(diff.newly_uncovered), "newly uncovered"),
        (len(diff.gone), "gone"),
        (len(diff.fixed_findings), "findings fixed"),
        (len(diff.newly_covered), "cells newly covered"),
    )
    phrases = [f"{count} {word}" for count, word in counts if count]
    return ", ".join(phrases) if phrases else "no difference"


def _problem_lines(title: str, found: tuple[ProblemChange, ...]) -> Iterator[str]:
    if found:
        yield f"{title}: {len(found)}"
    for one in found:
        yield f"  {one.scenario}  {one.severity}: {one.title} [{one.id}]{'  (known)' if one.known else ''}"
        if one.operations:
            yield f"    at {', '.join(one.operations)}"
        yield f"    {one.replay}"


def _row_lines(title: str, found: tuple[RowChange, ...]) -> Iterator[str]:
    if found:
        yield f"{title}: {len(found)}"
    for one in found:
        yield from (f" {line}" for line in row_lines(one.row))


def _finding_lines(title: str, found: tuple[FindingChange, ...]) -> Iterator[str]:
    if not found:
        return
    yield f"{title}: {len(found)}"
    for one in found:
        known = "  (known)" if one.known else ""
        yield f"  {one.scenario}  {one.plan or 'no fault'}{known}"
        yield f"    {one.says}"
        yield f"    {one.replay}"


def _cell_lines(title: str, found: tuple[CellChange, ...]) -> Iterator[str]:
    """Yield one line per grid row and change, listing the faults that share it."""
    if not found:
        return
    yield f"{title}: {len(found)}"
    for (scenario, *where, change, reason), faults in _rows(found).items():
        why = f"  ({reason})" if reason else ""
        yield f"  {scenario}  {' '.join(where)}: {', '.join(faults)}  {change}{why}"


def _rows(found: Iterable[CellChange]) -> dict[tuple[str, ...], list[str]]:
    rows: dict[tuple[str, ...], list[str]] = {}
    for one in found:
        attempt = "retry" if one.attempt == "retry" else ""
        position = one.position if one.position != "before-pivot" else ""
        where = filter(None, (one.operation, one.phase, attempt, position))
        change = f"{one.before or 'not there'} -> {one.after or 'not there'}"
        rows.setdefault((one.scenario, *where, change, one.reason), []).append(one.fault)
    return rows
