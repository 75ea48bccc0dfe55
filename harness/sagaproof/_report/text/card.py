"""Render a problem or a finding as a plain-text card, with its timeline and its replay command."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from typing import Final, NamedTuple

from sagaproof._checks.mistakes import Mistake
from sagaproof._report.findings import Group
from sagaproof._report.formatting import shorten
from sagaproof._report.schema import FindingPart, LocationPart, ProblemPart, ReplayPart, Step

_SLUG_WIDTH: Final = 27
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
_BRIEF_ROWS_MAX: Final = 7
_BRIEF_CALLS_MAX: Final = 3
_BRIEF_PLACES_MAX: Final = 2
_ALWAYS_SHOWN: Final = {"landed", "broke", "died", "spoiled", "restarted", "gave_up", "ended"}
_OUTCOMES: Final = {"completed", "compensated", "escalated", "refused"}
_CRASH_KINDS: Final = {"died", "spoiled"}
_ABOUT_WORDING: Final = {Mistake.INCOMPLETE_ESCALATION, Mistake.ORIGINAL_ERROR_LOST}


class _Columns(NamedTuple):
    what: int
    told: int
    width: int


def problem_card(problem: ProblemPart, *, width: int = 100) -> list[str]:
    """Render a problem like a compiler error, within `width` except for commands and source lines."""
    width, example = max(width, 40), problem.example
    checks = dict.fromkeys((example.check, *(key.rpartition(" [")[0] for key in problem.findings)))
    return [
        *_wrapped(f" {problem.severity}: ", f"{problem.title} [{problem.id}]", width),
        *_locations(problem.locations),
        *_lines(excerpt(example), {fault.number: fault.text for fault in example.faults}, width),
        *_wrapped("   result  ", example.says, width),
        *_wrapped("   because ", example.because, width),
        *(line for guess in problem.guesses for line in _wrapped("   guess   ", guess, width)),
        *_wrapped("   fix     ", problem.fix, width),
        *_how_to_accept(problem),
        *_wrapped("   checks  ", ", ".join(checks), width),
        *([f"   explain {example.help}"] if example.help else []),
        *_replay(example, [example.replay]),
        *([f"   keep    {problem.keep}"] if problem.keep else []),
    ]


def is_of_agent(problem: ProblemPart) -> bool:
    """Return whether a problem was found in the run of an agent."""
    return any(step.kind in {"asked", "gave_up"} for step in problem.example.timeline)


def brief_card(problem: ProblemPart, *, width: int = 100) -> list[str]:
    """Render only the place, the run and the fix of a problem, without its checks and regression test."""
    width, example = max(width, 40), problem.example
    places = _locations(problem.locations)
    if (hidden := len(places) - _BRIEF_PLACES_MAX) > 1:
        places[_BRIEF_PLACES_MAX:] = [f"   --> {hidden} more places"]
    # A custom check has no fix, and a fix to a report depends on what the check missed in it.
    needs_evidence = not problem.fix or problem.id in _ABOUT_WORDING
    return [
        *_wrapped(f" {problem.severity}: ", f"{problem.title} [{problem.id}]", width),
        *places,
        *_lines(_brief_excerpt(example), {fault.number: fault.text for fault in example.faults}, width),
        *_wrapped("   result  ", example.says, width),
        *_wrapped("   because ", example.because if needs_evidence else "", width),
        *_wrapped("   fix     ", problem.fix, width),
        *_how_to_accept(problem),
        *([f"   replay  {example.replay}"] if example.origin == "given" else []),
    ]


def _how_to_accept(problem: ProblemPart) -> list[str]:
    """Return the line that accepts a problem, if that may be a decision of design rather than a bug."""
    if problem.id != Mistake.NO_ROLLBACK:
        return []
    value = f'{{"{problem.id}": "your reason"}}'
    if problem.example.origin == "given":
        return [f"   accept  add to @explore: accept={value}"]
    return [f"   accept  add to the machine: accept = {value}"]


def _replay(finding: FindingPart, commands: Sequence[str]) -> list[str]:
    """Return the replay commands. For a generated script they are followed by the test that they run."""
    if finding.origin == "given":
        return [f"   replay  {command}" for command in commands]
    test = finding.snippet.rstrip("\n").split("\n")
    return [
        f"   replay  add the test below, then run: {finding.replay}",
        "",
        "Paste this into a test:",
        "",
        *test,
    ]


def place_of(location: LocationPart) -> str:
    """Return `file:line`, or the operation if the line is unknown."""
    return f"{location.file}:{location.line}" if location.line else location.operation


def _locations(locations: Sequence[LocationPart]) -> list[str]:
    sources = {place_of(one): one.source for one in locations if one.line}
    longest = max(map(len, sources), default=0)
    return [f"   --> {place:<{longest}}  {source}".rstrip() for place, source in sources.items()]


def card(finding: FindingPart, also: Sequence[FindingPart] = (), *, width: int = 100) -> list[str]:
    """Render a finding within `width`, except for commands. `also` are other findings of the same run."""
    width = max(width, 40)
    return [
        *_title(finding, width),
        *_lines(excerpt(finding), {fault.number: fault.text for fault in finding.faults}, width),
        *_wrapped("   because ", finding.because, width),
        *(line for other in also for line in _wrapped(f"   also: {other.check}  ", other.says, width)),
        *([f"   explain {finding.help}"] if finding.help else []),
        *_replay(finding, Group(finding, tuple(also)).replays),
    ]


def replay_lines(run: ReplayPart, *, width: int = 100) -> list[str]:
    """Render the timeline of a replayed run."""
    words = {fault.number: fault.text for fault in run.faults}
    return _lines([Block(0, run.timeline)], words, max(width, 40))


def _title(finding: FindingPart, width: int) -> list[str]:
    slug = f" {finding.check}".ljust(_SLUG_WIDTH) + " "
    if width - len(slug) >= len(slug):
        return _wrapped(slug, finding.says, width)
    return [slug.rstrip(), *_wrapped("   ", finding.says, width)]


def _wrapped(head: str, text: str, width: int) -> list[str]:
    if not text:
        return []
    indent = " " * (len(head) if len(head) <= width // 2 else 5)
    return textwrap.wrap(
        text,
        width,
        initial_indent=head,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )


def _lines(blocks: Sequence[Block], words: dict[int, str], width: int) -> list[str]:
    sagas = max((step.saga for block in blocks for step in block.steps), default=0)
    width -= len(_gutter(0, sagas))
    made = [step for block in blocks for step in block.steps if step.kind == "call"]
    told = min(max((len(step.told) for step in made), default=0), _RESPONSE_MAX)
    remark = min(max((len(step.remark) for step in made), default=0), _REMARK_MAX)
    what = min(max((len(step.what) for step in made), default=0), max(12, width - told - remark - 9))
    columns = _Columns(what, told, width)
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
    what, told = shorten(step.what, columns.what), shorten(step.told, columns.told)
    line = f"{step.number:>4} {what:<{columns.what}}  {told:<{columns.told}}"
    if step.remark:
        line += f"  {shorten(step.remark, _REMARK_MAX)}"
    return _with_fault_labels(shorten(line, columns.width), step, words, columns.width)


def _event(step: Step, words: dict[int, str], width: int) -> list[str]:
    if step.kind == "noted":
        text = ": ".join(filter(None, (f"{step.what} {step.happened}", step.remark)))
    else:
        text = ": ".join(filter(None, (step.what, step.happened)))
    told = f" -> {step.told}" if step.told else ""
    return _with_fault_labels(shorten(f"   {_MARKS[step.kind]} {text}{told}", width), step, words, width)


def _with_fault_labels(line: str, step: Step, words: dict[int, str], width: int) -> list[str]:
    """Append the faults that a row met: the first on the same line if it fits, the others below."""
    arrows = [f"<- fault {number}: {words.get(number, '')}" for number in step.faults]
    if arrows and len(line) + 3 + len(arrows[0]) <= width:
        line += "   " + arrows.pop(0)
    return [line.rstrip(), *(shorten(f"         {arrow}", width) for arrow in arrows)]


class Block(NamedTuple):
    """Steps to show, preceded by `hidden` omitted ones."""

    hidden: int
    steps: Sequence[Step]


def excerpt(finding: FindingPart) -> list[Block]:
    """Select the rows to show: all of a short timeline, or the ends and notable rows of a long one."""
    steps = _without_routine_writes(finding.timeline)
    is_end = bool(steps) and steps[-1].kind == "ended" and not steps[-1].saga
    if is_end and finding.claim in _OUTCOMES and not steps[-1].what.endswith("returned"):
        steps = steps[:-1]  # the title of the card already states it
    if len(steps) <= _ROWS_MAX:
        return [Block(0, steps)]
    undone = {step.undoes for step in steps if step.about or step.faults}
    last = len(steps) - _KEPT_AT_ENDS
    blocks: list[Block] = []
    hidden, kept = 0, 0
    for position, step in enumerate(steps):
        noted = _is_notable(step) or step.number in undone - {None}
        if position < _KEPT_AT_ENDS or position >= last or (noted and kept < _ROWS_MAX):
            blocks.append(Block(hidden, (step,)))
            hidden, kept = 0, kept + 1
        else:
            hidden += 1
    return blocks


def _brief_excerpt(finding: FindingPart) -> list[Block]:
    """Select the rows of an agent's run. A long one loses the tool calls in which nothing of note happens."""
    steps = list(_without_routine_writes(finding.timeline))
    if steps[-1].kind == "ended" and steps[-1].what in finding.says:
        steps.pop()
    if len(steps) <= _BRIEF_ROWS_MAX:
        return [Block(0, steps)]
    # A finding may be about a dozen similar calls, of which the first and the last are enough.
    about = [step for step in steps if step.about]
    repeated = about[1:-1] if len(about) > _BRIEF_CALLS_MAX else []
    undone = {step.undoes for step in steps if step.about or step.faults} - {None}
    shown = {len(steps) - 1}
    heading: list[int] = []
    for position, step in enumerate(steps):
        if step.kind in {"asked", "gave_up", "restarted", "ended"}:
            heading = [position]
        is_repeated = step in repeated and not step.faults
        if (_is_notable(step) and not is_repeated) or step.number in undone:
            shown.update((*heading, position))
    blocks: list[Block] = []
    following = 0
    for position in sorted(shown):
        skipped = steps[following:position]
        if len(skipped) == 1:  # a line that stands for a single row saves nothing
            blocks.append(Block(0, (*skipped, steps[position])))
        else:
            blocks.append(Block(len(skipped), (steps[position],)))
        following = position + 1
    return blocks if len(blocks) <= _ROWS_MAX else excerpt(finding)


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
