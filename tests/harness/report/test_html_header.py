"""The page opens with a verdict, three checks and one coverage figure, and "passed" needs a check."""

import re
from pathlib import Path
from typing import Any, Final

import pytest
from tests.harness.report.browser.made import known, made
from tests.messages import assert_message

from sagaproof._report.build.grid import cells_part
from sagaproof._report.findings import finding_key
from sagaproof._report.gates import Gates, apply_gates
from sagaproof._report.html.page import as_html
from sagaproof._report.json_file import from_json
from sagaproof._report.schema import CheckPart, GatePart, Report, ScenarioPart, ShardPart, SymptomPart
from sagaproof._report.text.checked import report_line
from sagaproof._report.text.junit import as_junit
from sagaproof._search.stages import failed_level_note

ORDER, PIVOT, SILENT = SLUGS = ("reverse-order", "no-unwind-past-pivot", "no-silent-undo-failure")
RELEASED: Final = sorted((Path(__file__).parents[2] / "compat/data").glob("*/saved/report.json"))
MADE: Final = made(scenarios=1).scenarios[0]
GRID: Final = MADE.grid.model_validate_json(MADE.grid.model_dump_json().replace('"skipped"', '"held"'))
FAILING: Final = MADE.model_copy(
    update={"incomplete": (), "checks": (), "grid": GRID, "cells": cells_part(GRID)}
)


def check(slug: str, held: int, *, violated: int = 0, vacuous: int | None = 0) -> CheckPart:
    state: Any = "violated" if violated else "held" if held else "not reached"
    return CheckPart(check=slug, state=state, held=held, violated=violated, not_reached=0, vacuous=vacuous)


ALL_HELD: Final = (check(ORDER, 41), check(PIVOT, 35, vacuous=5), check(SILENT, 88))


def clean(*checks: CheckPart, **more: Any) -> ScenarioPart:
    update = {"status": "clean", "exit_code": 0, "problems": (), "findings": (), "checks": checks}
    return FAILING.model_copy(update=update | more)


def failing(mistake: str, slug: str, *checks: CheckPart) -> ScenarioPart:
    """A scenario with one problem, which the check or rule `slug` has found."""
    finding = FAILING.findings[0].model_copy(update={"check": slug})
    shows = ((SymptomPart(problem=mistake, operation=""),),)
    values = {"id": mistake, "findings": (finding_key(finding),), "shows": shows}
    problem = FAILING.problems[0].model_copy(update=values)
    return FAILING.model_copy(update={"problems": (problem,), "findings": (finding,), "checks": checks})


def page_of(*scenarios: ScenarioPart, **more: Any) -> str:
    return as_html(Report(scenarios=scenarios, **more)).partition("<body>")[2]


def text(html: str) -> str:
    return " ".join(re.sub(r"<[^>]+>", "", html).split())


def heading(page: str) -> str:
    return text(re.findall(r"<h1>.*</h1>", page)[0])


def results(page: str) -> dict[str, str]:
    """The result of each main check, with its detail."""
    found = re.findall(r'data-check="([\w-]+)">.*?</span>(.*?)</li>', page, re.DOTALL)
    return {slug: text(html) for slug, html in found}


def figure(page: str) -> tuple[int, int, dict[str, int]]:
    """The covered cells, all cells, and the parts that are shown below them."""
    [(covered, total)] = re.findall(r"(\d+) of (\d+)</b> cells covered", page)
    [parts] = re.findall(r'<ul class="parts">.*</ul>', page)
    return int(covered), int(total), {label: int(n) for n, label in re.findall(r">(\d+) ([a-z ]+)<", parts)}


def test_a_pass_has_the_runs_and_cells_of_the_terminal() -> None:
    scenario = clean(*ALL_HELD)
    page = page_of(scenario)
    assert heading(page).startswith("Passed")
    assert list(results(page).values()) == [f"passed in {runs} runs" for runs in (41, 30, 88)]
    shown = [*figure(page)[:2], 41, 30, 88]
    assert list(map(int, re.findall(r"\d+", report_line([scenario])))) == shown


@pytest.mark.parametrize("report", [made(scenarios=3), *(from_json(path.read_text()) for path in RELEASED)])
def test_the_parts_of_the_figure_add_up_and_agree_with_the_gate(report: Report) -> None:
    covered, total, parts = figure(as_html(report))
    assert sum(parts.values()) == total == sum(one.cells.coverable for one in report.scenarios)
    assert covered == total - parts.get("not tried", 0)
    assert f" {covered} of {total} cells" in apply_gates(report, Gates(fail_under=0)).gates[-1].text


@pytest.mark.parametrize("path", RELEASED, ids=lambda path: path.parts[-3])
def test_a_report_of_an_earlier_release_is_shown_whole(path: Path) -> None:
    report = from_json(path.read_text())
    page = as_html(report).partition("<body>")[2]
    assert heading(page).startswith("Failed")
    assert results(page)[PIVOT].startswith("failed")
    assert page.count("<figure") == len(report.scenarios)
    assert len(re.findall(r'id="f\d+"', page)) == sum(len(one.findings) for one in report.scenarios)
    assert not re.search(r"effects \S+ (added|removed)", page)


UNJUDGED: Final = {
    "no checks": (clean(),),
    "not reached": (clean(*(check(slug, 0) for slug in SLUGS)),),
    "vacuous": (clean(check(ORDER, 9, vacuous=9), check(PIVOT, 2, vacuous=2)),),
    "a rule of the audit": (failing("missing-compensation", "orphan", check("orphan", 0, violated=1)),),
    "nothing expected": (clean(expected_met=True),),
    "harness error": (clean(status="error", errors=("broken",)),),
    "incomplete": (clean(status="incomplete", incomplete=("out of time",)),),
    "empty shard": (clean(status="empty", shard=ShardPart(parts=(2,), of=9)),),
    "no test": (),
}


@pytest.mark.parametrize("scenarios", UNJUDGED.values(), ids=UNJUDGED)
def test_nothing_says_passed_or_looks_like_it_without_a_check(scenarios: tuple[ScenarioPart, ...]) -> None:
    page = page_of(*scenarios, gates=(GatePart(gate="fail-under", passed=True, text="enough"),))
    assert not re.search(r"passed|✔|\bheld\b", page, re.IGNORECASE)
    assert all(result.startswith("not checked") for result in results(page).values())
    assert_message("\n".join([heading(page), *results(page).values()]))


def test_cells_that_no_check_has_judged_are_a_part_of_their_own() -> None:
    page = page_of(clean(*ALL_HELD), clean())
    _, total, parts = figure(page)
    assert parts["passed"] == parts["not checked"] == FAILING.cells.held
    assert sum(parts.values()) == total
    assert heading(page).startswith("Partly checked")
    assert results(page)[ORDER] == "passed in 41 runs, from 1 of 2 tests"


def test_a_skipped_check_is_not_checked_while_the_others_pass() -> None:
    found = results(page_of(clean(*ALL_HELD[1:])))
    assert_message(found[ORDER], "not checked", "skipped")
    assert found[PIVOT].startswith("passed")


@pytest.mark.parametrize(
    "page",
    [
        page_of(clean(*ALL_HELD, status="incomplete", incomplete=("out of time",))),
        page_of(clean(*ALL_HELD, status="error", errors=("broken",))),
        page_of(clean(*ALL_HELD), problems=("a worker's report is missing",)),
    ],
    ids=["incomplete", "harness error", "missing report"],
)
def test_a_search_that_did_not_finish_decides_no_check(page: str) -> None:
    assert all(result.startswith("undecided") for result in results(page).values())
    assert_message(f"{heading(page)}\n{results(page)[ORDER]}", 41)


OTHER_PROBLEM: Final = failing("duplicate-write", "at-most-once", *ALL_HELD)
STOPPED: Final = {
    "skipped cells": clean(*ALL_HELD, cells=MADE.cells),
    "skipped plans": clean(*ALL_HELD, tally=(MADE.tally[1].model_copy(update={"skipped": 1}),)),
    "shard": clean(*ALL_HELD, shard=ShardPart(parts=(1,), of=2)),
    "budget of a machine": clean(*ALL_HELD, examples=3, unchecked=("budget used up",)),
    "problem of a machine": OTHER_PROBLEM.model_copy(update={"examples": 3}),
    "lower level": OTHER_PROBLEM.model_copy(
        update={"notes": (failed_level_note(["basic", "strict"], "basic", ()),)}
    ),
}


@pytest.mark.parametrize("scenario", STOPPED.values(), ids=STOPPED)
def test_a_search_that_stopped_early_passes_no_check(scenario: ScenarioPart) -> None:
    page = page_of(scenario)
    assert [result.split()[0] for result in results(page).values()] == ["undecided"] * 3
    assert 'data-label="state"><span class="chip held"' not in page
    assert as_junit(Report(scenarios=(scenario,))).count("<skipped") == 3


@pytest.mark.parametrize("scenario", [OTHER_PROBLEM, known(STOPPED["problem of a machine"])])
def test_a_complete_search_passes_the_checks_that_its_problems_leave(scenario: ScenarioPart) -> None:
    page = page_of(scenario)
    assert [result.split()[0] for result in results(page).values()] == ["passed"] * 3
    assert 'data-label="state"><span class="chip held"' in page
    assert "<skipped" not in as_junit(Report(scenarios=(scenario,)))


def test_runs_that_may_all_have_been_vacuous_are_no_pass() -> None:
    older = clean(*(check(slug, 7, vacuous=None) for slug in SLUGS))
    found = results(page_of(older))
    assert_message(found[ORDER], "undecided", "at most 7")
    assert found[SILENT] == "passed in 7 runs"  # it is never vacuous
    assert results(page_of(older, clean(*ALL_HELD)))[ORDER] == "passed in at most 48 runs"


def test_a_violated_check_links_to_its_problem_and_is_no_pass_if_that_is_accepted() -> None:
    scenario = failing("double-compensation", ORDER, check(ORDER, 40, violated=2), *ALL_HELD[1:])
    page = page_of(scenario, clean(*ALL_HELD))
    assert results(page)[ORDER].startswith("failed violated in 2 runs")
    assert 'href="#s1p1"' in page.partition("</header>")[0]
    for accepted in (known(scenario), scenario.model_copy(update={"expected_met": True})):
        page = page_of(accepted, clean(*ALL_HELD))
        assert results(page)[ORDER].startswith("accepted violated in 2 runs")
        assert "Passed" not in heading(page)


def test_a_check_fails_if_another_one_has_found_its_mistake() -> None:
    scenario = failing("silent-compensation-failure", "no-silent-residue", *ALL_HELD)
    assert results(page_of(scenario))[SILENT] == "failed violated: silent-compensation-failure"


def test_a_gate_that_is_not_met_is_the_verdict() -> None:
    page = page_of(clean(*ALL_HELD), gates=(GatePart(gate="fail-under", passed=False, text="too few"),))
    assert heading(page).startswith("Gate not met")


def test_the_header_names_a_shard_and_the_gaps() -> None:
    scenario = clean(*ALL_HELD, shard=ShardPart(parts=(1, 3), of=4), unchecked=("database writes",))
    header = text(page_of(scenario).partition("</header>")[0])
    assert "shard 1, 3 of 4" in header
    assert "gaps database writes" in header
