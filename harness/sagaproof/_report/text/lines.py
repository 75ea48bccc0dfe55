"""The plain lines about a scenario that all reports share. A pytest session prints them without rich."""

from collections.abc import Sequence

from sagaproof._report.build.tally import skip_reason
from sagaproof._report.findings import group_by_run
from sagaproof._report.formatting import plural
from sagaproof._report.problems import accepted_by_test, problems_of, reason_to_accept
from sagaproof._report.schema import ProblemPart, ScenarioPart
from sagaproof._report.text.card import card, details_hint, problem_card
from sagaproof._report.text.messages import gap_names
from sagaproof._search.levels import next_level


def headline(scenario: ScenarioPart, *, verbose: bool = True) -> str:
    """Return a line like `1 problem in 281 runs`, with the gaps. `verbose` adds findings and the tally."""
    if scenario.status == "empty":
        return f"nothing to run: {tally_line(scenario)}"
    found, effort = count_text(scenario, verbose=verbose), effort_text([scenario])
    result = f"{'incomplete: ' if scenario.status == 'incomplete' else ''}{found} in {effort}"
    if scenario.status == "error":
        result = f"harness error after {effort}" + (f", with {found}" if scenario.findings else "")
    if verbose:
        result += f" ({tally_line(scenario)})"
    elif scenario.shard is not None:
        result += f" ({_shard_prefix(scenario).removesuffix(', ')})"
    return result + gaps_text(scenario)


def effort_text(scenarios: Sequence[ScenarioPart]) -> str:
    """Return a phrase like `281 runs`. Those of a machine include its generated examples."""
    return plural(sum(one.runs for one in scenarios), "run")


def count_text(scenario: ScenarioPart, *, verbose: bool = True) -> str:
    """Return a phrase like `2 problems (1 known)`, to which `verbose` adds `from 9 findings`."""
    problems = problems_of(scenario)
    if not problems:
        return "no problems"
    known = sum(problem.known is not None for problem in problems)
    count = plural(len(problems), "problem") + (f" ({known} known)" if known else "")
    return f"{count} from {plural(len(scenario.findings), 'finding')}" if verbose else count


def gaps_text(scenario: ScenarioPart) -> str:
    """Return a suffix like `; gaps: database writes`, or "" if nothing went unchecked."""
    names = gap_names(scenario)
    return f"; gaps: {', '.join(names)}" if names else ""


def level_line(scenario: ScenarioPart) -> str:
    """Name the level that a campaign passed and what the next one adds, or return "" if there is none."""
    above = next_level(scenario.level)
    if above is None or scenario.status != "clean" or scenario.replayed is not None:
        return ""
    if not scenario.checks:
        return ""  # an audit has applied only its rules
    if scenario.examples is not None and scenario.cells.skipped:
        return ""  # a machine has passed a level only if it has tried all of it
    flag = "--saga-level=" if "::" in scenario.name else "--level "
    return f"passed at level {scenario.level}. Level {above.name} adds {above.adds}: {flag}{above.name}"


def tally_line(scenario: ScenarioPart) -> str:
    """Sum the tally into a line like `all 412 plans with up to 2 faults: 281 run, 131 pruned`."""
    tried = [row for row in scenario.tally if row.attempted]
    if not tried:
        return "nothing was attempted"
    depth = f"with up to {plural(tried[-1].k, 'fault')}" if tried[-1].k else "without faults"
    if scenario.examples is not None:
        covered, coverable = scenario.cells.covered, scenario.cells.coverable
        cells = "every cell" if covered == coverable else f"{covered} of {coverable} cells"
        return f"{cells}, not every plan {depth}"
    if scenario.status == "empty":
        return f"{_shard_prefix(scenario)}empty: all plans {depth} belong to other shards"
    reachable, run, pruned, skipped = (
        sum(getattr(row, name) for row in tried) for name in ("reachable", "run", "pruned", "skipped")
    )
    parts = [f"{run} run"]
    parts += [f"{pruned} pruned"] if pruned else []
    parts += (
        [f"{skipped} skipped{skip_reason(skipped, sum(row.after_failure for row in tried))}"]
        if skipped
        else []
    )
    plans = plural(reachable, "plan")
    if any(row.bound == "lower" for row in tried):
        plans = f"at least {plans}"
    if not all(row.complete for row in tried):
        plans = f"not complete, {plans}"
    elif reachable > 1:
        plans = f"all {plans}"
    differ = sum(row.mismatched for row in tried)
    audit = f", audit: {differ} of {sum(row.audited for row in tried)} differ" if differ else ""
    return f"{_shard_prefix(scenario)}{plans} {depth}: {', '.join(parts)}{audit}"


def _shard_prefix(scenario: ScenarioPart) -> str:
    if scenario.shard is None:
        return ""
    numbers = ", ".join(map(str, scenario.shard.parts))
    return f"shard {numbers} of {scenario.shard.of}, "


def sometimes_lines(scenario: ScenarioPart) -> list[str]:
    """Return a line like `sometimes 14 of 17 reached; not reached: ...`, or none if no assertion applies."""
    missed = [one for one in scenario.sometimes if one.state == "not reached"]
    reached = sum(one.state == "reached" for one in scenario.sometimes)
    if not missed and not reached:
        return []
    line = f"sometimes {reached} of {reached + len(missed)} reached"
    if missed:
        line += "; not reached: " + ", ".join(
            f"{one.sometimes} ({one.best}/{len(one.stages)})" for one in missed
        )
    return [line]


def accepted_lines(scenario: ScenarioPart) -> list[str]:
    """Return a line for each problem that the test accepts with `accept`."""
    return [f"problem, accepted: {_with_reason(problem)}" for problem in _accepted_by_test(scenario)]


def _accepted_by_test(scenario: ScenarioPart) -> list[ProblemPart]:
    entries = accepted_by_test(scenario)
    return [problem for problem in scenario.problems if reason_to_accept(problem, entries)]


def _with_reason(problem: ProblemPart) -> str:
    return f"{problem.title} [{problem.id}]  ({problem.known})"


def problems_text(scenario: ScenarioPart, *, width: int = 100, verbosity: int = 1) -> list[str]:
    """Render each problem as a card, or as a line if it is accepted.

    `verbosity` counts -v: the cards are short at 0 and whole at 1, and 2 adds all findings.
    """
    problems = problems_of(scenario)
    new = [problem for problem in problems if problem.known is None]
    lines: list[str] = []
    for problem in new:
        lines += ["", *problem_card(problem, width=width, verbose=verbosity > 0)]
    by_test = _accepted_by_test(scenario)
    by_baseline = [problem for problem in problems if problem.known is not None and problem not in by_test]
    for source, known in (("the test", by_test), ("the baseline", by_baseline)):
        if known:
            lines += ["", f" accepted by {source}:", *(f"   {_with_reason(problem)}" for problem in known)]
    if lines and verbosity > 0 and any(row.after_failure for row in scenario.tally):
        lines += ["", " A failing plan gets no second fault, so a fix may reveal another problem."]
    if new and verbosity < 1:
        lines += ["", f" {details_hint(new)}"]
    groups = group_by_run(finding for finding in scenario.findings if finding.known is None)
    if verbosity > 1 and groups:
        lines += ["", " all findings:"]
        for group in groups:
            lines += ["", *card(group.lead, group.also, problems=problems, width=width)]
    return lines
