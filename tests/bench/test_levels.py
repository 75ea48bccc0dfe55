"""The benchmark of the levels counts what campaigns count."""

import pytest
from tests.bench import levels

pytestmark = pytest.mark.soak


def test_three_sizes_predict_the_plans_of_a_fourth():
    known = {size: levels.complete_pass(levels.correct(size), "basic")["plans"] for size in (1, 2, 3)}

    assert levels.plans_at(5, known) == levels.complete_pass(levels.correct(5), "basic")["runs"]
