"""The benchmark of `AgentMachine` compares runs that do the same work."""

import pytest
from tests.bench import machine
from tests.frameworks.example_agents import EXAMPLES, FRAMEWORKS

from sagaproof import Script, ToolCall

pytestmark = pytest.mark.soak


@pytest.fixture(autouse=True)
def examples(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES)


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_the_benchmark_runs(framework):
    found = machine.compare(framework, examples=6, rounds=1)

    assert found["starts"] >= found["runs"] > 1
    assert min(found["calls"], found["example"], found["plain"], *found["phases"].values()) > 0
    empty = "<!-- machine: cost -->\n<!-- end -->\n<!-- machine: phases -->\n<!-- end -->"
    assert f"| {machine.NAMES[framework]} |" in machine.filled(empty, {framework: found})


def test_a_plain_run_that_omits_a_request_is_an_error():
    script = Script("credit", (ToolCall("issue_credit", {"customer": "cus_7", "amount": 100}, "c1"),), 1)
    with machine.machine_of("mcp")._trials() as trials:
        recording = machine.record(trials, script)
    assert [name for turn in recording.turns for _, name, _ in turn] == ["issue_credit", "give_up"]

    without_give_up = recording._replace(turns=recording.turns[:1])
    with (
        pytest.raises(AssertionError, match=r"unsent=.*/undo"),
        machine.plain_runs("mcp", [without_give_up]) as play,
    ):
        play()
