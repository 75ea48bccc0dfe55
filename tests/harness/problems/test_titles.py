"""The title of a problem names the call at fault."""

from contextlib import suppress

from tests.messages import assert_message

from sagaproof import ToolError, explore
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome


def test_a_blind_retry_of_a_compensation_is_not_named_after_its_step():
    @explore(faults=1, level="strict", families=["rejection"])
    def saga(world):
        world.billing.add_customer("c")
        credit = world.direct.billing.issue_credit(customer="c", amount=5, key="credit")
        for _ in range(5):
            with suppress(ToolError):
                world.direct.billing.reverse_credit(credit_id=credit["id"], key="reverse")
                break
        return "compensated"

    problems = build_scenario(Outcome(campaign_of_call(exploration_of(saga), (), {}))).problems
    titles = {problem.id: problem.title for problem in problems}
    assert_message(titles["blind-retry"], "billing.reverse_credit")
