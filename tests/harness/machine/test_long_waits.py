"""An agent that comes back after more than a day: nothing is on its way for that long."""

import pytest

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._api.registry import scenario
from sagaproof._model.event import Landed
from sagaproof._model.plan import Plan
from sagaproof.machine import Wait

REPLY = ToolCall("reply", {"to": "kim@example.test", "subject": "Your credit", "text": "Done."}, "c1")
SOLVED = ToolCall("set_status", {"ticket": "9104", "status": "solved"}, "c2")


@pytest.mark.parametrize("hours", [6, 25])
def test_what_was_accepted_arrives_before_its_key_is_forgotten(hours: int) -> None:
    script = Script("s", (REPLY, Wait(hours * 3600.0), SOLVED))
    with AgentMachine.of(scenario("credit-runtime"))._trials() as trials:
        trial = trials.of(script, Plan.parse("mail.send.1=accepted-end"))
    (landed,) = trial.history.of(Landed)
    assert (landed.at < 3600.0) == (hours > 24)
    assert trial.violated == {}
