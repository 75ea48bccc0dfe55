"""The text of an audit: one ranked list of problems, the failure table, and what was and was not explored."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from math import ceil
from typing import Final, NamedTuple

from sagaproof._audit.results import ActionResult, Results, SiteState
from sagaproof._checks.mistakes import impact_order
from sagaproof._plugin.scan import NOTHING_FOUND
from sagaproof._report.failure_table import importance, leftovers_text, row_lines
from sagaproof._report.formatting import plural, shorten
from sagaproof._report.schema import FailurePart, ProblemPart
from sagaproof._report.text.card import details_hint, place_of, problem_card

_REASON_MAX: Final = 200
_ALSO_MAX: Final = 3
_ROWS_MAX: Final = 3
_GAPS_MAX: Final = 3
_SCREEN_LINES: Final = 24
_ADVICE: Final[dict[str, str]] = {
    SiteState.FAULTED: "; raise --saga-seconds",
    SiteState.STOPPED: "; mock the calls that the gaps name",
    SiteState.TIME: "; raise it with --saga-seconds, or select fewer tests",
    SiteState.FAILED_FIRST: "; fix the test, or leave out -x and --maxfail",
}


class Listed(NamedTuple):
    """A problem, and those that other tests show in the same code for other operations, by their label."""

    problem: ProblemPart
    also: dict[str, ProblemPart]


def ranked_problems(actions: Iterable[ActionResult]) -> list[Listed]:
    """Return the problems of all tests, each once. Those that rest on a guess come last."""
    problems = [ProblemPart.model_validate_json(text) for action in actions for text in action["problems"]]
    problems.sort(
        key=lambda problem: (
            bool(problem.guesses),
            impact_order(problem.id, problem.severity),
            -len(problem.locations),
            len(problem.example.timeline),
            problem.keep,
        )
    )
    by_place: dict[tuple[str, str], Listed] = {}
    by_client: dict[tuple[str, ...], Listed] = {}
    unique = []
    for problem in problems:
        places = {(problem.id, place_of(location)) for location in problem.locations} or {
            (problem.id, problem.keep)
        }
        if not places <= by_place.keys():
            listed = Listed(problem, {})
            if client := _client_key(problem):
                listed = by_client.setdefault(client, listed)
            if listed.problem is problem:
                unique.append(listed)
            else:
                [location] = problem.locations
                listed.also.setdefault(f"{location.operation} ({place_of(location)})", problem)
            for place in places:
                by_place.setdefault(place, listed)
            continue
        # One line of a client can send many operations, and the example may be the most harmless of them.
        for location in problem.locations:
            listed = by_place[problem.id, place_of(location)]
            named = (listed.problem, *listed.also.values())
            if location.operation not in {shown.operation for one in named for shown in one.locations}:
                listed.also.setdefault(location.operation, problem)
    return unique


def _client_key(problem: ProblemPart) -> tuple[str, ...]:
    """Identify one failure of one call inside a client, which every step that uses the client would show."""
    calls = [row for row in problem.example.timeline if row.kind == "call"]
    if len(calls) != 1 or len(problem.locations) != 1 or not calls[0].site:
        return ()
    return (problem.id, calls[0].site, problem.example.says.replace(calls[0].operation, ""))


def _also_lines(also: dict[str, ProblemPart], *, verbose: bool) -> Iterator[str]:
    if verbose:
        yield from (f"   also    {operation}: {problem.keep}" for operation, problem in also.items())
    elif len(also) > _ALSO_MAX:
        yield f"   also    {len(also)} other operations have this problem; -v lists them"
    elif also:
        yield f"   also    {', '.join(also)}"


def summary_lines(results: Results, *, width: int, verbose: bool) -> Iterator[str]:
    """Yield the problems, the failure table, the warnings, gaps and assumptions, and the totals."""
    actions = sorted(results["actions"], key=lambda action: action["name"])
    problems = []
    for problem, also in ranked_problems(actions):
        problems.append(problem)
        yield from problem_card(problem, width=width, verbose=verbose)
        yield from _also_lines(also, verbose=verbose)
        yield ""
    if problems and not verbose:
        yield details_hint(problems)
    rows = [row for action in actions for row in _rows_of(action)]
    warnings = _warning_lines(actions)
    rest = [*_details(actions, results)] if verbose else [*warnings, *_condensed(actions, results)]
    rest += results["errors"]
    if results["blocked"]:
        hosts = ", ".join(results["blocked"])
        rest.append(f"warning: connections to {hosts} were blocked; the audit reaches only loopback")
    rest += _totals(results, problems, rows, len(warnings))
    shown = rows if verbose else _main_rows(rows, _SCREEN_LINES - 1 - _height(rest, width), width)
    if shown:
        yield "Failure table" + (
            "" if verbose else f", {len(shown)} of {plural(len(rows), 'row')}; all with -v"
        )
    for row in shown:
        yield from row_lines(row)
    yield from rest


def _warning_lines(actions: list[ActionResult]) -> list[str]:
    """Return a line for each warning: those of the rules, and then the others, the most common first."""
    rows = sorted((row for action in actions for row in _rows_of(action)), key=importance)
    of_rules = (f"{row.site}: {text}" if row.site else text for row in rows for text in row.warnings)
    others = Counter(text for action in actions for text in action["warnings"])
    return [f"warning: {text}" for text in dict.fromkeys([*of_rules, *dict(others.most_common())])]


def _rows_of(action: ActionResult) -> list[FailurePart]:
    return [FailurePart.model_validate_json(text) for text in action["rows"]]


def _height(lines: Iterable[str], width: int) -> int:
    return sum(ceil(len(line) / width) for line in lines)


def _main_rows(rows: list[FailurePart], room: int, width: int) -> list[FailurePart]:
    """Return the rows with warnings or leftovers that matter most: as many as fit, and at least one.

    Their warnings are left out, since each has a line of its own.
    """
    by_call: dict[tuple[str, str], FailurePart] = {}
    for row in sorted(rows, key=importance):
        if row.has_leftovers or row.warnings:
            by_call.setdefault((row.site, row.fails), row)
    # The first row of another action says more than the second of this one.
    firsts = {row.action: row for row in reversed(by_call.values())}
    ranked = sorted(by_call.values(), key=lambda row: firsts[row.action] is not row)
    shown: list[FailurePart] = []
    for row in (one.model_copy(update={"warnings": ()}) for one in ranked[:_ROWS_MAX]):
        room -= _height(row_lines(row), width)
        if room >= 0 or not shown:
            shown.append(row)
    return shown


def replay_summary(action: ActionResult, plan: str, *, width: int) -> Iterator[str]:
    """Yield the problems of a replay, or else its trace. That of a row ends with the row."""
    problems = ranked_problems([action])
    for problem, _ in problems:
        yield from problem_card(problem, width=width)
    yield from action["trace"]
    yield from _stopped_lines(action)
    if action["is_explored"]:
        yield f"{plural(len(problems), 'problem')} in the replay of {plan or 'no fault'}"
    elif action["trace"]:
        for row in _rows_of(action):
            yield from row_lines(row)
        yield f"the replay of {plan} is an observation, and is not judged"
    else:
        yield f"{action['name']} cannot replay {plan!r}: {action['reason']}"


def _details(actions: list[ActionResult], results: Results) -> Iterator[str]:
    for action in actions:
        found = f"{plural(action['runs'], 'run')}, {plural(len(action['problems']), 'problem')}"
        yield (
            f"gap: {action['name']}: {action['reason']}" if action["reason"] else f"{action['name']}: {found}"
        )
        yield from _stopped_lines(action)
        yield from (f"  {message}" for message in action["messages"])
    for site in sorted(results["sites"].values(), key=lambda site: site["text"]):
        yield f"{site['text']}: {site['state']}"
    for kind, calls in (("writes", results["assumed_writes"]), ("reads", results["assumed_reads"])):
        if calls:
            yield f"assumed to be {kind}: {', '.join(calls)}"


def _stopped_lines(action: ActionResult) -> Iterator[str]:
    for attempt in action["stopped"]:
        yield f"gap: {action['name']}: stopped an attempt to {attempt}; what would follow it is not judged"


def _condensed(actions: list[ActionResult], results: Results) -> Iterator[str]:
    """Yield the gaps and assumptions in a few lines, because most tests of a project share them."""
    messages = [line for action in actions for line in _stopped_lines(action)]
    for action in actions:
        # If another test has explored its call sites, nothing is lost.
        has_cost = any(results["sites"][key]["state"] != SiteState.EXPLORED for key in action["sites"])
        if action["reason"] and (has_cost or action["is_explored"]):
            messages.append(f"gap: {action['name']}: {shorten(action['reason'], _REASON_MAX)}")
    gaps = Counter(name for action in actions for name in set(action["gaps"]))
    messages += [f"gap: {name}, in {plural(count, 'test')}; see -v" for name, count in sorted(gaps.items())]
    yield from messages[:_GAPS_MAX]
    if len(messages) > _GAPS_MAX:
        yield f"gaps: {len(messages) - _GAPS_MAX} more with -v"
    assumptions: dict[str, Collection[str]] = {
        "write": results["assumed_writes"],
        "read": results["assumed_reads"],
        "exception type": {service for action in actions for service in action["assumed"]},
    }
    if counts := [plural(len(names), noun) for noun, names in assumptions.items() if names]:
        yield f"assumed: {', '.join(counts)}; see -v"


def _totals(
    results: Results, problems: list[ProblemPart], rows: list[FailurePart], warnings: int
) -> Iterator[str]:
    sites = results["sites"].values()
    if not sites and results["errors"]:
        yield f"No call site was found ({results['watched']} watched)."
        return
    if not sites:
        yield f"No test makes an external write from your code ({results['watched']} watched)."
        yield from NOTHING_FOUND
        return
    found = plural(len(problems), "problem")
    if guessed := sum(bool(problem.guesses) for problem in problems):
        found += f", of which {guessed} {'rests' if guessed == 1 else 'rest'} on a guess"
    if known := sum(action["known"] for action in results["actions"]):
        found += f"; {known} more in the baseline"
    if warnings:
        found += f"; {plural(warnings, 'warning')}"
    if leftovers := leftovers_text(rows):
        found += f"; {leftovers}"
    yield found
    obstacles = Counter(site["state"] for site in sites)
    explored, runs = (
        obstacles.pop(SiteState.EXPLORED, 0),
        sum(action["runs"] for action in results["actions"]),
    )
    done = f"{plural(explored, 'call site')} explored in {plural(runs, 'run')}"
    lost = (
        f", without those of {plural(results['lost_workers'], 'lost worker')}"
        if results["lost_workers"]
        else ""
    )
    yield f"{done}, {obstacles.total()} not explored{lost}"
    for obstacle, count in obstacles.most_common():
        yield f"  {count} {obstacle}{_ADVICE.get(obstacle, '')}"
