"""Search and filters leave what fits, say how many that are, and give all back."""

import pytest
from playwright.sync_api import expect
from tests.harness.report.browser.conftest import Open
from tests.harness.report.browser.made import made

from sagaproof._report.schema import FindingPart

pytestmark = pytest.mark.integration


def cards(wanted: str, **fields: str) -> int:
    """How many runs of the report have a finding like that."""
    found: set[tuple[str, str]] = set()
    for scenario in made().scenarios:
        for one in scenario.findings:
            if all(getattr(one, name) == value for name, value in fields.items()) and wanted in _text(one):
                found.add((scenario.name, one.plan))
    return len(found)


def _text(finding: FindingPart) -> str:
    return f"{finding.says} {finding.because} {finding.plan}"


@pytest.mark.soak
def test_a_problem_id_leaves_that_problem_and_its_findings(open_page: Open) -> None:
    opened = open_page()
    assert opened.shown() == cards("")
    opened.page.select_option("select[data-key=problem]", "duplicate-write")
    assert opened.texts(".problem > summary .says") == ["the title of duplicate-write"] * 2
    assert 0 < opened.shown() < cards("")


def test_filters_and_search_narrow_together(open_page: Open) -> None:
    opened = open_page()
    opened.page.select_option("select[data-key=outcome]", "completed")
    opened.page.fill("#search", "SUPPORT.py:89")
    assert 0 < opened.shown() == cards("support.py:89", claim="completed")
    expect(opened.page.locator("#shown")).to_contain_text(f", {opened.shown()} of {cards('')} failing runs")
    opened.page.click("#clear")
    assert opened.shown() == cards("")
    assert opened.page.input_value("#search") == ""


def test_search_finds_steps_of_the_grid(open_page: Open) -> None:
    opened = open_page()
    opened.page.fill("#search", "billing.step_1")
    assert set(opened.texts(".grid th[scope=rowgroup]")) == {"billing.step_1"}


def test_search_for_nothing_that_is_there_says_so(open_page: Open) -> None:
    opened = open_page()
    opened.page.fill("#search", "no such thing")
    assert opened.shown() == 0
    expect(opened.page.locator("#shown")).to_have_text(f"0 of 6 problems, 0 of {cards('')} failing runs")


@pytest.mark.soak
def test_a_state_of_cells_stands_out(open_page: Open) -> None:
    page = open_page().page
    page.locator(".state[data-state=pruned]").first.click()
    clear = page.locator(".grid").first.locator("td.cell:not(.faint)")
    states = {one.get_attribute("class") for one in clear.all()}
    assert {(state or "").split()[1] for state in states} == {"pruned"}
    page.locator(".state[data-state=pruned]").first.click()
    assert page.locator("td.faint").count() == 0


def test_a_link_to_a_problem_that_is_filtered_out_brings_it_back(open_page: Open) -> None:
    opened = open_page()
    opened.page.fill("#search", "no such thing")
    opened.page.locator(".index a").first.click()
    expect(opened.page.locator(".problem:focus-within")).to_be_visible()
    assert opened.shown() == cards("")


def test_search_finds_problems_by_source_line_and_by_fix(open_page: Open) -> None:
    opened = open_page()
    for words, name in (("refunds.py:11", "missing-escalation"), ("fix for early-retry", "early-retry")):
        opened.page.fill("#search", words)
        assert opened.texts(".problem > summary .says") == [f"the title of {name}"] * 2


@pytest.mark.soak
def test_a_severity_selects_its_problems_and_their_findings(open_page: Open) -> None:
    opened = open_page()
    opened.page.select_option("select[data-key=severity]", "critical")
    expect(opened.page.locator("#shown")).to_have_text("2 of 6 problems, 4 of 12 failing runs")


@pytest.mark.soak
def test_a_faulted_step_selects_the_problems_and_findings_that_involve_it(open_page: Open) -> None:
    opened = open_page()
    opened.page.select_option("select[data-key='fault at']", "mail.late_1")
    assert (opened.shown("problem"), opened.shown()) == (2, cards("mail.late_1."))
