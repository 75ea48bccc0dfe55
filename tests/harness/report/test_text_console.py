"""Headlines add up, findings are limited but never hidden, and a pipe gets plain text."""

import io
from collections.abc import Callable

import pytest
from rich.console import Console
from tests.messages import assert_any_message, assert_message

from sagaproof._report.build.scenario import build
from sagaproof._report.html.page import as_html
from sagaproof._report.schema import NoticePart, Report, ScenarioPart
from sagaproof._report.text.console import as_text, print_summary
from sagaproof._report.text.lines import headline, problems_text, tally_line
from sagaproof._search.campaign import Campaign
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.settings import Settings


@pytest.fixture
def scenario(report: Report) -> ScenarioPart:
    return report.scenarios[0]


def changed_row(scenario: ScenarioPart, **values: object) -> ScenarioPart:
    tally = list(scenario.tally)
    tally[2] = tally[2].model_copy(update=values)
    return scenario.model_copy(update={"tally": tuple(tally)})


def test_the_headline_counts_findings_runs_and_plans(scenario: ScenarioPart) -> None:
    run, pruned = (sum(getattr(row, name) for row in scenario.tally[:3]) for name in ("run", "pruned"))
    assert_message(
        headline(scenario),
        len(scenario.problems),
        len(scenario.findings),
        run,
        run + pruned,
        "2",
        run,
        pruned,
    )


@pytest.mark.parametrize(("count", "named"), [(0, "no problems"), (1, "1 problem")])
def test_the_headline_speaks_proper_english(scenario: ScenarioPart, count: int, named: str) -> None:
    fewer = scenario.model_copy(update={"findings": scenario.findings[:count], "problems": ()})
    assert_message(headline(fewer), named, varying=r"\d{3,}")


@pytest.mark.parametrize(("status", "named"), [("error", "harness error"), ("incomplete", "incomplete")])
def test_the_headline_begins_with_what_spoils_the_result(
    scenario: ScenarioPart, status: str, named: str
) -> None:
    assert_message(headline(scenario.model_copy(update={"status": status})), named, varying=r"\d{3,}")


def test_a_tally_that_was_cut_off_does_not_say_complete(scenario: ScenarioPart) -> None:
    cut = changed_row(scenario, skipped=7, reachable=1007, run=1000, pruned=0, bound="lower", complete=False)
    assert_message(tally_line(cut))
    assert ", 7 skipped" in tally_line(cut)


def test_an_audit_that_disagrees_is_in_the_line(scenario: ScenarioPart) -> None:
    assert tally_line(changed_row(scenario, audited=9, mismatched=2)).endswith(", audit: 2 of 9 differ")


def test_each_problem_has_a_card_and_the_findings_follow_on_request(scenario: ScenarioPart) -> None:
    replays = [line for line in problems_text(scenario) if line.startswith("   replay")]
    assert replays == [f"   replay  {problem.example.replay}" for problem in scenario.problems]
    everything = problems_text(scenario, verbosity=2)
    for finding in scenario.findings:
        assert any(finding.plan in line for line in everything)
    assert not problems_text(scenario.model_copy(update={"findings": (), "problems": ()}))


def test_a_pipe_gets_plain_text(scenario: ScenarioPart) -> None:
    stream = io.StringIO()
    quiet = scenario.model_copy(update={"notices": ()})  # notices are one line each, however long
    print_summary(Report(scenarios=(quiet,)), Console(file=stream, width=80))
    text = stream.getvalue()
    assert "\x1b" not in text
    assert "credit-then-mail" in text
    assert all(len(line) <= 80 for line in text.splitlines())


def test_no_color_is_honoured(report: Report, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    stream = io.StringIO()
    print_summary(report, Console(file=stream, force_terminal=True))
    assert "\x1b[3" not in stream.getvalue()


def test_errors_gaps_and_unexpected_findings_are_named(report: Report) -> None:
    scenario = report.scenarios[0].model_copy(
        update={"incomplete": ("check x was never reached",), "surplus": ("y [z]",), "expected_met": False}
    )
    text = as_text(Report(scenarios=(scenario,), problems=("part 1 is torn",)))
    assert "error: part 1 is torn" in text
    assert "credit-then-mail: gap: check x was never reached" in text
    assert_any_message(text.splitlines(), "credit-then-mail: ", "y [z]")
    assert "NOT MET" in text


@pytest.mark.parametrize(
    ("names", "says"),
    [
        (["a"], "a: warning: of each\n"),
        (["a", "b"], "a and b: warning: of each\n"),
        (["a", "b", "c"], "a, b and c: warning: of each\n"),
        (["a", "b", "c", "d"], "a, b and 2 more: warning: of each\n"),
    ],
)
def test_a_warning_on_several_is_shown_once_with_their_names(
    scenario: ScenarioPart, names: list[str], says: str
) -> None:
    def notices(*texts):
        return tuple(NoticePart(kind="note", subject="", text=text, fails=False) for text in texts)

    scenarios = tuple(
        scenario.model_copy(update={"name": name, "notices": notices(f"only of {name}", "of each")})
        for name in names
    )
    text = as_text(Report(scenarios=scenarios))
    assert says in text
    assert text.count("of each") == 1
    assert all(f"{name}: warning: only of {name}\n" in text for name in names)


def test_markup_in_names_is_text(report: Report) -> None:
    scenario = report.scenarios[0].model_copy(update={"name": "[bold red]x[/] :boom:"})
    text = as_text(Report(scenarios=(scenario,)))
    assert "[bold red]x[/] :boom: - " in text


def test_the_text_has_no_trailing_blanks(report: Report) -> None:
    lines = as_text(report).split("\n")
    assert lines == [line.rstrip() for line in lines]


def test_a_fault_excluded_everywhere_is_reported_once_with_its_reason(
    explored: Callable[..., Campaign],
) -> None:
    campaign = explored(settings=Settings(faults=1, families=("outage", "crash")))
    report = build([Outcome(campaign)], stable=True)
    told = [line for line in as_text(report).splitlines() if "crash" in line]
    [message] = told
    assert_message(message, "crash-*", "recover=")
    assert as_html(report).count("<td>everywhere</td><td>crash-*</td>") == 1
    assert "crash-before" not in report.scenarios[0].grid.faults


def test_the_headline_of_a_harness_error_does_not_say_that_there_are_no_problems(scenario):
    broken = scenario.model_copy(update={"status": "error", "problems": (), "findings": (), "runs": 2})
    assert_message(headline(broken), "2", varying=r"\d{3,}")
