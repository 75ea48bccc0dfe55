"""A campaign counts what it reached, says how near it came to the rest, and misses what is required of it."""

import re
from collections.abc import Callable, Iterable
from typing import Any

import pytest
from tests.messages import assert_any_message, assert_message, raises_message

from sagaproof import Facts, History
from sagaproof import explore as explored
from sagaproof._api.failure import CampaignFailed
from sagaproof._checks.protocol import RunCheck
from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.direct import ToolError
from sagaproof._model.plan import Plan
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.html.page import as_html
from sagaproof._report.json_file import as_json, from_json
from sagaproof._report.schema import Report
from sagaproof._report.text.lines import sometimes_lines
from sagaproof._search.campaign import Campaign, Status
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.explorer import explore, replay
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject
from sagaproof._world.operation import operation
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof.errors import UsageError
from sagaproof.sometimes import Sometimes

NO_CHECKS: tuple[RunCheck, ...] = ()


class Shop(System):
    """Teas that are bought."""

    name = "shop"
    sold = Table()

    @operation(effect="convergent", ref="id")
    def buy(self, *, item: str) -> Any:
        """Buy one."""
        key = self.ids.next("tea")
        return self.sold.put(key, {"id": key, "item": item})


def buys(world: Any) -> str:
    """Tries to buy up to three times."""
    for _ in range(3):
        try:
            world.direct.shop.buy(item="tea")
        except ToolError, OSError:
            continue
        return "completed"
    return "refused"


def attempts(history: History) -> int:
    return sum(len(call.arrivals) for call in history.calls)


def tries(*counts: int, applies: Callable[[Facts], bool] | None = None, needs: int = 1) -> Sometimes:
    """Reached with the last of so many attempts; the ones before are its stages."""
    stages = tuple((f"tried {n} times", lambda history, n=n: attempts(history) >= n) for n in counts)
    more = {} if applies is None else {"applies": applies}
    return Sometimes("tries", stages, faults_needed=needs, **more)


def campaign(*properties: Sometimes, **settings: Any) -> Campaign:
    few = Settings(
        **{"faults": 1, "families": ("outage",), "durations": ("once", "twice", "all"), **settings}
    )
    return explore(
        Subject("buys", CallableDriver(buys), {"shop": Shop()}, NO_CHECKS, sometimes=properties), few
    )


def test_it_is_counted_with_the_first_plan_that_reached_it() -> None:
    found = campaign(tries(2)).sometimes["tries"]

    assert (found.state, found.best) == ("reached", 1)
    assert found.run == ("opaque", Plan.parse("shop.buy.1=503"))
    assert found.count > 1


def test_the_best_partial_is_kept_with_the_run_that_got_furthest() -> None:
    found = campaign(tries(1, 2, 3, 4)).sometimes["tries"]

    assert (found.state, found.count, found.best, len(found.stages)) == ("not reached", 0, 3, 4)
    assert found.run is not None
    assert str(found.run[1]) == "shop.buy.1=503/2"


def test_a_later_stage_does_not_count_without_the_earlier() -> None:
    stages = (("never", lambda _: False), ("always", lambda _: True))
    assert campaign(Sometimes("never", stages)).sometimes["never"].best == 0


def test_without_being_required_it_is_not_missed() -> None:
    assert campaign(tries(1, 9)).status is Status.CLEAN


@pytest.mark.parametrize("required", [True, ("tries",)])
def test_a_required_property_that_was_not_reached_makes_a_campaign_incomplete(required: Any) -> None:
    found = campaign(tries(1, 2, 9), require_sometimes=required)

    assert (found.status, found.status.exit_code) == (Status.INCOMPLETE, 2)
    (said,) = found.incomplete
    assert_message(
        said, "tries", "2 of 3", "'tried 1 times'", "'tried 2 times'", "shop.buy.1=503", "'tried 9 times'"
    )


def test_a_property_that_reached_no_stage_is_reported() -> None:
    found = campaign(tries(9), require_sometimes=True)
    [message] = found.incomplete
    assert_message(message, "tries", "0 of 1", "'tried 9 times'")


@pytest.mark.parametrize("required", [False, ("other",)])
def test_an_optional_property_is_not_a_gap(required: Any) -> None:
    other = Sometimes("other", (("anything", bool),))
    assert campaign(tries(9), other, require_sometimes=required).status is Status.CLEAN


def test_an_inapplicable_property_is_not_a_gap_but_is_noted_if_named() -> None:
    one = tries(9, applies=lambda facts: "shop.sell" in facts.called)
    found = campaign(one, require_sometimes=("tries",))

    assert (found.status, found.sometimes["tries"].state) == (Status.CLEAN, "not applicable")
    assert_any_message(found.notes, "tries")
    assert not any("sometimes" in note for note in campaign(one, require_sometimes=True).notes)


def test_a_property_that_needs_more_faults_is_not_a_gap() -> None:
    found = campaign(tries(9, needs=2), require_sometimes=True)
    assert (found.status, found.sometimes["tries"].state) == (Status.CLEAN, "too few faults")


def test_a_reached_property_always_applies() -> None:
    assert campaign(tries(1, applies=lambda _: False, needs=9)).sometimes["tries"].state == "reached"


def test_a_property_that_raises_is_reported_once_and_affects_nothing_else() -> None:
    broken = Sometimes("broken", (("breaks", lambda history: history.nothing),))  # type: ignore[attr-defined]
    found = campaign(broken, tries(2))

    [error] = found.errors
    assert_message(error, "broken", "AttributeError", "'nothing'")
    assert found.sometimes["tries"].state == "reached"


def test_an_error_in_applies_is_reported() -> None:
    found = campaign(tries(1, applies=lambda facts: facts.nothing))  # type: ignore[attr-defined]
    assert found.status is Status.ERROR
    assert_message(found.errors[0], "applies()", "AttributeError")


def test_a_name_that_is_not_there_is_refused_with_the_nearest() -> None:
    with raises_message(UsageError, "'trees'", "'tries'"):
        campaign(tries(1), require_sometimes=("trees",))


def test_a_replay_counts_none_and_misses_none() -> None:
    subject = Subject("buys", CallableDriver(buys), {"shop": Shop()}, NO_CHECKS, sometimes=(tries(9),))
    settings = Settings(require_sometimes=True)
    found = replay(subject, settings, Plan.parse("shop.buy.1=503"), subject.scripts[0])

    assert (found.status, found.sometimes) == (Status.CLEAN, {})


@pytest.mark.parametrize(
    ("slug", "stages", "named"),
    [
        ("Two Credits", (("any", bool),), "'Two Credits'"),
        ("two-credits", (), "two-credits"),
    ],
)
def test_a_property_with_an_invalid_name_or_no_stages_is_refused(slug: str, stages: Any, named: str) -> None:
    with raises_message(UsageError, named):
        Sometimes(slug, stages)


# In reports ---------------------------------------------------------------------------------------------


def test_reports_show_a_property_and_its_best_partial_result() -> None:
    other = Sometimes("tried-again", (("tried twice", lambda history: attempts(history) > 1),))
    part = build_scenario(Outcome(campaign(tries(1, 2, 9), other)), stable=True)
    report = Report(scenarios=(part,))

    [line] = sometimes_lines(part)
    assert_message(line, "1 of 2", "tries (2/3)")
    assert from_json(as_json(report)) == report
    assert [(one.sometimes, one.best, one.plan) for one in part.sometimes] == [
        ("tries", 2, "shop.buy.1=503"),
        ("tried-again", 1, "shop.buy.1=503"),
    ]
    page = as_html(report)
    assert "<th>sometimes</th>" in page
    assert_message(re.findall("<h3>(.*)</h3>", page.partition("<th>sometimes</th>")[0])[-1])
    assert "2/3" in page


def test_a_report_without_any_has_no_line_of_them() -> None:
    part = build_scenario(Outcome(campaign()), stable=True)
    assert sometimes_lines(part) == []
    page = as_html(Report(scenarios=(part,)))
    assert "<th>sometimes</th>" not in page
    assert_message("\n".join(re.findall("<h3>(.*)</h3>", page)))


# In a test ----------------------------------------------------------------------------------------------


def reach(properties: Iterable[Sometimes] = (), required: Any = None) -> None:
    """An explored test of `buys`, called as a function."""

    @explored(
        faults=1,
        families=["outage"],
        systems=[Shop],
        sometimes=properties,
        require_sometimes=required,
    )
    def body(world: Any) -> str:
        return buys(world)

    body(None)  # a world is made for it


def test_one_of_the_users_is_required_by_its_name() -> None:
    reach([tries(1, 2)], ["tries"])
    with pytest.raises(CampaignFailed) as caught:
        reach([tries(1, 9)], ["tries"])
    assert_message(str(caught.value).splitlines()[0], "tries", "1 of 2")


def test_a_built_in_one_is_required_by_its_name() -> None:
    reach(required=["completed-through-a-fault"])


@pytest.mark.parametrize(
    ("properties", "required", "named"),
    [
        (["tries"], None, ["sometimes=", "'tries'"]),
        (
            [Sometimes("full-unwind", (("any", bool),))],
            None,
            ["'full-unwind'"],
        ),
        ([], "tries", ["require_sometimes=", "'tries'"]),
        ([], ["full-unwinds"], ["'full-unwinds'"]),
    ],
)
def test_an_invalid_property_is_refused(properties: Any, required: Any, named: list[str]) -> None:
    with raises_message((UsageError, CampaignFailed), *named):
        reach(properties, required)
