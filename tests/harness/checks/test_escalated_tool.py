"""An effect without an id or a key is escalated by the name of the agent's tool that made it."""

from contextlib import nullcontext

import pytest

from sagaproof import Script, ToolCall, explore, observed, write


class Courier:
    def send(self):
        pass


@pytest.mark.parametrize(("title", "is_enough"), [("notify_patient was made", True), ("it failed", False)])
def test_the_escalation_has_to_name_the_tool(title, is_enough):
    class Dispatcher:
        def __init__(self, world):
            self.desk = world.direct.desk

        def call(self, _tool, _args, _call_id):
            Courier().send()

        def give_up(self):
            self.desk.open_case(title=title, package={})
            return "escalated"

        def finish(self):
            return "completed"

    script = Script("notify", (ToolCall("notify_patient", {}),))
    courier = observed(Courier, writes=[write("send", effect="irreversible")])

    @explore(agent=Dispatcher, scripts=[script], systems=["desk", courier], faults=0)
    def explored():
        pass

    with nullcontext() if is_enough else pytest.raises(AssertionError, match="incomplete-escalation"):
        explored()
