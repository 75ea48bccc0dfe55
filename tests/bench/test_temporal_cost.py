"""The benchmark of an explored Temporal run beside the real server runs."""

import pytest
from tests.bench import temporal_cost

pytestmark = pytest.mark.soak


def test_the_benchmark_runs():
    found = temporal_cost.measured(rounds=1, tests=1, faults=1)

    assert min(found.values()) > 0
    assert "| real server |" in temporal_cost.table(found)
