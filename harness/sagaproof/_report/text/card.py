"""Render a problem or a finding as a plain-text card, with its run and its replay command."""

import textwrap
from collections.abc import Sequence
from typing import Final

from sagaproof._checks.mistakes import Mistake
from sagaproof._report.check_docs import explain_command
from sagaproof._report.findings import Group
from sagaproof._report.formatting import shorten
from sagaproof._report.problems import problem_id_of
from sagaproof._report.schema import FindingPart, LocationPart, ProblemPart
from sagaproof._report.text.trace import short_trace_lines, trace_lines

_SLUG_WIDTH: Final = 27
_PLACES_MAX: Final = 3
_SOURCE_MIN: Final = 20
_HALF_SCREEN: Final = 24
_TRACE_LINES_MIN: Final = 5
_TRACE_LINES_MAX: Final = 10

_NEEDS_EVIDENCE: Final = {
    Mistake.INCOMPLETE_ESCALATION,
    Mistake.ORIGINAL_ERROR_LOST,
    Mistake.BROKEN_INVARIANT,
    Mistake.FAILED_ASSERTION,
}
"""Their fix depends on what the check saw, which the run does not show."""


def problem_card(problem: ProblemPart, *, width: int = 100, verbose: bool = True) -> list[str]:
    """Render a problem like a compiler error, within `width` except for commands and paths.

    Without `verbose`, it has only the main places and rows, and neither its checks nor a regression test.
    """
    width = max(width, 40)
    head = _wrapped(f" {problem.severity}: ", f"{problem.title} [{problem.id}]", width)
    head += _locations(problem.locations, width, verbose=verbose)
    tail = _result_and_fix(problem, width, verbose=verbose)
    if verbose:
        return [*head, *trace_lines(problem.example, width=width), *tail]
    # The run is the only part that can be shortened, so it gets the lines that are left.
    room = _HALF_SCREEN - len(head) - len(tail)
    room = max(_TRACE_LINES_MIN, min(room, _TRACE_LINES_MAX))
    return [*head, *short_trace_lines(problem.example, width=width, room=room), *tail]


def _result_and_fix(problem: ProblemPart, width: int, *, verbose: bool) -> list[str]:
    example = problem.example
    lines = _wrapped("   result  ", example.says, width)
    is_diagnosed = problem.id in set(Mistake)  # otherwise the title only names a check
    if verbose or problem.id in _NEEDS_EVIDENCE or not is_diagnosed:
        lines += _wrapped("   because ", example.because, width)
    for guess in problem.guesses:
        lines += _wrapped("   guess   ", guess, width)
    lines += _wrapped("   fix     ", problem.fix, width)
    lines += _how_to_accept(problem)
    if verbose:
        # These are what `skip_checks` takes. A finding's key starts with its check.
        checks = dict.fromkeys((example.check, *(key.rpartition(" [")[0] for key in problem.findings)))
        lines += _wrapped("   checks  ", ", ".join(checks), width)
        if command := explain_command(problem.id):
            lines.append(f"   explain {command}")
    if verbose or example.origin == "given":  # replaying a generated script takes a whole test
        lines += _replay(example, [example.replay])
    if problem.keep:
        lines.append(f"   keep    {problem.keep}")
    return lines


def details_hint(problems: Sequence[ProblemPart]) -> str:
    """Return the line below short cards, which says where the rest is."""
    hint = "More: -v"
    built_in = [problem.id for problem in problems if problem.fix]  # a custom check has none
    if built_in:
        hint += f", or sagaproof explain {built_in[0]}"
    if any(problem.example.origin != "given" for problem in problems):
        hint += ". Regression tests: --saga-keep=FILE"
    return hint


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


def _locations(locations: Sequence[LocationPart], width: int, *, verbose: bool) -> list[str]:
    sources = {place_of(location): location.source for location in locations if location.line}
    shown = list(sources)
    if not verbose and len(shown) > _PLACES_MAX:
        shown = shown[: _PLACES_MAX - 1]
    longest = max(map(len, shown), default=0)
    lines = []
    for place in shown:
        # The path stays whole, so that a terminal or an editor can open it.
        start, source = f"   --> {place:<{longest}}  ", sources[place]
        if not verbose:
            room = width - len(start)
            source = shorten(source, room) if room >= _SOURCE_MIN else ""
        lines.append(f"{start}{source}".rstrip())
    if len(shown) < len(sources):
        lines.append(f"   --> {len(sources) - len(shown)} more places")
    return lines


def card(
    finding: FindingPart,
    also: Sequence[FindingPart] = (),
    *,
    problems: Sequence[ProblemPart] = (),
    width: int = 100,
) -> list[str]:
    """Render a finding within `width`, except for commands, under the id that it has in `problems`.

    `also` are other findings of the same run.
    """
    width, group = max(width, 40), Group(finding, tuple(also))
    problem = problem_id_of(finding, problems)
    lines = [*_title(problem, finding, width), *trace_lines(finding, width=width)]
    lines += _wrapped("   because ", finding.because, width)
    for other in group.also:
        lines += _wrapped("   also    ", f"{other.says} [{problem_id_of(other, problems)}]", width)
    lines += _wrapped("   checks  ", ", ".join(one.check for one in (finding, *group.also)), width)
    if command := explain_command(problem):
        lines.append(f"   explain {command}")
    return [*lines, *_replay(finding, group.replays)]


def _title(problem: str, finding: FindingPart, width: int) -> list[str]:
    slug = f" {problem}".ljust(_SLUG_WIDTH) + " "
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
