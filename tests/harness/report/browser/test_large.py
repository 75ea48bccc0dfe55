"""A report of 5,000 cells and 200 findings is a page that opens at once."""

from __future__ import annotations

from typing import Final

import pytest
from tests.harness.report.browser.conftest import Open, Opened
from tests.harness.report.browser.made import FAULT_NAMES, made

from sagaproof._report.schema import Report

pytestmark = pytest.mark.integration

BYTES_MAX: Final = 5_000_000
OPENS_MS_MAX: Final = 2_000
OPENED: Final = (
    """() => new Promise((done) => requestAnimationFrame(() => setTimeout(() => done(performance.now()))))"""
)


@pytest.fixture(scope="module")
def large() -> Report:
    report = made(scenarios=5, rows=25, findings=40)
    assert sum(len(one.grid.rows) for one in report.scenarios) * len(FAULT_NAMES) == 5_000
    assert sum(len(one.findings) for one in report.scenarios) == 200
    return report


def opened_within_ms(opened: Opened) -> float:
    """From the start of the navigation to the first picture after all was loaded, at best of three."""
    found = [float(opened.page.evaluate(OPENED))]
    for _ in range(2):
        if found[-1] < OPENS_MS_MAX:
            break
        opened.page.reload()
        found.append(float(opened.page.evaluate(OPENED)))
    return min(found)


def test_it_is_small_and_opens_at_once(open_page: Open, large: Report) -> None:
    opened = open_page(large)
    assert opened.path.stat().st_size < BYTES_MAX
    assert opened_within_ms(opened) < OPENS_MS_MAX
    opened.page.fill("#search", "cr_3_17 ")
    assert opened.shown() == 1
