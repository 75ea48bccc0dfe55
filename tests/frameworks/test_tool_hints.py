"""A hint of an MCP tool is wrong only if a known effect contradicts it."""

import pytest
from tests.campaigns import explored
from tests.campaigns import problems as problems_of
from tests.frameworks.test_tool_table import create, problems, rename, result_of, server_of
from tests.rest.support import URL, send

from sagaproof import Answer, Script, ToolCall, explore, rest

pytestmark = pytest.mark.integration


def remove(contact: str = "101") -> str:
    return send("DELETE", f"/contacts/{contact}")["id"]


def add() -> dict:
    return send("POST", "/contacts", name="Kim")


def try_out() -> str:
    return remove(create())


def prices() -> str:
    return str(send("POST", "/prices", country="SE"))


def found(agent, *calls):
    @explore(agent=agent, systems=[rest(URL)], scripts=[Script("task", calls)], faults=0)
    def test():
        pass

    return problems_of(explored(test))


@pytest.mark.parametrize(
    ("tool", "hints", "is_broken"),
    [
        (remove, {"destructiveHint": False}, True),
        (remove, {"destructiveHint": False, "idempotentHint": True}, True),
        (remove, {"destructiveHint": True}, False),
        (remove, {}, False),
        (rename, {"destructiveHint": False}, False),
        (create, {"destructiveHint": False}, False),
        (try_out, {"destructiveHint": False}, False),
    ],
)
def test_a_tool_that_is_not_destructive_deletes_nothing_older_than_its_call(tool, hints, is_broken):
    assert ("wrong-tool-hint" in found(server_of(tool, **hints), ToolCall(tool.__name__, {}))) == is_broken


def test_the_object_of_an_earlier_tool_call_counts_too():
    calls = ToolCall("add", {}, "c1"), ToolCall("remove", {"contact": Answer("c1", "id")}, "c2")
    assert found(server_of(add, remove, destructiveHint=False), *calls) == {"wrong-tool-hint"}


@pytest.mark.parametrize("hint", ["readOnlyHint", "idempotentHint"])
def test_a_guess_against_a_hint_is_a_warning_and_no_answer_of_the_table(hint):
    scenario = result_of(server_of(prices, **{hint: True}))
    assert "wrong-tool-hint" not in problems(scenario)
    (warning,) = (note for note in scenario.notes if hint in note)
    assert "prices" in warning
    assert "writes= or reads= of rest()" in warning
    assert [tool.is_safe_to_repeat for tool in scenario.tools] in ([None], [])
