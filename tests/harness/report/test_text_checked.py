"""A pass says what it has checked, and escalated warnings share a line."""

from collections.abc import Callable
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console

from sagaproof._report.html.page import as_html
from sagaproof._report.json_file import from_json
from sagaproof._report.merge.counts import merge_warnings, sum_checks
from sagaproof._report.schema import (
    CellsPart,
    CheckPart,
    ReplayPart,
    Report,
    ScenarioPart,
    ShardPart,
    WarningPart,
)
from sagaproof._report.text.checked import checked_by, checked_line, report_line
from sagaproof._report.text.console import as_text, print_summary
from sagaproof._report.text.markdown import as_markdown
from sagaproof._report.text.messages import effect_warnings

Make = Callable[..., ScenarioPart]
SLUGS = ("reverse-order", "no-unwind-past-pivot", "no-silent-undo-failure")
RELEASED = Path(__file__).parents[2] / "compat" / "data"
LINE = "checked 9 of 9 cells; reverse order in 41 runs, the pivot in 30, failed compensations in 88"


def check(slug: str, held: int, *, violated: int = 0, vacuous: int | None = 0) -> CheckPart:
    return CheckPart(check=slug, state="held", held=held, violated=violated, not_reached=0, vacuous=vacuous)


@pytest.fixture
def passing(scenario_of: Make) -> Make:
    """Make a pass from the runs in which each of the checks held. None stands for a skipped check."""

    def make(*held: int | None, **more: Any) -> ScenarioPart:
        checks = tuple(check(slug, runs) for slug, runs in zip(SLUGS, held, strict=False) if runs is not None)
        return scenario_of(**{"checks": checks, "cells": CellsPart(covered=9, coverable=9), **more})

    return make


@pytest.mark.parametrize(
    ("held", "rules"),
    [
        ((41, 30, 88), "reverse order in 41 runs, the pivot in 30, failed compensations in 88"),
        ((1, 0, 2), "reverse order in 1 run, failed compensations in 2; the pivot was never reached"),
        ((3, 2, 0), "reverse order in 3 runs, the pivot in 2; failed compensations were never reached"),
        ((0, 0, 0), "reverse order, the pivot and failed compensations were never reached"),
        (
            (None, 0, 5),
            (
                "failed compensations in 5 runs; the pivot was never reached; "
                "the check of reverse order was skipped"
            ),
        ),
        (
            (2, None, None),
            "reverse order in 2 runs; the checks of the pivot and failed compensations were skipped",
        ),
    ],
)
def test_each_rule_is_counted_unreached_or_skipped(passing: Make, held: Any, rules: str) -> None:
    assert report_line([passing(*held)]) == f"checked 9 of 9 cells; {rules}"


def test_an_audit_that_ran_no_check_has_neither_checked_nor_skipped_any(passing: Make) -> None:
    assert report_line([passing()]) == ""


def test_violations_count_as_judged_and_vacuous_runs_do_not(passing: Make) -> None:
    checks = (check(SLUGS[0], 5, violated=2, vacuous=1), check(SLUGS[1], 4, vacuous=4), check(SLUGS[2], 3))

    assert report_line([passing(checks=checks)]).endswith(
        "reverse order in 6 runs, failed compensations in 3; the pivot was never reached"
    )


def test_passes_are_added_up_and_failures_left_out(passing: Make) -> None:
    scenarios = [passing(2, 0, 1), passing(None, 0, 4), passing(7, 7, 7, status="incomplete", exit_code=2)]

    assert report_line(scenarios) == (
        "2 passing scenarios checked 18 of 18 cells; reverse order in 2 runs (skipped in 1 test), "
        "failed compensations in 5; the pivot was never reached"
    )


@pytest.mark.parametrize(
    "fields",
    [
        {"replayed": ReplayPart(faults=(), timeline=())},
        {"status": "empty"},
        {"status": "error", "exit_code": 3},
    ],
)
def test_only_a_search_that_passed_has_the_line(passing: Make, fields: dict[str, Any]) -> None:
    assert report_line([passing(1, 1, 1, **fields)]) == ""


def test_known_problems_are_a_pass_and_expected_ones_are_not(passing: Make, report: Report) -> None:
    finding = report.scenarios[0].findings[0]
    known = finding.model_copy(update={"known": "OPS-7"})

    assert report_line([passing(41, 30, 88, findings=(known,), exit_code=0)]) == LINE
    assert report_line([passing(41, 30, 88, findings=(finding,), exit_code=0, expected_met=True)]) == ""


def test_a_shard_is_named(passing: Make) -> None:
    line = report_line([passing(1, 1, 1, shard=ShardPart(parts=(2,), of=3))])

    assert line.startswith("checked 9 of 9 cells in shard 2 of 3; ")


@pytest.mark.parametrize(("vacuous", "runs"), [(2, "in 7 runs"), (None, "in at most 10 runs")])
def test_shards_add_up_their_vacuous_runs(passing: Make, vacuous: int | None, runs: str) -> None:
    checks = sum_checks([[check(SLUGS[0], 4, vacuous=1)], [check(SLUGS[0], 6, vacuous=vacuous)]])

    assert f"reverse order {runs};" in report_line([passing(checks=checks)])


@pytest.mark.parametrize(
    "path", sorted(RELEASED.glob("*/saved/report.json")), ids=lambda path: path.parts[-3]
)
def test_a_report_of_an_earlier_release_has_its_cells_and_all_three_checks(path: Path) -> None:
    stored = from_json(path.read_text(encoding="utf-8")).scenarios[0]
    as_pass = stored.model_copy(update={"status": "clean", "exit_code": 0})

    line = checked_line([checked_by(as_pass)])

    assert line.startswith(f"checked {stored.cells.covered} of {stored.cells.coverable} cells; ")
    assert "skipped" not in line
    assert not any(warning.is_escalated for warning in stored.warnings)


def test_every_report_has_the_line(passing: Make) -> None:
    report = Report(scenarios=(passing(41, 30, 88),))

    assert as_text(report).splitlines().count(LINE) == 1
    assert as_markdown(report).splitlines()[2] == f"{LINE.capitalize()}."


@pytest.mark.parametrize(("verbose", "lines"), [(False, 1), (True, 3)])
def test_the_console_has_a_total_and_with_v_each_scenario(passing: Make, verbose: bool, lines: int) -> None:
    report, output = Report(scenarios=(passing(1, 1, 1, name="a"), passing(1, 1, 1, name="b"))), StringIO()

    print_summary(report, Console(file=output), verbose=verbose)

    assert output.getvalue().count("checked ") == lines


def warning(operation: str, *, is_escalated: bool, plan: str = "a.b.1=503") -> WarningPart:
    return WarningPart(
        kind="unfinished",
        operation=operation,
        text=f"{operation} can fail",
        plan=plan,
        script="",
        replay="",
        is_escalated=is_escalated,
    )


def test_only_escalated_warnings_share_a_line(passing: Make) -> None:
    warnings = tuple(warning(name, is_escalated=name != "a.logged") for name in ("a.x", "a.logged", "a.y"))
    scenario = passing(warnings=warnings)

    assert [one.text for one in effect_warnings(scenario, verbose=False)] == [
        "a.logged can fail (a.b.1=503) [unfinished]",
        "2 failures can leave an effect that is escalated; details with -v",
    ]
    for render in (as_text, as_markdown, as_html):
        assert all(one.text in render(Report(scenarios=(scenario,))) for one in warnings)


@pytest.mark.parametrize("others", [True, False])
def test_a_merged_warning_is_escalated_only_if_it_is_in_every_report(others: bool) -> None:
    larger = warning("a.b", is_escalated=others, plan="a.b.1=503,a.c.1=503")

    (merged,) = merge_warnings([warning("a.b", is_escalated=True), larger])

    assert (merged.is_escalated, merged.plan) == (others, "a.b.1=503")
