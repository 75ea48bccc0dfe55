"""The benchmark of existing tests runs."""

import pytest
from tests.bench import existing_tests

pytestmark = pytest.mark.soak


def test_every_kind_of_test_is_timed_both_ways():
    found = existing_tests.measured(rounds=1)

    assert found.keys() == existing_tests.STACKS.keys()
    assert all(costs["plain"] > 0 and costs["explored"] > 0 for costs in found.values())
    assert "| Django's" in existing_tests.filled("<!-- existing tests -->\n<!-- end -->", found)
