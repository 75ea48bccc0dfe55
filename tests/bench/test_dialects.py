"""The benchmark of dialects runs."""

import pytest
from tests.bench import dialects

pytestmark = pytest.mark.soak


def test_the_benchmark_runs():
    found = dialects.measured(rounds=1)

    seconds = [value for vendor in found.values() for value in vendor.values()]
    assert len(seconds) == 7
    assert min(seconds) > 0
    assert "| Stripe, canned" in dialects.filled("<!-- dialects -->\n<!-- end -->", found)
