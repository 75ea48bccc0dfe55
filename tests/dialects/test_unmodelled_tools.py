"""A request that is not modelled is a gap of a machine, whose other tools are still explored."""

from contextlib import suppress

import httpx
import pytest
import stripe
from hypothesis import settings
from hypothesis.stateful import invariant, rule
from tests.campaigns import error_of
from tests.dialects.support import CARD, billing
from tests.frameworks.api_agents import chat_loop
from tests.messages import assert_any_message

from sagaproof import AgentMachine, Script, ToolCall, agents, explore
from sagaproof.errors import UsageError

ROUTE = "POST /v1/issuing/cards"
QUICK = settings(max_examples=25, derandomize=True, database=None, stateful_step_count=5)


def by_sdk():
    billing.issuing.cards.create({"currency": "usd", "type": "virtual"})


def by_http():
    httpx.post("https://api.stripe.com/v1/issuing/cards", headers={"Authorization": "Bearer sk_test_x"})


def swallowed():
    with suppress(Exception):
        by_sdk()


def machine(issue=by_sdk, roll_back=None, **attributes):
    """The tool `card` charges twice before a plastic card, which would be a problem if it were judged."""

    class Cashier:
        def call(self, tool, args, call_id):
            if tool == "pay":
                billing.payment_intents.create(CARD, {"idempotency_key": call_id})
            elif args["kind"] == "plastic":
                billing.payment_intents.create({**CARD, "amount": 777})
                billing.payment_intents.create({**CARD, "amount": 777})
                issue()

        def give_up(self):
            roll_back()
            return "compensated"

        def finish(self):
            return "completed"

    defaults = {
        "agent": Cashier,
        "tools": {"pay": {}, "card": {"kind": ["plastic"]}},
        "dialects": {"billing": "stripe"},
        "options": {"level": "basic", "faults": 0},
        "call_after_end": None,
    }
    if roll_back is None:
        defaults["give_up"] = None
    return type("Machine", (AgentMachine,), defaults | attributes)


def gaps(machine):
    result = machine.run(QUICK)
    assert "pay" in result.session.tables.tools_with_effect
    return {gap.subject: gap.text for gap in result.session.trials.runner.env.unchecked()}


@pytest.mark.sampled(2)
@pytest.mark.parametrize("issue", [by_sdk, by_http, swallowed])
@pytest.mark.parametrize("kinds", [["plastic"], ["none", "plastic"]], ids=["always", "sometimes"])
def test_the_tool_is_a_gap_and_breaks_no_invariant(issue, kinds):
    @rule()
    def order(self):
        self.call("card", kind="plastic")

    @invariant()
    def no_fee(self):
        assert not self.world.billing.payments.where(amount=777)

    found = gaps(machine(issue, tools={"pay": {}, "card": {"kind": kinds}}, no_fee=no_fee, order=order))

    assert list(found) == ["the tool card"]
    assert ROUTE in found["the tool card"]


def test_a_script_may_name_the_tool():
    script = Script("task", (ToolCall("card", {"kind": "plastic"}, "c1"), ToolCall("pay", {}, "c2")))
    scripted = machine(tools={}, scripts=[script])

    assert ROUTE in gaps(scripted)["the tool card"]
    with pytest.raises(UsageError, match=ROUTE):
        scripted.replay(script)


def test_a_rollback_that_is_not_modelled_blames_no_tool():
    found = gaps(machine(roll_back=swallowed, tools={"pay": {}}))

    assert list(found) == ["unmodelled requests"]
    assert ROUTE in found["unmodelled requests"]


def test_the_problem_of_another_tool_is_found():
    broken = machine(roll_back=lambda: None, tools={"pay": {}, "card": {"kind": ["none", "plastic"]}})
    with pytest.raises(AssertionError) as caught:
        broken.run(QUICK)
    assert_any_message(str(caught.value).splitlines(), "billing.charge", "[missing-compensation]")


def test_a_route_that_the_tool_of_a_model_needs_only_after_a_fault():
    def pay():
        try:
            return billing.payment_intents.create(CARD).id
        except stripe.APIConnectionError:
            return by_sdk()

    options = {"level": "basic", "families": ["lost answer", "outage"], "promote": 2}
    accept = {"no-rollback": "not the subject"}
    agent = agents.model_api(chat_loop([pay]))

    assert ROUTE in gaps(machine(agent=agent, tools={}, options=options, accept=accept))["the tool pay"]


@pytest.mark.parametrize("kinds", [["plastic"], ["none", "plastic"]], ids=["always", "sometimes"])
def test_without_a_report_the_gap_is_a_warning(kinds):
    state = machine(tools={"pay": {}, "card": {"kind": kinds}})()
    state.call("card", kind="plastic")
    with pytest.warns(UserWarning, match=f"the tool card .*{ROUTE}"):
        state.teardown()


def test_it_is_an_error_without_another_tool_and_in_explore():
    with pytest.raises(UsageError, match=ROUTE):
        machine(tools={"card": {"kind": ["plastic"]}}).run(QUICK)
    assert ROUTE in error_of(explore(dialects={"billing": "stripe"})(swallowed))
