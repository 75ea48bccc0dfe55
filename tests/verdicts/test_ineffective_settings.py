"""A setting of a test either takes effect or is reported, at every entry point."""

import inspect
from dataclasses import fields
from typing import get_overloads

import pytest
from hypothesis import settings
from hypothesis.stateful import rule
from tests.harness.machine.till import Seller, Till
from tests.messages import assert_any_message, assert_message, raises_message

from sagaproof import AgentMachine, Script, ToolCall, explore
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import ARGUMENTS, exploration_of
from sagaproof._api.options import Options, merge_settings, read_project_options
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._search.scenario import Scenario
from sagaproof._search.settings import Settings
from sagaproof.errors import UsageError

FEW = settings(max_examples=5, stateful_step_count=4, database=None, derandomize=True)
SALE = Script("sale", (ToolCall("sell", {"amount": 5}, "c1"),))


def reserve():
    return {"id": "r1"}


def release():
    return {}


def reserves(world):
    try:
        world.tool(reserve, effect="convergent")()
    except Exception:  # noqa: BLE001
        world.tool(release, effect="convergent")()
        return "refused"
    return "completed"


def campaign_of(**arguments):
    test = explore(systems=["billing"], faults=1, families=["outage"], **arguments)(reserves)
    return campaign_of_call(exploration_of(test), (), {})


def errors_of(**arguments):
    return "\n".join(campaign_of(**arguments).errors)


def warnings_in(campaign):
    assert not campaign.errors
    return "\n".join(notice.text for notice in campaign.notices if notice.kind == "note")


PATTERNS = {
    "attempts": lambda glob: {glob: 1},
    "exclude": lambda glob: {f"{glob}=lost": "a reason"},
    "when": lambda glob: {f"{glob}=lost": bool},
    "best_effort": lambda glob: [glob],
    "delivery": lambda glob: {glob: "at-least-once"},
    "independent": lambda glob: [glob],
}


@pytest.mark.parametrize("setting", PATTERNS)
@pytest.mark.parametrize("glob", ["*.resreve", "billing.chrage", "biling.*", "tools.resreve"])
def test_a_glob_that_matches_nothing_is_an_error(setting, glob):
    assert f"{setting}= names {glob!r}" in errors_of(**{setting: PATTERNS[setting](glob)})


@pytest.mark.parametrize("setting", PATTERNS)
@pytest.mark.parametrize("glob", ["tools.reserve", "*.reserve", "tools.release"])
def test_a_glob_may_name_a_function_that_only_a_run_wraps(setting, glob):
    assert warnings_in(campaign_of(**{setting: PATTERNS[setting](glob)})) == ""


def test_a_pair_with_a_glob_that_matches_nothing_is_an_error():
    assert "independent= names 'crm.*'" in errors_of(independent=[("billing.*", "crm.*")])


@pytest.mark.parametrize("globs", [["billing.get_*"], ["tools.resreve"], ["tools.*", "tools.reserve"]])
def test_a_delivery_without_an_effect_is_an_error(globs):
    assert f"delivery= names {globs[-1]!r}" in errors_of(delivery=dict.fromkeys(globs, "at-most-once"))


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ({"attempts": {"tools.*": 1, "tools.reserve": 3}}, ["attempts=", "'tools.reserve'"]),
        ({"attempts": {"tools.*": 3}, "level": "basic"}, ["attempts=", "basic"]),
        (
            {"attempts": {"tools.*": 3}, "skip_checks": {"retry-budgets": "no"}},
            ["attempts=", "retry-budgets"],
        ),
        ({"exclude": {"*=5o*": "a reason"}}, ["exclude=", "'5o*'"]),
        ({"crash": "real"}, ["crash='real'"]),
    ],
)
def test_a_setting_that_others_make_pointless_is_a_warning(arguments, named):
    assert_message(warnings_in(campaign_of(**arguments)), *named)


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ({"exclude": {"*=5o3": "a reason"}}, ["'*=5o3'"]),
        ({"delivery": {"mail.send": "exactly-once"}}, ["'exactly-once'", "'mail.send'", "at-least-once"]),
        ({"delivery": ["mail.send"]}, ["delivery = ['mail.send']"]),
        ({"invariants": bool}, ["invariants="]),
        ({"invariants": [True]}, ["invariants=", "True"]),
        ({"attempts": 3}, ["attempts=3"]),
    ],
)
def test_a_malformed_setting_is_rejected_by_the_decorator(arguments, named):
    with raises_message(UsageError, *named, varying=r"Input should .*"):
        explore(**arguments)(reserves)


def test_a_test_with_settings_that_it_does_not_need_passes_with_warnings(pytester):
    pytester.makeini("[pytest]\nasyncio_default_fixture_loop_scope = function")
    pytester.makepyfile(
        """
        from sagaproof import explore

        @explore(level="basic", crash="real", attempts={"crm.*": 1}, allow_fixtures=["database"])
        def test_it(world):
            world.crm.add_ticket("9104")
            world.direct.crm.get_ticket(ticket_id="9104")
        """
    )
    result = pytester.runpytest_inprocess()
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines([f"*warning: {name}=*" for name in ("crash", "attempts", "allow_fixtures")])


def test_the_delivery_of_a_test_comes_before_that_of_its_project(tmp_path):
    table = '[tool.sagaproof]\ndelivery = { "mail.*" = "at-most-once", "sms.send" = "at-most-once" }'
    (tmp_path / "pyproject.toml").write_text(table)
    own = Options(delivery={"mail.send": "at-least-once", "sms.send": "at-least-once"})
    assert merge_settings([read_project_options(tmp_path), own]).delivery == (
        ("mail.send", "at-least-once"),
        ("sms.send", "at-least-once"),
        ("mail.*", "at-most-once"),
    )


def test_each_listing_of_the_arguments_agrees_with_the_declaration():
    for function in (explore, get_overloads(explore)[-1]):
        parameters = inspect.signature(function).parameters.values()
        assert {each.name for each in parameters if each.kind is each.KEYWORD_ONLY} == set(ARGUMENTS)
    own = {field.name for field in fields(Scenario)} - set(ARGUMENTS)
    assert own == {"name", "story", "body", "settings", "expected", "needs"}


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ({"settings": Settings(delivery={"mail.send": "at-most-once"})}, ["delivery=", "'mail.send'"]),
        ({"body": None, "agent": Seller, "redeliver": reserves}, ["redeliver=", "agent="]),
        ({"scripts": (SALE,)}, ["scripts=", "agent="]),
    ],
)
def test_a_scenario_is_checked_like_a_test(arguments, named):
    with raises_message(UsageError, *named):
        subject_of_scenario(Scenario("shop", "", ("billing",), **{"body": reserves, **arguments}))


def test_a_glob_of_a_scenario_that_matches_nothing_is_an_error():
    scenario = Scenario("shop", "", ("billing",), body=reserves, attempts={"billing.chrage": 2})
    with pytest.raises(UsageError, match=r"attempts= names 'billing\.chrage'"):
        subject_of_scenario(scenario)


class Shop(AgentMachine):
    agent = Seller
    systems = (Till,)
    tools = {"sell": {"amount": [5]}}  # noqa: RUF012
    options = {"level": "basic", "families": ["rejection"], "exclude": {"till.void=*": "it never fails"}}  # noqa: RUF012
    call_after_end = repeat_call = None


def shop(**attributes):
    return type("Mine", (Shop,), attributes)


@pytest.mark.parametrize(
    ("attributes", "named"),
    [
        ({"irreversable": ["sell"]}, ["'irreversible'"]),
        ({"setUp": staticmethod(bool)}, ["'set_up'"]),
        ({"level": "basic"}, ["options = {'level': 'basic'}"]),
        ({"crash": "real"}, ["Mine.crash has no effect"]),
        ({"redeliver": True}, ["repeat_call"]),
        ({"max_examples": 10}, ["TestCase.settings"]),
        ({"options": {"crash": "real"}}, ["crash='real'"]),
        ({"options": {"shard": "1/2"}}, ["shard='1/2'", "workers"]),
        ({"options": {"seed": 10}}, ["--hypothesis-seed"]),
    ],
)
def test_a_machine_passes_and_reports_what_it_does_not_apply(attributes, named):
    options = Shop.options | attributes.get("options", {})
    campaign = shop(**attributes | {"options": options}).run(FEW).campaign("Mine")
    assert_any_message(campaign.notes, *named)


@pytest.mark.parametrize(
    ("attributes", "named"),
    [
        ({"invariants": [bool]}, ["world_invariants"]),
        ({"world_invariant": [bool]}, ["'world_invariants'"]),
        ({"options": {"independent": ["till.*"]}}, ["independent = "]),
        ({"options": {"promote": "all"}}, ["promote = 'all'"]),
        ({"options": {"delivery": {"till.sel": "at-least-once"}}}, ["'till.sell'"]),
        ({"allow_hosts": "localhost"}, ["allow_hosts=['localhost']"]),
        ({"options": Shop.options | {"best_effort": ["tools.sell"]}}, ["best_effort=", "'tools.sell'"]),
    ],
)
def test_a_machine_rejects_ignored_assertions_and_invalid_settings(attributes, named):
    with raises_message(UsageError, *named):
        shop(**attributes).run(FEW)


def test_a_machine_may_have_attributes_of_its_own():
    class Counting(Shop):
        runs = 0
        LEVELS = (1, 2)

        @rule()
        def check(self):
            Counting.runs += 1

    assert not [gap for gap in Counting.run(FEW).as_json()["unchecked"] if "setting" in gap]


def test_a_machine_applies_attempts():
    strict = {"level": "strict"}
    with pytest.raises(AssertionError, match="retry-budgets"):
        shop(attempts={"till.sell": 3}, options=strict).replay(SALE, "till.sell.1=503")
    shop(attempts={"till.sell": 1}, options=strict).replay(SALE, "till.sell.1=503")


def test_a_machine_applies_when():
    never = shop(when={"*": lambda _: False})
    with raises_message(AssertionError, "Mine"):
        never.run(FEW)


def test_the_attributes_of_a_machine_apply_on_top_of_its_scenario():
    machine = AgentMachine.of(Scenario("shop", "", (Till,), agent=Seller, scripts=(SALE,)))
    machine.replay(SALE)
    with pytest.raises(AssertionError, match="user-invariant"):
        type("Mine", (machine,), {"world_invariants": [lambda _: False]}).replay(SALE)


def test_the_options_of_a_project_need_not_matter_in_each_test(tmp_path, monkeypatch):
    table = '[tool.sagaproof]\ncrash = "real"\nworkers = 2\ndelivery = { "sms.send" = "at-most-once" }'
    (tmp_path / "pyproject.toml").write_text(table)
    monkeypatch.chdir(tmp_path)
    used = Shop.run(FEW).session.trials.settings
    assert (used.crash, used.delivery) == ("simulated", (("sms.send", "at-most-once"),))
