"""The benchmark of a long history runs."""

import pytest
from tests.bench import history

pytestmark = pytest.mark.soak


def test_the_benchmark_runs():
    found = history.measured(sizes=(2, 20), rounds=2)

    assert len(found) == 4
    assert all(small > 0 and large > 0 for small, large in found.values())
