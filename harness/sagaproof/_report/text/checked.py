"""Say what a pass has checked: its cells, and how often the three central rules of a saga were judged."""

from collections.abc import Iterable, Sequence
from typing import Final, TypedDict

from sagaproof._checks.builtin.no_silent_undo_failure import NoSilentUndoFailure
from sagaproof._checks.builtin.no_unwind_past_pivot import NoUnwindPastPivot
from sagaproof._checks.builtin.reverse_order import ReverseOrder
from sagaproof._model.point import Phase
from sagaproof._model.redacted_names import is_named_by
from sagaproof._report.findings import new_findings
from sagaproof._report.formatting import listed, plural
from sagaproof._report.schema import CheckPart, ScenarioPart
from sagaproof._search.stages import STOPPED_BELOW

_RULES: Final = {
    ReverseOrder.slug: "reverse order",
    NoUnwindPastPivot.slug: "the pivot",
    NoSilentUndoFailure.slug: "failed compensations",
}
"""How the line names each check. Every level applies them, so one that a report lacks was skipped."""

_MAY_HOLD_VACUOUSLY: Final = frozenset({ReverseOrder.slug, NoUnwindPastPivot.slug})


class Checked(TypedDict):
    """The coverage of one passing scenario. It is plain JSON for pytest-xdist.

    `judged` has, for each check that was not skipped, the number of runs in which it had something to
    decide. For the checks in `upper_bounds`, the report does not say how many of those runs were vacuous.
    `unjudged` has the steps that `best_effort=` exempts.
    """

    covered: int
    coverable: int
    shard: str
    judged: dict[str, int]
    upper_bounds: list[str]
    unjudged: list[str]


def checked_by(scenario: ScenarioPart) -> Checked | None:
    """Return what a scenario has checked, or None unless it is a search that has passed."""
    has_only_known = scenario.status == "findings" and all(one.known is not None for one in scenario.findings)
    has_passed = not scenario.exit_code and (scenario.status == "clean" or has_only_known)
    if not has_passed or scenario.replayed is not None:
        return None
    if not scenario.checks:
        return None  # an audit has applied only its rules
    checks = [one for one in scenario.checks if one.check in _RULES]
    return {
        "covered": scenario.cells.covered,
        "coverable": scenario.cells.coverable,
        "shard": shard_text(scenario),
        "judged": {one.check: judged_runs(one) for one in checks},
        "upper_bounds": [one.check for one in checks if is_upper_bound(one)],
        "unjudged": best_effort_steps(scenario),
    }


def judged_runs(check: CheckPart) -> int:
    """Return the number of runs in which a check had something to decide."""
    return check.held - (check.vacuous or 0) + check.violated


def is_upper_bound(check: CheckPart) -> bool:
    """Return whether `judged_runs` may include vacuous runs, which older reports did not count."""
    return bool(check.held) and check.vacuous is None and check.check in _MAY_HOLD_VACUOUSLY


def is_unfinished(scenario: ScenarioPart) -> bool:
    """Return whether the search left something out, so that a check without a violation has not passed."""
    has_skipped = scenario.cells.skipped or any(row.attempted and row.skipped for row in scenario.tally)
    has_stopped = (
        (scenario.examples is not None and new_findings(scenario))  # a machine stops at a new problem
        or "budget used up" in scenario.unchecked
        or any(STOPPED_BELOW in text for text in scenario.notes)
    )
    return bool(scenario.incomplete or scenario.errors or scenario.shard or has_skipped or has_stopped)


def shard_text(scenario: ScenarioPart) -> str:
    """Return a phrase like `shard 1, 3 of 4`, or "" if the whole campaign was counted."""
    shard = scenario.shard
    return "" if shard is None else f"shard {', '.join(map(str, shard.parts))} of {shard.of}"


def best_effort_steps(scenario: ScenarioPart) -> list[str]:
    """Return the steps that `best_effort=` exempts from the checks."""
    globs = () if scenario.settings is None else scenario.settings.best_effort
    steps = {row.operation for row in scenario.grid.rows if row.phase == Phase.FORWARD}
    return sorted(step for step in steps if any(is_named_by(step, glob) for glob in globs))


def checked_line(results: Iterable[Checked | None]) -> str:
    """Sum up the passes among some results, or return "" if there is none.

    The line is like `checked 9 of 9 cells; reverse order in 4 runs, failed compensations in 8; the pivot was
    never reached`.
    """
    passes = [one for one in results if one is not None]
    if not passes:
        return ""
    covered, coverable = sum(one["covered"] for one in passes), sum(one["coverable"] for one in passes)
    cells = f"checked {covered} of {plural(coverable, 'cell')}"
    if shards := sorted({one["shard"] for one in passes if one["shard"]}):
        cells += f" in {listed(shards)}"
    reached: list[str] = []
    unreached: list[str] = []
    skipped: list[str] = []
    for slug, name in _RULES.items():
        counts = [one["judged"][slug] for one in passes if slug in one["judged"]]
        skips = len(passes) - len(counts)
        remark = f" (skipped in {plural(skips, 'test')})" if skips else ""
        if not counts:
            skipped.append(name)
        elif runs := sum(counts):
            at_most = "at most " if any(slug in one["upper_bounds"] for one in passes) else ""
            reached.append(f"{name} in {at_most}{runs if reached else plural(runs, 'run')}{remark}")
        else:
            unreached.append(name + remark)
    unjudged = sorted({step for one in passes for step in one["unjudged"]})
    exempt = f"best_effort= left {listed(unjudged)} unjudged" if unjudged else ""
    parts = (cells, ", ".join(reached), _never_reached(unreached), _skipped(skipped), exempt)
    return "; ".join(filter(None, parts))


def total_line(results: Iterable[Checked | None], noun: str) -> str:
    """Return the `checked_line` after the number of passes, as in `2 passing tests checked ...`."""
    passes = [one for one in results if one is not None]
    return f"{plural(len(passes), f'passing {noun}')} {checked_line(passes)}" if passes else ""


def report_line(scenarios: Sequence[ScenarioPart]) -> str:
    """Return the line for a whole report. That of several scenarios says how many of them it covers."""
    results = list(map(checked_by, scenarios))
    return checked_line(results) if len(results) == 1 else total_line(results, "scenario")


def _never_reached(names: Sequence[str]) -> str:
    if not names:
        return ""
    is_plural = len(names) > 1 or names[0].startswith(_RULES[NoSilentUndoFailure.slug])
    return f"{listed(names)} {'were' if is_plural else 'was'} never reached"


def _skipped(names: Sequence[str]) -> str:
    if len(names) > 1:
        return f"the checks of {listed(names)} were skipped"
    return f"the check of {names[0]} was skipped" if names else ""
