"""Ten shards make the report of one run; repeats are laid over each other; contradictions are told."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import pytest
from tests.messages import assert_any_message, assert_message

from sagaproof import Claim, History, System, ToolError, Verdict, World
from sagaproof._checks.builtin.compensated_is_clean import CompensatedIsClean
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, violated
from sagaproof._drivers.tool_dispatcher import FedDriver
from sagaproof._model.script import Script, ToolCall
from sagaproof._report.build.scenario import build
from sagaproof._report.merge.reports import Source, merge
from sagaproof._report.schema import GridCellPart, Report, ScenarioPart
from sagaproof._report.text.console import as_text
from sagaproof._report.text.markdown import as_markdown
from sagaproof._search.campaign import Campaign
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.explorer import explore
from sagaproof._search.settings import Settings, Shard
from sagaproof._search.subject import Subject

Explored = Callable[..., Campaign]
SETTINGS = Settings(families=("outage", "lost answer"))


class OnlyAfterTwo:
    """Holds in runs with two faults, and says nothing of others: a shard may never come to it."""

    slug = "only-after-two"
    faults_needed = 2

    def applies(self, facts: Facts) -> bool:
        return bool(facts)

    def judge(self, history: History) -> Verdict:
        return HELD if str(history.plan).count("shop.send") == len(history.plan) == 2 else NOT_REACHED


class SameClaim:
    """Compares runs: all come to the same claim."""

    slug = "same-claim"

    def applies(self, facts: Facts) -> bool:
        return bool(facts)

    def begin(self) -> Any:
        return _Claims()


class _Claims:
    def __init__(self) -> None:
        self._bad: tuple[str, Any] | None = None

    def observe(self, history: History) -> None:
        if history.claim is Claim.COMPENSATED and self._bad is None:
            self._bad = (history.script.name, history.plan)

    def conclude(self) -> Verdict:
        if self._bad is None:
            return HELD
        return violated("said something else", because="a run said 'compensated'", run=self._bad)


def resumes(world: World) -> str:
    world.direct.shop.get_ticket(ticket="9104")
    return "completed"


CASES: dict[str, dict[str, Any]] = {
    "reduced": {"checks": (CompensatedIsClean(), OnlyAfterTwo(), SameClaim())},
    "all plans": {"settings": replace(SETTINGS, reduce=False, families=("outage",))},
    "crashes": {"recover": resumes, "settings": replace(SETTINGS, families=("crash", "outage"))},
    "much audited": {"settings": replace(SETTINGS, audit=0.2)},
}


def reported(campaign: Campaign, **values: Any) -> Report:
    found = build([Outcome(campaign)], stable=True)
    return found.model_copy(update={"scenarios": (found.scenarios[0].model_copy(update=values),)})


def shards(explored: Explored, of: int, case: dict[str, Any]) -> list[Source]:
    settings = case.get("settings", SETTINGS)
    return [
        Source(f"{number}.json", reported(explored(**case | {"settings": replace(settings, shard=shard)})))
        for number, shard in ((n, Shard(n, of)) for n in range(1, of + 1))
    ]


def seen(report: Report) -> Report:
    """A report without what it was made of: all that it shows."""
    return report.model_copy(update={"made_of": ()})


@pytest.fixture(scope="module")
def ten(explored: Explored) -> list[Source]:
    return shards(explored, 10, CASES["reduced"])


@pytest.fixture(scope="module")
def whole(explored: Explored) -> Report:
    return reported(explored(**CASES["reduced"], settings=SETTINGS))


@pytest.mark.soak
def test_ten_merged_shards_equal_one_whole_run(ten: list[Source], whole: Report) -> None:
    merged = merge(ten)
    assert seen(merged) == whole
    assert merged.conflicts == ()
    assert whole.scenarios[0].findings, "else this shows little"
    assert whole.scenarios[0].tally[2].pruned


@pytest.mark.sampled(1)
@pytest.mark.parametrize("case", [name for name in CASES if name != "reduced"])
def test_three_merged_shards_equal_one_whole_run(explored: Explored, case: str) -> None:
    whole = reported(explored(**{"settings": SETTINGS} | CASES[case]))
    assert seen(merge(shards(explored, 3, CASES[case]))) == whole


class Agent:
    """Credits, then mails; what it did is taken back once. If that fails, it looks at the ticket."""

    def __init__(self, world: World) -> None:
        world.shop.add_ticket("9104")
        self.shop = world.direct.shop
        self.credits: list[str] = []

    def call(self, tool: str, args: dict[str, Any], _: str) -> Any:
        answer = getattr(self.shop, tool)(**args)
        self.credits += [answer["id"]] if tool == "issue_credit" else []
        return answer

    def give_up(self) -> str:
        try:
            for name in self.credits:
                self.shop.reverse_credit(credit=name)
        except ToolError, OSError:
            self.shop.get_ticket(ticket="9104")
        return "compensated"

    def finish(self) -> str:
        return "completed"


def test_a_plan_that_several_scripts_share_is_that_of_the_first_one_in_shards_too(
    credit_shop: System,
) -> None:
    calls = (ToolCall("issue_credit", {"customer": "cus_7", "amount": 5}), ToolCall("send", {"text": "x"}))
    subject = Subject(
        "fed",
        FedDriver(Agent),
        {"shop": credit_shop},
        (CompensatedIsClean(),),
        (Script("credit, mail", calls),),
    )

    def explored(settings: Settings) -> Campaign:
        return explore(subject, settings)

    case = {"settings": replace(SETTINGS, families=("outage",))}
    whole = reported(explored(**case))
    assert len(whole.scenarios[0].scripts) == 3
    assert seen(merge(shards(explored, 3, case))) == whole


def test_shards_may_be_merged_in_any_order_and_in_steps(ten: list[Source], whole: Report) -> None:
    first = Source("first.json", merge(ten[7:] + ten[:2]))
    second = Source("second.json", merge(ten[2:7]))
    assert seen(merge([second, first])) == whole


def test_each_plan_is_counted_by_one_shard_alone(ten: list[Source], whole: Report) -> None:
    rows = [source.report.scenarios[0].tally[2] for source in ten]
    assert sum(row.run for row in rows) == whole.scenarios[0].tally[2].run
    assert sum(row.run > 0 for row in rows) > 5, "the work is divided"


def test_a_shard_that_is_missing_is_named_and_the_rest_is_incomplete(ten: list[Source]) -> None:
    (found,) = merge([one for one in ten if one.name not in {"4.json", "7.json"}]).scenarios
    assert_any_message(found.incomplete, "4", "7", "10")
    assert found.shard is not None
    assert found.exit_code == 1, "what it has found counts all the same"


def test_a_single_merged_shard_is_incomplete(ten: list[Source], whole: Report) -> None:
    merged = merge(ten[3:4])
    assert_any_message(merged.scenarios[0].incomplete, "1, 2, 3, 5, 6, 7, 8, 9", "10")
    others = [*ten[:3], *ten[4:]]
    assert seen(merge([Source("alone.json", merged), *others])) == whole


def test_a_shard_alone_does_not_complain_of_what_others_may_reach(ten: list[Source]) -> None:
    parts = [source.report.scenarios[0] for source in ten]
    assert all(not part.incomplete for part in parts)
    assert any(gap.about == "only-after-two" for part in parts for gap in part.gaps)


@pytest.mark.soak
def test_a_gap_of_all_shards_is_a_gap_of_the_merged_report(explored: Explored) -> None:
    class Never(OnlyAfterTwo):
        slug = "never"

        def judge(self, _: History) -> Verdict:
            return NOT_REACHED

    case = {"checks": (Never(),), "settings": Settings()}
    merged, whole = merge(shards(explored, 2, case)), reported(explored(**case))
    (gap,) = merged.scenarios[0].incomplete
    assert_message(gap, 'skip_checks={"never"')
    assert seen(merged) == whole


def test_a_shard_without_a_plan_says_that_it_is_empty_and_merges(explored: Explored) -> None:
    case = {"settings": replace(SETTINGS, faults=1)}
    parts = shards(explored, 3, case)
    empty = [source for source in parts if source.report.scenarios[0].status == "empty"]
    assert len(empty) == 2, "with one fault all plans extend the same one"
    for source in empty:
        assert source.report.exit_code == 0
        said = " ".join(as_text(source.report).split())
        share = f"shard {source.name.removesuffix('.json')} of 3, empty"
        assert f"nothing to run: {share}: all plans with up to 1 fault belong to other shards" in said
        assert "| empty |" in as_markdown(source.report)
    assert seen(merge(parts)) == reported(explored(**case))
    (rest,) = merge(empty).scenarios
    assert (rest.status, rest.exit_code, rest.runs) == ("incomplete", 2, 0)


def test_plans_that_shards_have_skipped_add_up(explored: Explored) -> None:
    parts = shards(explored, 2, {"settings": replace(SETTINGS, runs_max=40)})
    (merged,) = merge(parts).scenarios
    skipped = sum(row.skipped for one in parts for row in one.report.scenarios[0].tally if row.attempted)
    assert_any_message(merged.incomplete, skipped)
    assert skipped > 0


# Repeats, and what does not fit ---------------------------------------------------------------------------


def test_the_same_report_twice_is_itself(whole: Report) -> None:
    merged = merge([Source("a", whole), Source("b", whole)])
    assert seen(merged) == whole
    assert [(one.files, one.scenario) for one in merged.made_of] == [(("a", "b"), None)]


def test_reports_of_other_tests_stand_beside_each_other(whole: Report) -> None:
    other = whole.model_copy(
        update={"scenarios": (whole.scenarios[0].model_copy(update={"name": "another"}),)}
    )
    merged = merge([Source("a", whole), Source("b", other)])
    assert [one.name for one in merged.scenarios] == ["another", whole.scenarios[0].name]


def with_cell(report: Report, state: str, runs: int = 7, suspect: int = 0) -> tuple[Report, str]:
    """The report with its first cell that was run in another state, and the place of that cell."""
    part = report.scenarios[0]
    rows, faults = list(part.grid.rows), part.grid.faults
    at = next(n for n, cell in enumerate(rows[0].cells) if cell.state == "held")
    counted = {"state": state, "runs": runs, "violated": int(state == "violated"), "suspect": suspect}
    cell = rows[0].cells[at].model_copy(update=counted)
    cells = (*rows[0].cells[:at], cell, *rows[0].cells[at + 1 :])
    rows[0] = rows[0].model_copy(update={"cells": cells})
    grid = part.grid.model_copy(update={"rows": tuple(rows)})
    return (
        report.model_copy(update={"scenarios": (part.model_copy(update={"grid": grid}),)}),
        f"{rows[0].operation}/{rows[0].phase}/{rows[0].attempt}/{rows[0].position}={faults[at]}",
    )


@pytest.mark.parametrize("bad_first", [True, False])
def test_a_cell_violated_here_and_held_there_is_reported_and_kept_as_violated(
    whole: Report, *, bad_first: bool
) -> None:
    bad, place = with_cell(whole, "violated")
    sources = [Source("bad.json", bad), Source("good.json", whole)]
    merged = merge(sources if bad_first else sources[::-1])
    (told,) = merged.conflicts
    assert (told.what, told.where) == ("cell", place)
    assert_message(told.text, "violated", "bad.json", "held", "good.json")
    assert cells_of(merged.scenarios[0]) == cells_of(bad.scenarios[0])
    assert told.line in " ".join(as_text(merged, width=4000).split())
    assert_any_message(as_markdown(merged).splitlines(), "violated", "bad.json")


def test_a_cell_violated_in_one_shard_and_pruned_as_such_in_another_is_not_a_conflict(whole: Report) -> None:
    bad, _ = with_cell(whole, "violated")
    suspect, _ = with_cell(whole, "pruned", suspect=3)
    merged = merge([Source("reduced.json", suspect), Source("whole.json", bad)])
    assert merged.conflicts == ()
    assert cells_of(merged.scenarios[0]) == cells_of(bad.scenarios[0])
    good = merge([Source("reduced.json", suspect), Source("early.json", whole)])
    assert cells_of(good.scenarios[0]) == cells_of(suspect.scenarios[0]), "it looks no better than it is"


def cells_of(part: ScenarioPart) -> list[GridCellPart]:
    return [cell for row in part.grid.rows for cell in row.cells]


def test_a_later_report_fills_in_skipped_plans(explored: Explored, whole: Report) -> None:
    settings = replace(SETTINGS, runs_max=20)
    cut = reported(explored(checks=CASES["reduced"]["checks"], settings=settings))
    (merged,) = merge([Source("monday", cut), Source("tuesday", whole)]).scenarios
    assert merged.tally == whole.scenarios[0].tally
    assert merged.incomplete == whole.scenarios[0].incomplete
    assert merged.cells.skipped == 0


@pytest.mark.parametrize(
    ("values", "what", "where"),
    [
        ({"revision": "b2"}, "code", "revision"),
        ({"fault_free": "0" * 16}, "code", "run without faults"),
        ({"scripts": ("other",)}, "settings", "scripts"),
    ],
)
def test_shards_of_something_else_are_not_added_up(
    ten: Sequence[Source], values: dict[str, Any], what: str, where: str
) -> None:
    part = ten[1].report.scenarios[0].model_copy(update=values)
    other = Source("other.json", ten[1].report.model_copy(update={"scenarios": (part,)}))
    merged = merge([ten[0], other])
    assert [(one.what, one.where) for one in merged.conflicts] == [(what, where)]
    rows = merged.scenarios[0].tally
    assert rows[2].run == max(one.report.scenarios[0].tally[2].run for one in ten[:2]), "the fuller one"


def test_other_settings_are_reported_with_both_values(explored: Explored, whole: Report) -> None:
    less = reported(explored(checks=CASES["reduced"]["checks"], settings=replace(SETTINGS, faults=1)))
    merged = merge([Source("less.json", less), Source("more.json", whole)])
    (told,) = (one for one in merged.conflicts if one.where == "faults")
    assert told.text.startswith("1 in less.json, 2 in more.json")
    assert merged.scenarios[0].tally == whole.scenarios[0].tally


def test_shards_of_two_divisions_are_reported(explored: Explored, ten: list[Source]) -> None:
    half = shards(explored, 2, CASES["reduced"])[0]
    assert any(one.what == "shards" for one in merge([half, ten[0]]).conflicts)


def test_problems_and_earlier_conflicts_are_kept(whole: Report) -> None:
    bad, _ = with_cell(whole, "violated")
    once = merge([Source("bad", bad), Source("good", whole)])
    torn = Report(problems=("part x cannot be read",))
    merged = merge([Source("once", once), Source("torn", torn)])
    assert merged.conflicts == once.conflicts
    assert merged.problems == torn.problems
    assert merged.exit_code == 3


def test_another_version_of_the_harness_is_reported(whole: Report) -> None:
    other = whole.model_copy(update={"version": "9.9"})
    (told,) = merge([Source("a", whole), Source("b", other)]).conflicts
    assert (told.what, told.where) == ("code", "version")
