"""The benchmark of large bodies runs, and the audit refuses the largest."""

import pytest
from tests.bench import large_bodies

pytestmark = pytest.mark.soak


@pytest.mark.parametrize("place", large_bodies.PLACES)
@pytest.mark.parametrize("shape", large_bodies.SHAPES)
def test_a_large_body_is_explored_and_a_huge_one_is_refused(shape, place):
    large, huge = (large_bodies.cost(shape, place, megabytes) for megabytes in (0.5, 50))

    assert (large["result"], huge["result"]) == ("problem found", "refused")
    assert large["report_kilobytes"] < 100
    assert "| 50 | refused |" in large_bodies.filled("<!-- large bodies -->\n<!-- end -->", [large, huge])
