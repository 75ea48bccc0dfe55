"""A report of 5,000 cells and 200 findings is a small page. `tests.bench.report_page` times it."""

from typing import Final

import pytest
from tests.harness.report.browser.conftest import Open
from tests.harness.report.browser.made import FAULT_NAMES, made

from sagaproof._report.schema import Report

pytestmark = pytest.mark.integration

BYTES_MAX: Final = 5_000_000


@pytest.fixture(scope="module")
def large() -> Report:
    report = made(scenarios=5, rows=25, findings=40)
    assert sum(len(one.grid.rows) for one in report.scenarios) * len(FAULT_NAMES) == 5_000
    assert sum(len(one.findings) for one in report.scenarios) == 200
    return report


def test_it_is_small_and_can_be_searched(open_page: Open, large: Report) -> None:
    opened = open_page(large)
    assert opened.path.stat().st_size < BYTES_MAX
    opened.page.fill("#search", "cr_3_17 ")
    assert opened.shown() == 1
