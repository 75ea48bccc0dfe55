"""The benchmark of databases and interleaving runs."""

import pytest
from tests.bench import databases

pytestmark = pytest.mark.soak


def test_the_benchmark_runs():
    found = databases.measured(rounds=1)

    seconds = [value for part in found.values() for one in part.values() for value in one.values()]
    assert len(seconds) == 8
    assert min(seconds) > 0
    assert "| Interleaved run" in databases.filled("<!-- databases -->\n<!-- end -->", found)
