"""The table of all checks of one scenario."""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from sagaproof._report.schema import CheckPart
from sagaproof._report.text.checked import is_upper_bound, judged_runs


class CheckView(NamedTuple):
    """The per-run counts of a check, and separately its cross-run verdict.

    A run in which the check had nothing to decide counts as not reached.
    """

    check: str
    state: str
    held: int
    violated: int
    not_reached: int
    over_runs: str


class CheckTable(NamedTuple):
    """The applicable checks and the names of the others. `compared` is true if any is a cross-run check."""

    rows: tuple[CheckView, ...]
    others: tuple[str, ...]
    compared: bool


def check_table(checks: Iterable[CheckPart], *, is_unfinished: bool = False) -> CheckTable:
    """Build the table of a scenario's checks."""
    every = tuple(checks)
    rows = tuple(_check_view(one) for one in every if one.state != "not applicable")
    if is_unfinished:
        rows = tuple(row._replace(state="undecided") if row.state == "held" else row for row in rows)
    others = tuple(one.check for one in every if one.state == "not applicable")
    return CheckTable(rows, others, any(row.over_runs for row in rows))


def _check_view(one: CheckPart) -> CheckView:
    vacuous = one.vacuous or 0
    runs = Counter(
        {"held": one.held - vacuous, "violated": one.violated, "not reached": one.not_reached + vacuous}
    )
    runs.subtract(filter(None, (one.over_runs,)))
    return CheckView(
        one.check, _state(one), runs["held"], runs["violated"], runs["not reached"], one.over_runs or ""
    )


def _state(one: CheckPart) -> str:
    if one.state != "held":
        return one.state
    if is_upper_bound(one):
        return "not violated"
    return "held" if judged_runs(one) else "not reached"
