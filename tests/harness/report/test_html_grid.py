"""The grid on the page: steps with their rows, crashes last, cells that say what was counted and lead on."""

import re
from typing import Any

import pytest
from tests.harness.report.browser.made import FAULT_NAMES, made
from tests.messages import assert_message

from sagaproof._report.html.finding import anchors
from sagaproof._report.html.grid import GridView, grid_view
from sagaproof._report.schema import GridCellPart, GridPart, GridRowPart


@pytest.fixture(scope="module")
def view() -> GridView:
    report = made(scenarios=1)
    (found,) = anchors(report.scenarios)
    return grid_view(report.scenarios[0].grid, found, "s1")


def test_a_step_has_a_row_for_each_thing_that_it_is_called_for(view: GridView) -> None:
    assert [step.operation for step in view.steps] == ["crm.step_0", "billing.step_1"]
    for step in view.steps:
        assert [row.label for row in step.rows] == ["forward", "forward retry", "undo", "undo retry"]


def test_crashes_come_last_wherever_they_stood() -> None:
    scenario = made(scenarios=1).scenarios[0]
    faults = scenario.grid.faults
    turned = scenario.grid.model_copy(
        update={
            "faults": faults[::-1],
            "rows": tuple(row.model_copy(update={"cells": row.cells[::-1]}) for row in scenario.grid.rows),
        }
    )
    found = grid_view(turned, {}, "s1")
    assert found.faults == (faults[:-2][::-1], ("crash-after", "crash-before"))
    row = found.steps[0].rows[0]
    assert row.cells[-1].title.endswith("=crash-before")


def test_the_legend_has_each_state_of_the_shown_cells(view: GridView) -> None:
    cells = [cell for row in view.rows for cell in row.cells]
    assert len(cells) == 8 * len(FAULT_NAMES)
    assert sorted(look.state for look in view.legend) == sorted({cell.state for cell in cells})


@pytest.mark.parametrize("state", ["held", "violated", "inert", "pruned", "skipped"])
def test_only_a_row_without_a_reachable_cell_is_folded(state: str) -> None:
    def row(operation: str, *states: str) -> GridRowPart:
        cells = tuple(_cell(one, runs=0, reason=f"why {one}") for one in states)
        return GridRowPart(operation=operation, phase="undo", attempt="retry", position="pivot", cells=cells)

    rows = (
        row("a.never", "unreachable", "excluded"),
        row("a.once", "unreachable", state),
        row("a.blank", "not applicable", "not applicable"),
    )
    found = grid_view(GridPart(faults=("503", "lost"), rows=rows), {}, "s1")
    assert [step.operation for step in found.steps] == ["a.once"]
    assert [(one.operation, one.label) for one in found.folded] == [
        ("a.never", "undo retry"),
        ("a.blank", "undo retry"),
    ]
    assert found.folded[0].reasons == ("unreachable: why unreachable", "excluded: why excluded")
    assert {look.state for look in found.legend} == {"unreachable", state}


def test_a_cell_leads_to_the_findings_whose_smallest_plan_has_its_fault(view: GridView) -> None:
    report = made(scenarios=1)
    (found,) = anchors(report.scenarios)
    led = {anchor for step in view.steps for row in step.rows for c in row.cells for anchor in c.findings}
    assert led == set(found)
    for step in view.steps:
        for row in step.rows:
            for fault, cell in zip(FAULT_NAMES, row.cells, strict=True):
                for anchor in cell.findings:
                    assert f"{step.operation}.1={fault}" in found[anchor].plan


def test_a_pruned_cell_leads_to_the_one_whose_plan_was_run(view: GridView) -> None:
    cells = {
        cell.anchor: cell for step in view.steps for row in step.rows for cell in row.cells if cell.anchor
    }
    pruned = [
        c for step in view.steps for row in step.rows for c in row.cells if c.state == "pruned" and c.instead
    ]
    assert pruned
    for cell in pruned:
        plan = cells[cell.instead].title.rpartition(" ")[2]
        assert re.match(rf"pruned: 7 .*\bR4\b.* {re.escape(plan)}", cell.title)
    assert_message(pruned[0].title)


@pytest.mark.parametrize(
    ("state", "says"),
    [
        ("held", "passed: 12 runs with this fault violated no check"),
        ("violated", "violated: 3 of 12 runs with this fault violated a check"),
        ("inert", "no effect: the fault changed nothing in 12 of 12 runs"),
        ("excluded", "excluded: as the user said"),
        ("skipped", "not tried: no run injected this fault here"),
    ],
)
def test_a_cell_says_what_was_counted_of_it(view: GridView, state: str, says: str) -> None:
    titles = {
        c.title.partition("\n")[0]
        for s in view.steps
        for row in s.rows
        for c in row.cells
        if c.state == state
    }
    assert titles == {says}


def test_a_pruned_cell_that_was_taken_for_a_bad_one_leads_there_and_says_so() -> None:
    grid = GridPart(
        faults=("lost", "torn"),
        rows=(
            GridRowPart(
                operation="mail.send",
                phase="forward",
                attempt="first",
                position="pivot",
                cells=(
                    _cell("violated", runs=4, violated=2, plan="mail.send.1=lost"),
                    _cell(
                        "pruned",
                        runs=1,
                        pruned=9,
                        suspect=5,
                        plan="crm.set.1=503,mail.send.1=torn",
                        rule="R1",
                        representative="crm.set.1=503,mail.send.1=lost",
                    ),
                ),
            ),
        ),
    )
    (step,) = grid_view(grid, {}, "s1").steps
    violated, pruned = step.rows[0].cells
    assert (pruned.suspect, violated.suspect) == (True, False)
    assert pruned.instead == violated.anchor != ""
    assert_message(pruned.title, "9", "R1", "5")


def _cell(state: str, **counted: Any) -> GridCellPart:
    return GridCellPart.model_validate(
        {"state": state, "glyph": "", "violated": 0, "reason": "", "script": "opaque"} | counted
    )
