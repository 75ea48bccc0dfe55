"""The results of the three central checks of a saga, over all scenarios of a report."""

from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

from sagaproof._checks.builtin.no_silent_undo_failure import NoSilentUndoFailure
from sagaproof._checks.builtin.no_unwind_past_pivot import NoUnwindPastPivot
from sagaproof._checks.builtin.reverse_order import ReverseOrder
from sagaproof._report.formatting import plural
from sagaproof._report.html.problem import ProblemView
from sagaproof._report.html.verdict import has_only_rules, level_of
from sagaproof._report.problems import symptoms_of
from sagaproof._report.schema import CheckPart, Report, ScenarioPart
from sagaproof._report.text.checked import is_unfinished, is_upper_bound, judged_runs


class _Check(NamedTuple):
    slug: str
    mistake: str | None
    title: str
    unreached: str


_CHECKS: Final = tuple(
    _Check(check.slug, check.traits.mistake, title, unreached)
    for check, title, unreached in (
        (ReverseOrder, "Undone in reverse order", "no run undid two steps whose order matters"),
        (NoUnwindPastPivot, "Nothing undone after the pivot", "no run had a reason to undo after a pivot"),
        (NoSilentUndoFailure, "No silent compensation failure", "no run had a failed compensation"),
    )
)


class MainCheck(NamedTuple):
    """A central check, with a phrase that supports its `result`, and the problems that violate it.

    It is "accepted" if it is violated by known or expected problems only. It is "undecided" if no run has
    violated it, but a search did not finish or the report cannot tell whether any run has judged it.
    """

    slug: str
    title: str
    result: Literal["failed", "accepted", "passed", "undecided", "not checked"]
    detail: str
    problems: tuple[ProblemView, ...] = ()


def main_checks(report: Report, problems: Sequence[ProblemView]) -> list[MainCheck]:
    """Judge each central check. `problems` are those of all scenarios, with the new ones first."""
    return [_main_check(check, report, problems) for check in _CHECKS]


def _main_check(check: _Check, report: Report, problems: Sequence[ProblemView]) -> MainCheck:
    counts = [one for scenario in report.scenarios for one in scenario.checks if one.check == check.slug]
    violating = tuple(one for one in problems if _violates(one, check))
    if violating or any(one.violated for one in counts):
        is_accepted = bool(violating) and all(one.classification != "new" for one in violating)
        violated = sum(one.violated for one in counts)
        detail = f"violated in {plural(violated, 'run')}" if violated else "violated"
        return MainCheck(check.slug, check.title, "accepted" if is_accepted else "failed", detail, violating)
    judging = [one for one in counts if judged_runs(one)]
    if not judging:
        reasons = dict.fromkeys(_why_unchecked(check, one) for one in report.scenarios)
        return MainCheck(check.slug, check.title, "not checked", "; ".join(reasons) or "no test ran")
    runs = _runs_text(judging, len(report.scenarios))
    if doubt := _doubt(report, judging):
        return MainCheck(check.slug, check.title, "undecided", f"no violation {runs}, but {doubt}")
    return MainCheck(check.slug, check.title, "passed", runs)


def _violates(problem: ProblemView, check: _Check) -> bool:
    """Another check can find the same mistake."""
    shown = {symptom.problem for some in symptoms_of(problem.part) for symptom in some}
    return check.mistake in shown or any(finding.check == check.slug for _, finding in problem.findings)


def _runs_text(judging: Sequence[CheckPart], tests: int) -> str:
    at_most = "at most " if any(map(is_upper_bound, judging)) else ""
    runs = f"in {at_most}{plural(sum(map(judged_runs, judging)), 'run')}"
    return runs if len(judging) == tests else f"{runs}, from {len(judging)} of {tests} tests"


def _doubt(report: Report, judging: Iterable[CheckPart]) -> str:
    if report.problems or any(one.status == "error" for one in report.scenarios):
        return "there was a harness error"
    if any(one.status == "incomplete" or is_unfinished(one) for one in report.scenarios):
        return "the search is incomplete"
    if all(map(is_upper_bound, judging)):
        return "this older report does not say whether any had something to judge"
    return ""


def _why_unchecked(check: _Check, scenario: ScenarioPart) -> str:
    if scenario.status == "error":
        return "there was a harness error"
    if scenario.status == "empty":
        return "the shard has no plans"
    if has_only_rules(scenario):
        return "the audit applied only its rules"
    if any(one.check == check.slug for one in scenario.checks):
        return check.unreached
    return "the check was skipped" if level_of(scenario) else "no checks were applied"
