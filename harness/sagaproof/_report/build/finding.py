"""Build the report of a finding: its timeline, the final state of the world, and replay commands."""

import re
from collections.abc import Iterator, Mapping
from itertools import zip_longest
from typing import Final, NamedTuple

from sagaproof._checks.analysis.committed_rows import rows_left
from sagaproof._checks.analysis.wording import effect_text
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.policy import STRICT, Policy
from sagaproof._model.changes import is_gone
from sagaproof._model.effect import Change, Effect, Record
from sagaproof._model.event import Applied, Called, Wrote
from sagaproof._model.finding import Finding
from sagaproof._model.history import History
from sagaproof._model.operation import TableInfo
from sagaproof._model.plan import Plan
from sagaproof._model.script import Script
from sagaproof._report.check_docs import explain_command
from sagaproof._report.formatting import PathShortener, one_line, printable, to_json_value
from sagaproof._report.schema import Case, ErrorPart, FindingPart, Residue, Step, ToldPart, TwinPart, WorldRow
from sagaproof._report.timeline.faults import fault_parts
from sagaproof._report.timeline.rows import timeline
from sagaproof._search.campaign import Sample

_RowKey = tuple[str, str, str]
_ROWS_MAX: Final = 200
_SAFE: Final = re.compile(r"[\w@%+=:,./-]+")


def finding_part(
    finding: Finding,
    name: str,
    sites: PathShortener,
    level: str = "",
    sample: Sample | None = None,
    *,
    policy: Policy = STRICT,
) -> FindingPart:
    """Convert a finding of the scenario `name`. Without a history it has no timeline or state diff.

    `level` is the level that its replay must name, if any. `sample` is given if its script was generated.
    """
    history = finding.history
    steps = () if history is None else timeline(history, sites, _calls_concerned(finding, history))
    runs = (history, finding.twin_history) if finding.over_runs else (history,)
    part = FindingPart(
        check=finding.check,
        claim=None if finding.claim is None else finding.claim.value,
        where=tuple(map(str, finding.key.classes)),
        says=sites.short(one_line(finding.says)),
        because=sites.short(one_line(finding.because)),
        plan=str(finding.plan),
        script=finding.script.name,
        replay=replay_line(
            name,
            finding.plan,
            finding.script,
            real=any(one is not None and one.killed for one in runs),
            beside=_comparison_run(finding),
            level=level,
        ),
        snippet=snippet_over_runs(name, finding.check, level)
        if finding.over_runs
        else snippet(name, finding.check, finding.plan, finding.script, level),
        help=explain_command(finding.check),
        over_runs=finding.over_runs,
        plans=finding.plans,
        faults=fault_parts(finding.plan, history),
        timeline=steps,
        world_diff=() if history is None else world_rows(history),
        residue=() if history is None else tuple(_residue(e, history, policy) for e in history.residue),
        told=None if history is None else _reported_outcome(history, sites),
        twin=_compared_run(finding, sites),
    )
    if sample is None:
        return part
    test, origin = sample.tests[part.script], "shrunk" if part.script in sample.shrunk else "generated"
    return part.model_copy(
        update={"replay": f"pytest -k {test.name}", "snippet": test.source, "origin": origin}
    )


def _calls_concerned(finding: Finding, history: History) -> set[int]:
    """Return the calls that a finding names, and those because of which their effects are left."""
    fates = fates_of(history)
    named = (fate for fate in (*fates.left, *fates.rows) if fate.effect.call in finding.calls)
    return {*finding.calls, *(fate.cause.index for fate in named if fate.cause is not None)}


def _comparison_run(finding: Finding) -> str | None:
    """Name the second run needed to replay a cross-run check; "" is the fault-free run."""
    if not finding.over_runs:
        return None
    if finding.twin_script is None:
        return ""
    is_same_script = finding.twin_script.name == finding.script.name
    return str(finding.twin) if is_same_script else f"{finding.twin_script.name}::{finding.twin}"


def _residue(effect: Effect, history: History, policy: Policy) -> Residue:
    return Residue(
        number=effect.call + 1,
        operation=effect.full,
        ref=effect.ref,
        amount=effect.amount if isinstance(effect.amount, int) else None,
        key=effect.key,
        effect_class=int(effect.cls),
        named=policy.accepts(fates_of(history).of(effect)),
        text=one_line(effect_text(effect)),
    )


def _reported_outcome(history: History, sites: PathShortener) -> ToldPart:
    ending = history.ending
    return ToldPart(
        claim=None if ending.claim is None else ending.claim.value,
        how=ending.how,
        where=sites.short(ending.where),
        errors=tuple(
            ErrorPart(
                type=error.type,
                text=sites.short(printable(error.text)),
                number=None if error.call is None else error.call + 1,
            )
            for error in ending.errors
        ),
        cases=tuple(
            Case(number=case.call + 1, operation=case.full, ref=case.ref, args=to_json_value(case.args))
            for case in history.cases
        ),
    )


def _compared_run(finding: Finding, sites: PathShortener) -> TwinPart | None:
    if finding.twin is None:
        return None
    script = None if finding.twin_script is None else finding.twin_script.name
    compared = TwinPart(plan=str(finding.twin), script=script, step="", here="", there="")
    if finding.history is None or finding.twin_history is None:
        return compared
    timelines = (timeline(run, sites, fold=False) for run in (finding.history, finding.twin_history))
    for here, there in zip_longest(*timelines):
        if _step_summary(here) != _step_summary(there):
            named = here is None or there is None or here.what != there.what
            ours, theirs = _step_summary(here, named=named), _step_summary(there, named=named)
            return compared.model_copy(update={"step": (here or there).label, "here": ours, "there": theirs})
    return compared


def _step_summary(step: Step | None, *, named: bool = True) -> str:
    if step is None:
        return "nothing more"
    result = f"received {step.told}; {step.happened}" if step.kind == "call" else step.happened
    return ": ".join(filter(None, (step.what if named or not result else "", result)))


class _Ends(NamedTuple):
    before: Record | None
    after: Record | None


def world_rows(history: History) -> tuple[WorldRow, ...]:
    """Compare the final state with the initial and the fault-free one, omitting escalations.

    Rows that need compensation come first.
    """
    here = _touched(history)
    free = here if history.twin is None else _touched(history.twin)
    owed = {(d.system, d.table, d.key, d.field) for d in (*history.differences, *rows_left(history))}
    found: list[WorldRow] = []
    for place in dict.fromkeys((*here, *free)):
        start = (here[place] if place in here else free[place]).before
        ends = (start, _after(here, place, start), _after(free, place, start))
        found.extend(_rows(history.tables[place[:2]], place, ends, owed))
    found.sort(key=lambda row: not row.changed)
    if len(found) > _ROWS_MAX:
        rest = found[_ROWS_MAX:]
        place = (rest[0].system, rest[0].table, f"<{len(rest)} more, also of other tables>")
        differs = any(row.differs for row in rest)
        found[_ROWS_MAX:] = [_row(place, "", (None, None, None), changed=rest[0].changed, differs=differs)]
    return tuple(found)


def _touched(history: History) -> dict[_RowKey, _Ends]:
    found: dict[_RowKey, _Ends] = {}
    began = False
    for event in history.events:
        if event.__class__ is Called:
            began = True
        elif isinstance(event, Applied):
            if not history.operations[event.effect.full].escalates:
                for change in event.effect.changes:
                    _record_change(found, event.effect.system, change)
        elif isinstance(event, Wrote):
            _record_change(found, event.system, change=event.change, start=not began)
    return found


def _record_change(found: dict[_RowKey, _Ends], system: str, change: Change, *, start: bool = False) -> None:
    place = (system, change.table, change.key)
    before = change.after if start else found[place].before if place in found else change.before
    found[place] = _Ends(before, change.after)


def _after(rows: Mapping[_RowKey, _Ends], place: _RowKey, start: Record | None) -> Record | None:
    return rows[place].after if place in rows else start


def _rows(
    info: TableInfo,
    place: _RowKey,
    ends: tuple[Record | None, Record | None, Record | None],
    owed: set[tuple[str, str, str, str]],
) -> Iterator[WorldRow]:
    start, here, free = (None if is_gone(info, row) else row for row in ends)
    if start is None or here is None or free is None:
        changed = any(at[:3] == place for at in owed)
        ours, theirs = here or {}, free or {}
        names = (ours.keys() | theirs.keys()) - info.volatile
        differs = (here is None) != (free is None) or any(
            ours.get(name) != theirs.get(name) for name in names
        )
        if changed or differs:
            shown = tuple(None if row is None else _without_volatile(info, row) for row in ends)
            yield _row(place, "", shown, changed=changed, differs=differs)
        return
    for field in sorted((start.keys() | here.keys() | free.keys()) - info.volatile):
        values = (start.get(field), here.get(field), free.get(field))
        changed, differs = (*place, field) in owed, values[1] != values[2]
        if changed or differs:
            yield _row(place, field, values, changed=changed, differs=differs)


def _row(place: _RowKey, field: str, ends: tuple[object, ...], *, changed: bool, differs: bool) -> WorldRow:
    before, after, fault_free = map(to_json_value, ends)
    return WorldRow(
        system=place[0],
        table=place[1],
        key=one_line(place[2]),
        field=one_line(field),
        before=before,
        after=after,
        fault_free=fault_free,
        changed=changed,
        differs=differs,
    )


def _without_volatile(info: TableInfo, row: Record) -> Record:
    return {field: value for field, value in row.items() if field not in info.volatile}


def replay_line(
    name: str, plan: Plan, script: Script, *, real: bool = False, beside: str | None = None, level: str = ""
) -> str:
    """Return the command that replays a plan: pytest for a node id, `sagaproof replay` for a scenario.

    `real` selects real process crashes. `beside` is the run to compare with.
    """
    if "::" in name:
        chosen = "" if script.opaque else f" --saga-script={_quoted(script.name)}"
        chosen += "" if beside is None else f" --saga-beside={_quoted(beside)}"
        chosen += " --saga-crash=real" if real else ""
        chosen += f" --saga-level={level}" if level else ""
        return f"pytest {_quoted(name, always=True)} --saga-plan={_quoted(str(plan))}{chosen}"
    chosen = "" if script.opaque else f" --script {_quoted(script.name)}"
    chosen += "" if beside is None else f" --beside {_quoted(beside)}"
    chosen += " --crash real" if real else ""
    chosen += f" --level {level}" if level else ""
    return f"sagaproof replay {_quoted(name)} {_quoted(str(plan))}{chosen}"


def snippet(name: str, check: str, plan: Plan, script: Script, level: str = "") -> str:
    """Return the source of a regression test that replays one plan."""
    command = ["replay", name, str(plan)]
    if not script.opaque:
        command += ["--script", script.name]
    return _test(
        name, check, f"Must pass under {plan}." if plan else "Must pass without a fault.", command, level
    )


def snippet_over_runs(name: str, check: str, level: str = "") -> str:
    """Return a regression test that explores again, since one plan cannot show a cross-run finding."""
    return _test(name, check, "Must pass across all runs.", ["run", name], level)


def _test(name: str, check: str, docstring: str, command: list[str], level: str) -> str:
    command = [*command, "--level", level] if level else command
    words = f"{name.rpartition('::')[2]}_{check}".removeprefix("test_")
    title = re.sub(r"\W+", "_", words, flags=re.ASCII).strip("_").lower()
    return (
        f"import subprocess\n\n\ndef test_{title}():\n"
        f'    """{docstring}"""\n'
        f"    command = {['sagaproof', *command]!r}\n"
        "    subprocess.run(command, check=True)"
    )


def _quoted(text: str, *, always: bool = False) -> str:
    if _SAFE.fullmatch(text) and not always:
        return text
    return "'" + text.replace("'", "'\"'\"'") + "'"
