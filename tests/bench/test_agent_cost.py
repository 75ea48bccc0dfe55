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
