"""After the code has changed, a kept test tries the single faults on its script, or says what to do."""

from unittest import SkipTest

import pytest

from sagaproof import AgentMachine, Script, ToolCall, explore, observed, write
from sagaproof.machine import replay
from sagaproof.saga import Runtime, tool

SCRIPT = Script("found", (ToolCall("credit", {"amount": 500}, "c1"),))
GONE_PLAN = "mail.send.1=503"


def by_hand(name="credit", *, reverses=True, raises=True):
    class Desk:
        def __init__(self, world):
            self.direct = world.direct

        def call(self, called, args, call_id):
            if called != name:
                if raises:
                    raise KeyError(called)
                return
            credit = self.direct.billing.issue_credit(customer="cus_7", key=call_id, **args)
            try:
                self.direct.crm.get_ticket(ticket_id="9104")
            except Exception:
                if reverses:
                    self.direct.billing.reverse_credit(credit_id=credit["id"])
                raise

        def finish(self):
            return "completed"

    return Desk


def on_runtime(name="credit"):
    def agent(world):
        billing = world.direct.billing

        def credit(amount: int, *, key: str):
            return billing.issue_credit(customer="cus_7", amount=amount, key=key)

        credit.__name__ = name
        declare = tool(
            effect="compensable", ref="id", undo=lambda step: billing.reverse_credit(credit_id=step.ref)
        )
        return Runtime([declare(credit)], journal=world.journal).start("ticket-1")

    return agent


def fill(world):
    world.billing.add_customer("cus_7")
    world.crm.add_ticket("9104")


def of_machine(agent, name, plan, **options):
    values = {"agent": agent, "tools": {name: {"amount": [500]}}, "set_up": staticmethod(fill), **options}
    type("Machine", (AgentMachine,), values).replay(SCRIPT, plan, level="basic")


def of_explored_test(agent, name, plan, **options):
    @explore(
        agent=agent, scripts=[Script("own", (ToolCall(name, {"amount": 500}),))], level="basic", **options
    )
    def test(world):
        fill(world)

    replay(test, plan, SCRIPT)


def failure_of(kept, *args, **options):
    """Return the text with which a kept test fails, or "". A skip must not skip the test that asks."""
    try:
        kept(*args, **options)
    except SkipTest:
        pytest.fail("the kept test was skipped")
    except AssertionError as failure:
        return "\n".join([str(failure), *getattr(failure, "__notes__", [])])
    return ""


FORMS = pytest.mark.parametrize("kept", [of_machine, of_explored_test])


@FORMS
@pytest.mark.parametrize("agent", [by_hand(), on_runtime()], ids=["by hand", "runtime"])
def test_correct_code_passes_the_single_faults(kept, agent, capsys):
    assert failure_of(kept, agent, "credit", GONE_PLAN) == ""
    assert GONE_PLAN in capsys.readouterr().out


@FORMS
def test_a_bug_that_has_moved_is_found_by_the_single_faults(kept):
    text = failure_of(kept, by_hand(reverses=False), "credit", GONE_PLAN)
    assert all(part in text for part in ("[missing-compensation]", "crm.get_ticket.1=", GONE_PLAN))


@FORMS
def test_the_single_faults_pass_a_problem_that_the_test_accepts(kept):
    accept = {"missing-compensation": "known", "no-rollback": "known"}
    assert failure_of(kept, by_hand(reverses=False), "credit", GONE_PLAN, accept=accept) == ""


@FORMS
@pytest.mark.parametrize("plan", ["", "billing.issue_credit.1=lost"])
@pytest.mark.parametrize(
    "agent",
    [by_hand("grant"), by_hand("grant", raises=False), on_runtime("grant")],
    ids=["raises", "silent", "runtime"],
)
def test_a_renamed_tool_fails_with_both_names(kept, agent, plan):
    text = failure_of(kept, agent, "grant", plan)
    assert all(part in text for part in ("'credit'", "grant", "Correct the script"))


@FORMS
@pytest.mark.parametrize("raises", [True, False])
def test_a_tool_that_only_the_test_still_lists_fails(kept, raises):
    assert "nothing was tested" in failure_of(kept, by_hand("grant", raises=raises), "credit", GONE_PLAN)


class Shop:
    def book(self, room):
        return f"booking_{room}"

    def cancel(self, booking): ...


def test_a_call_that_a_mock_no_longer_declares_makes_the_plan_outdated():
    def saga():
        Shop().book("north")
        Shop().book("south")

    @explore(saga=saga, systems=[observed(Shop, writes=[write("book", undo="cancel")])])
    def test():
        saga()

    assert "[missing-compensation]" in failure_of(replay, test, "shop.reserve.2=503")


def test_a_misspelt_operation_of_a_fake_is_an_error():
    assert "billing.issue_credit" in failure_of(
        of_explored_test, by_hand(), "credit", "billing.isue_credit.1=503"
    )
