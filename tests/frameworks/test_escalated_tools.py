"""An escalation may name an effect that has no id by the agent's tool that caused it."""

from contextlib import nullcontext
from smtplib import SMTP

import pytest
from tests.frameworks.api_agents import chat_loop

from sagaproof import AgentMachine, Script, ToolCall, agents

LOOK, NOTIFY = ToolCall("look", {}, "c1"), ToolCall("notify", {}, "c2")


def look():
    return "nothing"


def notify():
    with SMTP("mail.test") as smtp:
        smtp.sendmail("desk@example.com", "ada@example.com", "Subject: Hello\n\nHello.")
    return "ok"


@pytest.mark.parametrize(
    ("turns", "named", "is_enough"),
    [
        ((LOOK, NOTIFY), "notify", True),
        ((LOOK, NOTIFY), "look", False),
        (((LOOK, NOTIFY),), "notify", True),
        (((LOOK, NOTIFY),), "look", False),
    ],
)
def test_the_name_of_the_tool_identifies_its_effect(turns, named, is_enough):
    def entry(prompt, world):
        def give_up():
            world.direct.desk.open_case(title=f"{named} cannot be undone", package={})
            return "escalated"

        chat_loop([look, notify, give_up])(prompt)
        return "escalated"

    machine = type(
        "Machine", (AgentMachine,), {"agent": agents.model_api(entry), "dialects": {"mail": "smtp"}}
    )
    with nullcontext() if is_enough else pytest.raises(AssertionError, match=r"mail\.send was neither"):
        machine.replay(Script("task", turns, give_up_after=len(turns)), level="strict")
