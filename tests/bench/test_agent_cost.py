"""The benchmark of a machine beside plain runs of its agent runs."""

import pytest
from tests.bench import agent_cost
from tests.frameworks.api_agents import chat_loop

pytestmark = pytest.mark.soak


def test_the_benchmark_runs():
    found = agent_cost.measured({"loop": chat_loop}, max_examples=3)

    draft, fixed = found.values()
    assert "no-rollback" in draft["problems"]
    assert fixed["first_problem"] is None
    assert min(draft["first_problem"], draft["plain"], fixed["plain"]) > 0
    assert "| loop, behind the runtime |" in agent_cost.table(found)


@pytest.mark.parametrize("gives_up", [True, False])
def test_a_default_explore_finds_the_first_problem_early(gives_up):
    figures = agent_cost.explored(chat_loop, gives_up=gives_up)

    assert figures["first_problem"] <= agent_cost.FIRST_PROBLEM_RUNS_MAX
    assert figures["level"] == "standard"  # basic has only `no-rollback`, which does not stop a search
