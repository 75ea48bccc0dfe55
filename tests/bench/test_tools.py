"""The benchmark of tools runs, and its machine exercises every write tool."""

import pytest
from hypothesis import settings
from tests.bench import tools

pytestmark = pytest.mark.soak


def test_the_benchmark_runs():
    table = tools.measured(rounds=1, sizes=(5, 10), how=settings(max_examples=3, stateful_step_count=4))
    assert "10 tools" in table
