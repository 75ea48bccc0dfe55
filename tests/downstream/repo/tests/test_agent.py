import pytest
from sagaproof import explore

from harness.guests import check_in
from inn.agent import Dispatcher
from scenarios.stories import CREDIT_THEN_REPLY


@pytest.mark.xfail(reason="gives up after the reply, which cannot be undone")
@explore(agent=Dispatcher, scripts=[CREDIT_THEN_REPLY])
def test_the_agent_may_give_up_at_any_time(world):
    check_in(world)
