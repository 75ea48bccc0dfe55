"""The text of an audit: one ranked list of problems, and what was and was not explored."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from sagaproof._audit.results import Obstacle, Results, TestResult
from sagaproof._checks.mistakes import impact_order
from sagaproof._plugin.scan import NOTHING_FOUND, unknown_lines
from sagaproof._report.formatting import plural, shorten
from sagaproof._report.schema import ProblemPart
from sagaproof._report.text.card import details_hint, place_of, problem_card

_REASON_MAX: Final = 200
_ALSO_MAX: Final = 3
_WARNINGS_MAX: Final = 3
_ADVICE: Final[dict[str, str]] = {
    Obstacle.OUTSIDE_SAGA: "; add a test for each (-v lists them)",
    Obstacle.STOPPED: "; mock the calls that the gaps name",
    Obstacle.TIME: "; raise it with --saga-seconds, or select fewer tests",
    Obstacle.FAILED_FIRST: "; fix the test, or leave out -x and --maxfail",
}


class Listed(NamedTuple):
    """A problem, and those that other tests show at the same lines but for other operations, by operation."""

    problem: ProblemPart
    also: dict[str, ProblemPart]


def ranked_problems(tests: Iterable[TestResult]) -> list[Listed]:
    """Return the problems of all tests, each once. Those that rest on a guess come last."""
    problems = [ProblemPart.model_validate_json(text) for test in tests for text in test["problems"]]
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
    unique = []
    for problem in problems:
        places = {(problem.id, place_of(location)) for location in problem.locations} or {
            (problem.id, problem.keep)
        }
        if not places <= by_place.keys():
            unique.append(Listed(problem, {}))
            for place in places:
                by_place.setdefault(place, unique[-1])
            continue
        # One line of a client can send many operations, and the example may be the most harmless of them.
        for location in problem.locations:
            listed = by_place[problem.id, place_of(location)]
            if location.operation not in {shown.operation for shown in listed.problem.locations}:
                listed.also.setdefault(location.operation, problem)
    return unique


def _also_lines(also: dict[str, ProblemPart], *, verbose: bool) -> Iterator[str]:
    if verbose:
        yield from (f"   also    {operation}: {problem.keep}" for operation, problem in also.items())
    elif len(also) > _ALSO_MAX:
        yield f"   also    {len(also)} other operations have this problem; -v lists them"
    elif also:
        yield f"   also    {', '.join(also)}"


def summary_lines(results: Results, *, width: int, verbose: bool) -> Iterator[str]:
    """Yield the problems, a line for each test that could not be explored, and the totals."""
    tests = sorted(results["tests"], key=lambda test: test["nodeid"])
    problems = []
    for problem, also in ranked_problems(tests):
        problems.append(problem)
        yield from problem_card(problem, width=width, verbose=verbose)
        yield from _also_lines(also, verbose=verbose)
        yield ""
    if problems and not verbose:
        yield details_hint(problems)
    for test in tests:
        yield from _test_lines(test, results, verbose=verbose)
    if verbose:
        for site in sorted(results["sites"].values(), key=lambda site: site["text"]):
            yield f"{site['text']}: {site['obstacle'] or 'explored'}"
    else:
        yield from _condensed_messages(tests)
    yield from results["errors"]
    yield from unknown_lines(results["unknown"], verbose=verbose)
    if results["blocked"]:
        hosts = ", ".join(results["blocked"])
        yield f"warning: connections to {hosts} were blocked; the audit reaches only loopback"
    yield from _totals(results, problems)


def replay_summary(test: TestResult, plan: str, *, width: int) -> Iterator[str]:
    """Yield the problems of a replay, or else its trace."""
    problems = ranked_problems([test])
    for problem, _ in problems:
        yield from problem_card(problem, width=width)
    yield from test["trace"]
    yield from _stopped_lines(test)
    if problems or test["trace"]:
        yield f"{plural(len(problems), 'problem')} in the replay of {plan or 'no fault'}"
    else:
        yield f"{test['nodeid']} cannot replay {plan!r}: {test['reason']}"


def _test_lines(test: TestResult, results: Results, *, verbose: bool) -> Iterator[str]:
    # If another test has explored its call sites, nothing is lost.
    has_cost = any(
        results["sites"][key]["obstacle"] not in {"", Obstacle.ONLY_FAILURES} for key in test["sites"]
    )
    if test["reason"] and (verbose or has_cost or test["is_explored"]):
        reason = test["reason"] if verbose else shorten(test["reason"], _REASON_MAX)
        yield f"gap: {test['nodeid']}: {reason}"
    elif verbose:
        yield f"{test['nodeid']}: {plural(test['runs'], 'run')}, {plural(len(test['problems']), 'problem')}"
    yield from _stopped_lines(test)
    if verbose:
        yield from (f"  warning: {text}" for text in test["accepted"])
        yield from (f"  {message}" for message in test["messages"])


def _stopped_lines(test: TestResult) -> Iterator[str]:
    for attempt in test["stopped"]:
        yield f"gap: {test['nodeid']}: stopped an attempt to {attempt}; what would follow it is not judged"


def _condensed_messages(tests: list[TestResult]) -> Iterator[str]:
    """Yield the gaps and warnings of all tests in a few lines, because most tests of a project share them."""
    gaps = Counter(name for test in tests for name in set(test["gaps"]))
    for name, count in sorted(gaps.items()):
        yield f"gap: {name}, in {plural(count, 'test')}; see -v"
    accepted = {text.partition(" ")[0].partition("=")[0] for test in tests for text in test["accepted"]}
    if accepted:
        operations = plural(len(accepted), "operation")
        yield f"warning: the code seems to accept failures of {operations} on purpose; see -v"
    warnings = Counter(text for test in tests for text in test["warnings"])
    for text, _ in warnings.most_common(_WARNINGS_MAX):
        yield f"warning: {text}"
    if len(warnings) > _WARNINGS_MAX:
        yield f"{plural(len(warnings) - _WARNINGS_MAX, 'more warning')} with -v"


def _totals(results: Results, problems: list[ProblemPart]) -> Iterator[str]:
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
    if known := sum(test["known"] for test in results["tests"]):
        found += f"; {known} more in the baseline"
    yield found
    obstacles = Counter(site["obstacle"] for site in sites)
    explored, runs = obstacles.pop("", 0), sum(test["runs"] for test in results["tests"])
    done = f"{plural(explored, 'call site')} explored in {plural(runs, 'run')}"
    lost = (
        f", without those of {plural(results['lost_workers'], 'lost worker')}"
        if results["lost_workers"]
        else ""
    )
    yield f"{done}, {obstacles.total()} not explored{lost}"
    for obstacle, count in obstacles.most_common():
        yield f"  {count} {obstacle}{_ADVICE.get(obstacle, '')}"
