"""An agent that sets a status, and sets it back, has done two things: it has undone none."""

import pytest

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._api.registry import scenario
from sagaproof._model.plan import Plan

ORDER = ToolCall("read_order", {"order": "4921"}, "c0")
SOLVED = ToolCall("set_status", {"ticket": "9104", "status": "solved"}, "c1")
CREDIT = ToolCall("issue_credit", {"customer": "cus_7", "amount": 4000, "order": "4921"}, "c2")
OPEN = ToolCall("set_status", {"ticket": "9104", "status": "open"}, "c3")

SCRIPTS = {
    "to the end": Script("s", (SOLVED, OPEN)),
    "given up": Script("s", (ORDER, SOLVED, CREDIT, OPEN), give_up_after=4),
    "after a restart": Script("s", (ORDER, CREDIT, SOLVED, CREDIT), after_restart=(OPEN,)),
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_the_right_saga_is_silent(name: str) -> None:
    plan = "journal.append.7=crash-before" if name == "after a restart" else ""
    with AgentMachine.of(scenario("credit-runtime"))._trials() as trials:
        assert trials.of(SCRIPTS[name], Plan.parse(plan)).violated == {}
