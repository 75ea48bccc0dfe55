"""With everything unfolded, no box is wider than its place. Only a grid may scroll, on a narrow screen."""

from pathlib import Path
from typing import Final

import pytest
from playwright.sync_api import Page
from tests.harness.report.browser.conftest import Open
from tests.harness.report.browser.made import made
from tests.harness.report.browser.poison import poisoned

from sagaproof._report.json_file import from_json
from sagaproof._report.schema import (
    CheckPart,
    CodePart,
    FailurePart,
    GridPart,
    Report,
    ScenarioPart,
    ToolPart,
    UndoCodePart,
)

pytestmark = pytest.mark.integration

RELEASED: Final = Path(__file__).parents[3] / "compat/data"
LONG: Final = "_AVeryLongNameWithoutAnyPlaceToBreakIt" * 4
OVERFLOWING: Final = """(gridMayScroll) => [...document.querySelectorAll("html, body, header *, main *")]
    .filter((box) => box.checkVisibility() && !(gridMayScroll && box.closest(".scroll:has(> .grid)")))
    .filter((box) => box.getBoundingClientRect().right > innerWidth + 1
        || (box.clientWidth > 0 && box.scrollWidth > box.clientWidth + 1))
    .map((box) => `${box.tagName}.${box.className}`)"""


def with_every_table(scenario: ScenarioPart) -> ScenarioPart:
    names = ("billing.charge",)
    lists = dict.fromkeys(
        ("stays", "undone", "afterwards", "missing", "errors", "guessed", "mocked_as"), names
    )
    texts = dict.fromkeys(("script", "fails", "site", "caller", "plan", "replay"), "text")
    flags = {"is_logged": False, "is_doubtful": False}
    failure = FailurePart(step=1, faults=("503",), state="left", second=None, **lists, **texts, **flags)
    tool = ToolPart(**dict.fromkeys(ToolPart.model_fields, True) | {"name": "refund"})
    undo = UndoCodePart(file="a.py", function="f", lines=(), missing=(3,), branches=(), missing_branches=())
    compared = CheckPart(check="own", state="held", held=2, violated=0, not_reached=0, over_runs="held")
    code = CodePart(branch=False, undos=(undo,))
    update = {"failures": (failure,), "tools": (tool,), "code": code, "checks": (*scenario.checks, compared)}
    return scenario.model_copy(update=update)


def long_grid(grid: GridPart, columns: int) -> GridPart:
    """Phases and faults have our own names. The longest phase is that of a late escalation's retry."""
    longest = {"phase": "escalate", "attempt": "retry", "position": "after-pivot"}
    rows = [
        row.model_copy(update={"operation": row.operation + LONG, "cells": row.cells[-columns:], **longest})
        for row in grid.rows
    ]
    unreachable = rows[0].cells[0].model_copy(update={"state": "unreachable", "reason": LONG})
    folded = rows[0].model_copy(update={"cells": (unreachable,) * columns})
    return GridPart(faults=grid.faults[-columns:], rows=(*rows, folded))


def with_long_names(*columns: int) -> Report:
    """A report with a scenario for each number of columns, in which every text ends in a long word."""
    scenarios = map(with_every_table, made(scenarios=len(columns), rows=4, findings=3).scenarios)
    return Report(
        scenarios=tuple(
            poisoned(one, LONG).model_copy(update={"grid": long_grid(one.grid, count)})
            for one, count in zip(scenarios, columns, strict=True)
        )
    )


REPORTS: Final = {
    "ordinary": made(),
    "one long test": with_long_names(40),
    "long tests": with_long_names(5, 12, 13),
    **{path.parts[-3]: from_json(path.read_text()) for path in sorted(RELEASED.glob("*/saved/report.json"))},
}


def overflowing(page: Page, width: int) -> list[str]:
    page.set_viewport_size({"width": width, "height": 800})
    page.evaluate("document.querySelectorAll('details').forEach((one) => (one.open = true))")
    return sorted(set(page.evaluate(OVERFLOWING, width == 400)))


@pytest.mark.sampled(3)
@pytest.mark.parametrize("report", REPORTS.values(), ids=REPORTS)
def test_nothing_overflows(open_page: Open, report: Report) -> None:
    page = open_page(report).page
    page.locator("td.cell:not(:has(a))").first.click()
    assert {width: overflowing(page, width) for width in (1300, 400)} == {1300: [], 400: []}


@pytest.mark.soak
def test_a_box_that_scrolls_is_noticed(open_page: Open) -> None:
    page = open_page().page
    page.locator(".lanes").first.evaluate("(table) => (table.style.width = '2000px')")
    assert "DIV.scroll" in overflowing(page, 1300)


def test_the_grid_and_its_legend_need_no_click_and_unreachable_rows_do(open_page: Open) -> None:
    page = open_page(with_long_names(12)).page
    assert page.locator(".grid tbody tr:visible").count() == 4
    assert page.locator("figure .legend").is_visible()
    assert not page.locator(".unreachable-rows td").first.is_visible()
