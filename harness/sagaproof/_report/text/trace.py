"""Select the rows of a run to show, and render them as plain text."""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from sagaproof._report.formatting import shorten
from sagaproof._report.schema import FindingPart, ReplayPart, Step

_RESPONSE_MAX: Final = 24
_REMARK_MAX: Final = 28
_MARKS: Final = {
    "landed": "~",
    "slept": ".",
    "wrote": "+",
    "broke": "!",
    "noted": "*",
    "died": "x",
    "spoiled": "%",
    "restarted": "@",
    "asked": ">",
    "gave_up": ">",
    "event": "<",
    "logged": "#",
    "ended": "=",
}
_ROWS_MAX: Final = 24
_KEPT_AT_ENDS: Final = 2
_SERIES_MAX: Final = 12
_ALWAYS_SHOWN: Final = {"landed", "broke", "died", "spoiled", "restarted", "gave_up", "logged", "ended"}
_CRASH_KINDS: Final = {"died", "spoiled"}
_HEADINGS: Final = {"asked", "gave_up", "restarted", "ended"}
"""The rows that say why the calls below them were made."""


class _Columns(NamedTuple):
    what: int
    response: int
    width: int


class Block(NamedTuple):
    """Steps to show, preceded by `hidden` omitted ones."""

    hidden: int
    steps: Sequence[Step]


def trace_lines(finding: FindingPart, *, width: int) -> list[str]:
    """Render the run of a finding. Only a very long one is shortened."""
    return _lines(excerpt(finding), {fault.number: fault.text for fault in finding.faults}, width)


def short_trace_lines(finding: FindingPart, *, width: int, room: int) -> list[str]:
    """Render the rows that the verdict rests on, and as many others as fit in `room` lines."""
    steps = _steps_of(finding)
    labels = {fault.number: fault.text for fault in finding.faults}
    whole = _lines([Block(0, steps)], labels, width)
    if len(whole) <= room:
        return whole
    shown = _evidence(steps)
    for position in _by_relevance(steps):
        if len(_lines(_blocks(steps, shown | {position}), labels, width)) <= room:
            shown.add(position)
    return _lines(_blocks(steps, shown), labels, width)


def _evidence(steps: Sequence[Step]) -> set[int]:
    """Return the positions of the rows that the verdict rests on, which no timeline omits.

    Of a long series of like rows, as from a loop, the first two and the last stand for the others.
    """
    # A fault that lasts marks many rows, of which the first is enough.
    first_rows: dict[int, int] = {}
    for position, step in enumerate(steps):
        for number in step.faults:
            first_rows.setdefault(number, position)
    undone = {step.undoes for step in steps if step.about} - {None}
    # What a call did depends on the other calls of its operation, such as an update between two others.
    operations = {step.operation for step in steps if step.about} - {""}
    has_restart = any(step.kind == "restarted" for step in steps)
    series: dict[tuple[str, str, str], list[int]] = {}
    for position, step in enumerate(steps):
        if step.about or step.number in undone or step.kind in _ALWAYS_SHOWN:
            series.setdefault((step.kind, step.operation, step.told), []).append(position)
        elif step.operation in operations:
            # These are a series of their own, so that a loop does not displace the calls at fault.
            series.setdefault(("related", step.operation, step.told), []).append(position)
        elif step.kind == "asked" and (has_restart or not step.ok):
            # After a restart, the agent may get an answer that no call explains.
            series.setdefault((step.kind, "", ""), []).append(position)
    shown = set(first_rows.values())
    for positions in series.values():
        shown.update(positions if len(positions) <= _SERIES_MAX else (*positions[:2], positions[-1]))
    # The tool call above a row says why the call was made, and what the agent learned of it.
    for position in [position for position in shown if steps[position].about]:
        shown.update(_heading_above(steps, position))
    return shown


def _heading_above(steps: Sequence[Step], position: int) -> list[int]:
    return [above for above in range(position) if steps[above].kind in _HEADINGS][-1:]


def _by_relevance(steps: Sequence[Step]) -> list[int]:
    """Return the positions of the rows worth showing, starting with those that a reader needs most."""
    central = [position for position, step in enumerate(steps) if step.about or step.faults]
    undone = {steps[position].undoes for position in central} - {None}
    ranked = [position for position, step in enumerate(steps) if step.number in undone]
    for position in central:
        ranked += [position, *_heading_above(steps, position)]
    ranked += [position for position, step in enumerate(steps) if _is_notable(step)]
    # The reaction to a fault is at the end of a run. An agent's other tool calls would only fill the space.
    ranked += [position for position in reversed(range(len(steps))) if steps[position].kind != "asked"]
    return list(dict.fromkeys(ranked))


def _blocks(steps: Sequence[Step], shown: Collection[int]) -> list[Block]:
    """Return the rows at these positions, with a count in place of the others."""
    blocks: list[Block] = []
    following = 0
    for position in (*sorted(shown), len(steps)):
        skipped, row = steps[following:position], steps[position : position + 1]
        if len(skipped) == 1:  # a line that replaces a single row saves nothing
            blocks.append(Block(0, (*skipped, *row)))
        else:
            blocks.append(Block(len(skipped), row))
        following = position + 1
    return blocks


def replay_lines(run: ReplayPart, *, width: int = 100) -> list[str]:
    """Render the timeline of a replayed run."""
    words = {fault.number: fault.text for fault in run.faults}
    return _lines([Block(0, run.timeline)], words, max(width, 40))


def excerpt(finding: FindingPart) -> list[Block]:
    """Select the rows to show: all of a short timeline, or the ends and notable rows of a long one."""
    steps = _steps_of(finding)
    if len(steps) <= _ROWS_MAX:
        return [Block(0, steps)]
    undone = {step.undoes for step in steps if step.about or step.faults}
    last, evidence = len(steps) - _KEPT_AT_ENDS, _evidence(steps)
    blocks: list[Block] = []
    hidden, kept = 0, 0
    for position, step in enumerate(steps):
        is_wanted = _is_notable(step) or step.number in undone - {None}
        is_needed = position < _KEPT_AT_ENDS or position >= last or position in evidence
        if is_needed or (is_wanted and kept < _ROWS_MAX):
            blocks.append(Block(hidden, (step,)))
            hidden, kept = 0, kept + 1
        else:
            hidden += 1
    return blocks


def _steps_of(finding: FindingPart) -> Sequence[Step]:
    steps = _without_routine_writes(finding.timeline)
    if steps and steps[-1].kind == "ended" and steps[-1].ok and not steps[-1].saga:
        steps = steps[:-1]  # a verdict that rests on the reported outcome states it
    return steps


def _is_notable(step: Step) -> bool:
    agent_saw_failure = step.kind == "asked" and not step.ok
    irregular_event = step.kind == "event" and step.happened
    return bool(
        step.about or step.faults or step.kind in _ALWAYS_SHOWN or agent_saw_failure or irregular_event
    )


def _without_routine_writes(steps: Sequence[Step]) -> Sequence[Step]:
    """Drop store writes unless a process crashed or a store failed."""
    if any(step.kind in _CRASH_KINDS or (step.kind == "noted" and step.faults) for step in steps):
        return steps
    return [step for step in steps if step.kind != "noted"]


def _lines(blocks: Sequence[Block], words: dict[int, str], width: int) -> list[str]:
    sagas = max((step.saga for block in blocks for step in block.steps), default=0)
    width -= len(_gutter(0, sagas))
    made = [step for block in blocks for step in block.steps if step.kind == "call"]
    response = min(max((len(step.told) for step in made), default=0), _RESPONSE_MAX)
    remark = min(max((len(step.remark) for step in made), default=0), _REMARK_MAX)
    what = min(max((len(step.what) for step in made), default=0), max(12, width - response - remark - 9))
    columns = _Columns(what, response, width)
    lines: list[str] = []
    for block in blocks:
        if block.hidden:
            lines.append(f"     ... {block.hidden} more rows ...")
        for step in block.steps:
            rows = _call(step, words, columns) if step.kind == "call" else _event(step, words, width)
            rows += (shorten(f"       {row}", width) for row in step.rows)
            lines += (_gutter(step.saga if row is rows[0] else 0, sagas) + row for row in rows)
    return lines


def _gutter(saga: int, sagas: int) -> str:
    """Return a lane for each of several sagas, with the number of the one that a row belongs to."""
    return (
        f"   {' '.join(str(saga) if lane == saga else '|' for lane in range(1, sagas + 1))}" if sagas else ""
    )


def _call(step: Step, words: dict[int, str], columns: _Columns) -> list[str]:
    what, response = shorten(step.what, columns.what), shorten(step.told, columns.response)
    line = f"{step.number:>4} {what:<{columns.what}}  {response:<{columns.response}}"
    if step.remark:
        line += f"  {shorten(step.remark, _REMARK_MAX)}"
    return _with_fault_labels(shorten(line, columns.width), step, words, columns.width)


def _event(step: Step, words: dict[int, str], width: int) -> list[str]:
    if step.kind == "noted":
        text = ": ".join(filter(None, (f"{step.what} {step.happened}", step.remark)))
    else:
        text = ": ".join(filter(None, (step.what, step.happened)))
    response = f" -> {step.told}" if step.told else ""
    return _with_fault_labels(shorten(f"   {_MARKS[step.kind]} {text}{response}", width), step, words, width)


def _with_fault_labels(line: str, step: Step, words: dict[int, str], width: int) -> list[str]:
    """Append the faults that a row met: the first on the same line if it fits, the others below."""
    arrows = [f"<- fault {number}: {words.get(number, '')}" for number in step.faults]
    if arrows and len(line) + 3 + len(arrows[0]) <= width:
        line += "   " + arrows.pop(0)
    return [line.rstrip(), *(shorten(f"         {arrow}", width) for arrow in arrows)]
