"""The page stands alone, holds all of the report, and lets no text of the saga become part of the page."""

import base64
import hashlib
import re
from html.parser import HTMLParser
from typing import Any, Final

import pytest
from tests.harness.report.browser.made import known, made
from tests.messages import assert_any_message, assert_message

from sagaproof import History, ToolError, Verdict, World
from sagaproof._checks import catalogue
from sagaproof._checks.protocol import Facts, violated
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.notice import Notice, incomplete, note
from sagaproof._report.build.cells import GLYPHS, CellState
from sagaproof._report.build.scenario import build
from sagaproof._report.html.check_table import CheckView, check_table
from sagaproof._report.html.coverage import LOOKS
from sagaproof._report.html.page import as_html
from sagaproof._report.html.problem import short_places
from sagaproof._report.schema import CheckPart, Report, SettingsPart, WarningPart
from sagaproof._report.timeline.faults import meaning_of
from sagaproof._search.campaign import Campaign
from sagaproof._search.expected_findings import Expectation, Outcome
from sagaproof._search.settings import Exclusion, Settings

EVIL: Final = "<script>alert(1)</script>\"'&{{ 12345 * 1001 }}"
VOID: Final = {"meta", "br", "hr", "img", "input", "link", "wbr"}


class Page(HTMLParser):
    """Reads a page, and notes the tags, what is open at the end, and all text."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.open: list[str] = []
        self.tags: list[str] = []
        self.scripts: list[str] = []
        self.attributes: list[tuple[str, str | None]] = []
        self.text = ""
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append(tag)
        self.attributes += attrs
        if tag not in VOID:
            self.open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        assert self.open.pop() == tag

    def handle_data(self, data: str) -> None:
        if self.open and self.open[-1] == "script":
            self.scripts.append(data)
        else:
            self.text += data


class EvilCheck:
    slug = f"evil-{EVIL}"

    def applies(self, facts: Facts) -> bool:
        return bool(facts)

    def judge(self, history: History) -> Verdict:
        first = history.calls[0].index
        return violated(f"said {EVIL}", because=f"because {EVIL}", calls=[first])


def evil_saga(world: World) -> object:
    world.shop.add_ticket(EVIL)
    world.direct.shop.set_status(ticket=EVIL, status=EVIL)
    credit: Any = world.direct.shop.issue_credit(customer=EVIL, amount=3, key=EVIL)
    world.direct.shop.send(text=EVIL)
    world.direct.shop.reverse_credit(credit=credit["id"])
    raise RuntimeError(EVIL)


@pytest.fixture(scope="module")
def evil(explored: Any) -> Campaign:
    settings = Settings(faults=1, families=("outage",), exclude=(Exclusion("*.send", "503", EVIL),))
    found: Campaign = explored(evil_saga, name=EVIL, checks=(EvilCheck(),), settings=settings)
    found.notices += [note(EVIL), incomplete(EVIL), Notice("error", "", EVIL, fails=True)]
    return found


def test_no_text_of_the_saga_becomes_part_of_the_page(evil: Campaign) -> None:
    outcome = Outcome(evil, Expectation((EVIL,), (EVIL,)))
    made = build([outcome, outcome], stable=True)
    page = as_html(made.model_copy(update={"problems": (EVIL,)}))
    read = Page(page)
    assert not read.open
    assert page.count("<script") == read.tags.count("script") == 1
    assert "alert(1)" not in read.scripts[0]
    assert not [name for name, _ in read.attributes if name.startswith("on")]
    assert read.text.count("alert(1)") > 50
    assert str(12345 * 1001) not in read.text


def test_the_page_asks_nothing_of_the_network(report: Report) -> None:
    page = as_html(report)
    read = Page(page)
    links = [value for name, value in read.attributes if name in {"href", "src", "action"}]
    assert all(value is not None and value.startswith("#") for value in links)
    assert not re.search(r"url\(|@import", page)
    assert "default-src 'none'" in page


def test_only_the_script_of_the_page_may_run(report: Report) -> None:
    page = as_html(report)
    digest = hashlib.sha256(Page(page).scripts[0].encode()).digest()
    assert f"script-src 'sha256-{base64.b64encode(digest).decode()}'" in page


def test_the_page_holds_the_whole_report(report: Report) -> None:
    scenario = report.scenarios[0]
    text = Page(as_html(report)).text
    for finding in scenario.findings:
        assert finding.says in text
    for group_plan in {finding.plan for finding in scenario.findings}:
        assert f"sagaproof replay credit-then-mail {group_plan}" in text
    for check in scenario.checks:
        assert check.check in text
    for row in scenario.grid.rows:
        assert row.operation in text
    for glyph in {cell.glyph for row in scenario.grid.rows for cell in row.cells}:
        assert glyph in text


def test_the_head_of_each_column_says_what_the_fault_is(report: Report) -> None:
    titles = {value for name, value in Page(as_html(report)).attributes if name == "title"}
    assert {FAULTS[fault].meaning for fault in report.scenarios[0].grid.faults} <= titles


def test_the_legend_of_a_grid_says_what_each_state_of_a_cell_means() -> None:
    [figure] = re.findall(r"<figure.*</figure>", as_html(made(scenarios=1)), re.DOTALL)
    text = " ".join(Page(figure).text.split())
    for state in CellState:
        if state is not CellState.NOT_APPLICABLE:
            assert f"{GLYPHS[state]} {LOOKS[state].label} {LOOKS[state].meaning}" in text


def test_runs_are_counted_apart_from_what_is_judged_over_all_of_them() -> None:
    def row(
        check: str, state: Any, over_runs: Any = None, *, held: int = 0, not_reached: int = 0
    ) -> CheckPart:
        counts = {"held": held, "violated": 0, "not_reached": not_reached}
        return CheckPart(check=check, state=state, over_runs=over_runs, **counts)

    found = check_table(
        (
            row("both", "held", "held", held=6, not_reached=5),
            row("each-run", "held", held=10),
            row("absent", "not applicable", not_reached=10),
        )
    )
    assert found.rows == (
        CheckView("both", "held", held=5, violated=0, not_reached=5, over_runs="held"),
        CheckView("each-run", "held", held=10, violated=0, not_reached=0, over_runs=""),
    )
    assert (found.others, found.compared) == (("absent",), True)


def test_a_fault_of_another_version_has_no_meaning_here() -> None:
    assert meaning_of("lost") == "applied, timeout"
    assert meaning_of("of-tomorrow") == ""


def test_the_page_links_to_each_of_several_scenarios(report: Report) -> None:
    read = Page(as_html(Report(scenarios=report.scenarios * 3)))
    ids = {value for name, value in read.attributes if name == "id"}
    links = {value for name, value in read.attributes if name == "href"}
    assert {"#s1", "#s2", "#s3"} <= links
    assert links <= {f"#{anchor}" for anchor in ids}


def test_an_anchor_stands_for_one_thing(report: Report) -> None:
    read = Page(as_html(Report(scenarios=report.scenarios * 3)))
    ids = [value for name, value in read.attributes if name == "id"]
    assert len(ids) == len(set(ids))


def test_an_empty_report_has_a_page() -> None:
    [callout] = re.findall(r'<p class="callout incomplete">.*</p>', as_html(Report()))
    assert_message(Page(callout).text)


def test_the_same_report_gives_the_same_page(report: Report) -> None:
    assert as_html(report) == as_html(report.model_copy(deep=True))


def text_of(*scenarios: Any) -> str:
    """Return the text of the page's body."""
    page = as_html(Report(scenarios=scenarios))
    return " ".join(Page(page[page.index("<body>") : page.index("</html>")]).text.split())


def test_a_problem_reads_like_a_compiler_error_and_precedes_the_coverage() -> None:
    (scenario,) = made(scenarios=1).scenarios
    problem = scenario.problems[0]
    (at,), example = problem.locations, problem.example
    text = text_of(scenario)
    position = 0
    for part in (
        f"{problem.severity} {problem.title} [{problem.id}]",
        f"{at.file}:{at.line}{at.source}",
        example.timeline[0].what,
        example.says,
        problem.fix,
        example.replay,
        scenario.problems[-1].fix,
        "Coverage grid",
    ):
        assert part in text[position:]
        position = text.index(part, position)


def test_new_problems_of_all_scenarios_come_first_by_harm() -> None:
    first, second, third = made(scenarios=3).scenarios
    page = as_html(Report(scenarios=(known(first), second, third)))
    cards = re.findall(r'<details class="card problem (\w+) (\w+)".*?( open)?>', page)
    new = [("new", severity, " open") for severity in ("critical", "high", "low") for _ in range(2)]
    assert cards == [*new, *(("known", severity, "") for severity in ("critical", "high", "low"))]
    assert_any_message(sorted(set(re.split(r"<[^>]+>", page))), "TICKET-1")


def test_expected_problems_are_not_shown_as_failures() -> None:
    scenario = made(scenarios=1).scenarios[0].model_copy(update={"expected_met": True})
    page = as_html(Report(scenarios=(scenario,)))
    assert page.count('class="card problem expected') == 3
    assert 'class="severity critical"' not in page


def test_a_report_without_problems_shows_one_for_each_violated_check() -> None:
    scenario = made(scenarios=1).scenarios[0].model_copy(update={"problems": ()})
    page = as_html(Report(scenarios=(scenario,)))
    assert page.count('class="card problem new') == len({one.check for one in scenario.findings}) == 5
    assert page.count("<dt>fix</dt>") == 4  # from the pages of the built-in checks; one is custom


def test_a_pass_shows_its_level_the_next_one_and_its_warnings(report: Report) -> None:
    (scenario,) = report.scenarios
    assert isinstance(scenario.settings, SettingsPart)
    warning = WarningPart(
        kind="unknown-outcome", operation="shop.send", text=EVIL, plan="p", script="opaque", replay="again"
    )
    settings = scenario.settings.model_copy(update={"level": "basic"})
    update = {"status": "clean", "problems": (), "findings": (), "warnings": (warning,), "settings": settings}
    text = text_of(scenario.model_copy(update=update))
    assert f"Passed: no problems in {scenario.runs} runs {scenario.name} level basic has warnings" in text
    assert "--level standard" in text
    assert f"warning {EVIL} [unknown-outcome] again" in text


def test_plans_that_extend_a_failing_plan_are_not_shown_as_a_gap() -> None:
    (scenario,) = made(scenarios=1).scenarios

    def with_skipped(after_failure: int) -> str:
        row = scenario.tally[2].model_copy(update={"skipped": 8, "after_failure": after_failure})
        return text_of(scenario.model_copy(update={"tally": (row,)}))

    def totals(text: str) -> str:
        return text.partition("700 pruned; ")[2].partition(". A plan")[0]

    assert_message(totals(with_skipped(8)), 8)
    assert not re.search(r"; \d+ not tried", with_skipped(8))
    assert_message(totals(with_skipped(5)), 5, 3)
    assert "smaller plan" not in with_skipped(0)


def test_a_finding_states_the_rule_of_a_built_in_check_only() -> None:
    (scenario,) = made(scenarios=1).scenarios
    for check, rules in (("applied-once", 1), ("own-check", 0)):
        findings = (scenario.findings[0].model_copy(update={"check": check}),)
        page = as_html(Report(scenarios=(scenario.model_copy(update={"findings": findings}),)))
        assert len(re.findall(r'<dt>checks</dt><dd><code title="[^"]', page)) == rules


def test_an_early_retry_is_shown_without_the_wanted_effects_as_leftovers(explored: Any) -> None:
    def retries_at_once(world: World) -> None:
        try:
            world.direct.shop.issue_credit(customer="c", amount=5, key="k")
        except ToolError:
            world.direct.shop.issue_credit(customer="c", amount=5, key="k")

    settings = Settings(faults=1, families=("rate limit",), durations=("once",))
    checks = [check for check in catalogue.ALL if check.slug == "errors-classified"]
    report = build([Outcome(explored(retries_at_once, checks=checks, settings=settings))], stable=True)
    (problem,) = report.scenarios[0].problems
    assert (problem.id, len(problem.example.residue)) == ("early-retry", 1)
    read = Page(as_html(report))
    assert problem.example.says in read.text
    classes = {word for name, value in read.attributes if name == "class" for word in (value or "").split()}
    assert not classes & {"leftover", "wrong"}


def test_a_short_path_keeps_only_the_directories_that_tell_files_apart():
    places = ["src/a/pay.py:1", "src/a/pay.py:2", "src/a/views.py:3", "src/b/views.py:4", "views.py:5"]
    short = short_places(places)
    assert [short[place] for place in places] == [
        "pay.py:1",
        "pay.py:2",
        "a/views.py:3",
        "b/views.py:4",
        "views.py:5",
    ]
