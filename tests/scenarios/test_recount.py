"""Nothing in a report is a figure that was not counted: all of them are counted again, apart from it."""

from collections import Counter
from dataclasses import replace
from typing import Final

import pytest
from tests.scenarios.recount import Cell, Found, Recount

from sagaproof._api.registry import scenario
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._report.build.scenario import build
from sagaproof._report.html.overview import overview
from sagaproof._report.schema import GridCellPart, Report, ScenarioPart
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.explorer import explore
from sagaproof._search.settings import Settings

PAIRS: Final = Settings(faults=2, families=("lost answer",), audit=0)
CASES: Final = {
    "order-undo-once": PAIRS,
    "credit-mail-first": replace(PAIRS, families=("outage",)),
    "order-by-hand": Settings(faults=1, families=("crash", "outage"), audit=0),  # its process dies
    "credit-late-push": Settings(faults=1, families=("outage",), audit=0),  # an agent, with several scripts
    "order-pairs": replace(PAIRS, runs_max=30),  # cut short
}


@pytest.fixture(scope="module", params=CASES)
def counted(request: pytest.FixtureRequest) -> tuple[Report, Recount]:
    return explored(request.param, CASES[request.param])


def explored(name: str, settings: Settings) -> tuple[Report, Recount]:
    """The report of a bundled scenario, and its runs as somebody else has seen them."""
    subject = subject_of_scenario(scenario(name))
    recount = Recount(subject.checks)
    campaign = explore(replace(subject, checks=(*subject.checks, recount)), settings)
    return build([Outcome(campaign)]), recount


def cells_of(part: ScenarioPart) -> dict[Cell, GridCellPart]:
    return {
        Cell(row.operation, row.phase, row.attempt, row.position, fault): cell
        for row in part.grid.rows
        for fault, cell in zip(part.grid.faults, row.cells, strict=True)
        if cell.state != "not applicable"
    }


@pytest.mark.sampled(2)
def test_the_tally_has_each_run_once(counted: tuple[Report, Recount]) -> None:
    report, recount = counted
    (part,) = report.scenarios
    assert {row.k: row.run for row in part.tally if row.run} == recount.by_size()
    assert part.runs == overview(report).plans.run == len(recount.runs)


def test_each_cell_has_the_runs_with_its_fault(counted: tuple[Report, Recount]) -> None:
    report, recount = counted
    cells = cells_of(report.scenarios[0])
    assert {at: (one.runs, one.violated) for at, one in cells.items() if one.runs} == recount.cells()
    for cell in cells.values():
        assert (cell.state == "violated") == (cell.violated > 0)
        assert (cell.state in {"held", "inert", "violated", "pruned"}) == (cell.runs + cell.pruned > 0)
        assert cell.inert <= cell.runs
        assert cell.suspect <= cell.pruned


def test_the_sums_are_those_of_the_grid(counted: tuple[Report, Recount]) -> None:
    report, _ = counted
    states = Counter(cell.state for cell in cells_of(report.scenarios[0]).values())
    sums = overview(report).coverage
    assert sums.cells == states
    covered = states["held"] + states["violated"] + states["inert"] + states["pruned"]
    assert (sums.covered, sums.coverable) == (covered, covered + states["skipped"])
    stored = report.scenarios[0].cells
    assert {state: getattr(stored, state) for state in states} == states
    assert (stored.total, stored.covered, stored.coverable) == (states.total(), covered, sums.coverable)


def test_each_check_has_its_verdicts(counted: tuple[Report, Recount]) -> None:
    report, recount = counted
    said = {row.check: row for row in report.scenarios[0].checks}
    for slug, counts in recount.verdicts().items():
        row = said[slug]
        found = Counter({"held": row.held, "violated": row.violated, "not reached": row.not_reached})
        found.subtract([row.over_runs] if row.over_runs else [])
        assert found == counts, slug


def test_each_finding_has_its_smallest_plan_and_the_number_of_them(counted: tuple[Report, Recount]) -> None:
    report, recount = counted
    found = {
        Found(one.check, one.where, one.claim): (one.script, one.plan, one.plans)
        for one in report.scenarios[0].findings
        if not one.over_runs
    }
    runs = recount.findings()
    assert found == {name: (some[0].script, some[0].plan, len(some)) for name, some in runs.items()}


@pytest.mark.soak
def test_what_was_left_out_makes_no_cell_look_better_than_it_is() -> None:
    pairs = replace(PAIRS, families=("lost answer", "rejection"))
    reduced, every = (
        cells_of(explored("order-undo-once", replace(pairs, reduce=reduce))[0].scenarios[0])
        for reduce in (True, False)
    )
    bad = {at for at, cell in every.items() if cell.state == "violated"}
    assert bad == {at for at, cell in reduced.items() if cell.state == "violated" or cell.suspect}
    assert {reduced[at].state for at in bad} == {"violated", "pruned"}
    rules = {reduced[at].rule for at in bad if reduced[at].state == "pruned"}
    assert rules == {"R1"}, "else this shows little"
