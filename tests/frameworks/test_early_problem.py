"""A default `@explore` of an agent on four services shows its first problem within 250 runs."""

import pytest
from tests.bench.measured_agents import api, functions, set_up
from tests.frameworks.api_agents import chat_loop

from sagaproof import Script, ToolCall, agents, explore
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._run.runner import Runner
from sagaproof._search.first_problem import FirstProblem

pytestmark = pytest.mark.soak


def on_four_services(*, gives_up):
    """Return an explored test of a first draft that also posts its credit to the ledger."""

    def book(amount: int):
        """Post a credit to the ledger."""
        transfer = {"debit": "goodwill", "credit": "cash", "amount": amount}
        return api.send("POST", "https://ledger.test/transfers", transfer)

    entry = chat_loop([*functions(lambda tool, args: getattr(api, tool)(**args)), book])
    calls = (
        ToolCall("read_order", {"order": "4921"}),
        ToolCall("issue_credit", {"customer": "cus_7", "amount": 2000}),
        ToolCall("book", {"amount": 2000}),
        ToolCall("set_status", {"ticket": "9104", "status": "solved"}),
        ToolCall("reply", {"to": "ada@example.com", "text": "Sorry."}),
    )

    @explore(agent=agents.model_api(entry), scripts=[Script("credit", calls, is_cut=gives_up)])
    def test(world):
        set_up(world)
        world.ledger.add_account("goodwill", kind="expense")
        world.ledger.add_account("cash")

    return test


@pytest.mark.parametrize("gives_up", [True, False])
def test_a_default_explore_finds_the_first_problem_early(gives_up, monkeypatch):
    """Every run counts, including those that estimate the number of plans or confirm a finding."""
    runs, first, run, offer = 0, None, Runner.run, FirstProblem.offer

    def counting(*arguments, **keywords):
        nonlocal runs
        runs += 1
        return run(*arguments, **keywords)

    def noticing(search, script, result):
        nonlocal first
        offer(search, script, result)
        if search.found and first is None:
            first = runs

    monkeypatch.setattr(Runner, "run", counting)
    monkeypatch.setattr(FirstProblem, "offer", noticing)

    campaign = campaign_of_call(exploration_of(on_four_services(gives_up=gives_up)), (), {})

    assert campaign.status == "findings", campaign.notices
    assert first <= 250
    assert campaign.settings.level == "standard"  # basic has only `no-rollback`, which does not stop a search
