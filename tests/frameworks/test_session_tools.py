"""A machine finds the tool that has to come first, although that writes nothing and returns no id."""

import pytest
from tests.frameworks.api_agents import chat_loop
from tests.frameworks.test_discovery import add_rows, credit, machine_of, result_of

from sagaproof import agents


def entry(prompt):
    session = set()

    def identify_caller():
        session.add("known")
        return "Welcome."

    def add_credit(reason: str):
        return credit() if session and reason else "Please tell me who you are."

    return chat_loop([add_credit, identify_caller])(prompt)


@pytest.mark.parametrize("tools", [{}, {"add_credit": {"reason": ["late"]}, "identify_caller": {}}])
def test_a_write_follows_the_login_that_it_needs(tools):
    machine = machine_of(agents.model_api(entry), set_up=staticmethod(add_rows), tools=tools)
    counts = result_of(machine)["write_tools"]
    assert counts["add_credit"]["effects"] >= 0.7 * counts["add_credit"]["calls"] > 0
