"""Select the rows of a run to show, and render them as plain text."""

from __future__ import annotations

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
_ALWAYS_SHOWN: Final = {"landed", "broke", "died", "spoiled", "restarted", "gave_up", "ended"}
_OUTCOMES: Final = {"completed", "compensated", "escalated", "refused"}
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
    """Render the most relevant rows of a run in `room` lines, or in as many as its faults need."""
    steps = _steps_of(finding)
    if steps and steps[-1].kind == "ended" and not steps[-1].saga and steps[-1].what in finding.says:
        steps = steps[:-1]
    labels = {fault.number: fault.text for fault in finding.faults}
    whole = _lines([Block(0, steps)], labels, width)
    if len(whole) <= room:
        return whole
    # A fault that lasts marks many rows, of which the first is enough.
    first_rows: dict[int, int] = {}
    for position, step in enumerate(steps):
        for number in step.faults:
            first_rows.setdefault(number, position)
    shown = set(first_rows.values())
    for position in _by_relevance(steps):
        if len(_lines(_blocks(steps, shown | {position}), labels, width)) <= room:
            shown.add(position)
    lines = _lines(_blocks(steps, shown), labels, width)
    if len(lines) <= room:
        return lines
    # Only the faults are left. One count at the end is shorter than one in each place where rows are omitted.
    faults = [steps[position] for position in sorted(shown)]
    return _lines([Block(0, faults), Block(len(steps) - len(faults), ())], labels, width)


def _by_relevance(steps: Sequence[Step]) -> list[int]:
    """Return the positions of the rows worth showing, starting with those that a reader needs most."""
    about = [position for position, step in enumerate(steps) if step.about]
    central = [position for position, step in enumerate(steps) if step.about or step.faults]
    undone = {steps[position].undoes for position in central} - {None}
    # A finding may be about a dozen similar calls, so at first it gets only the outer two.
    ranked = [*about[:1], *about[-1:]]
    ranked += [position for position, step in enumerate(steps) if step.kind in _ALWAYS_SHOWN]
    ranked += [position for position, step in enumerate(steps) if step.number in undone]
    headings = [position for position, step in enumerate(steps) if step.kind in _HEADINGS]
    for position in central:
        above = [heading for heading in headings if heading < position]
        ranked += [position, *above[-1:]]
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
    last = len(steps) - _KEPT_AT_ENDS
    blocks: list[Block] = []
    hidden, kept = 0, 0
    for position, step in enumerate(steps):
        is_wanted = _is_notable(step) or step.number in undone - {None}
        if position < _KEPT_AT_ENDS or position >= last or (is_wanted and kept < _ROWS_MAX):
            blocks.append(Block(hidden, (step,)))
            hidden, kept = 0, kept + 1
        else:
            hidden += 1
    return blocks


def _steps_of(finding: FindingPart) -> Sequence[Step]:
    steps = _without_routine_writes(finding.timeline)
    is_end = bool(steps) and steps[-1].kind == "ended" and not steps[-1].saga
    if is_end and finding.claim in _OUTCOMES and not steps[-1].what.endswith("returned"):
        steps = steps[:-1]  # the title of the card already states it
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
