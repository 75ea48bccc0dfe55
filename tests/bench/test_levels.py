"""The benchmark of the levels counts what campaigns count, and the manual shows its results."""

import json

import pytest
from tests.bench import levels
from tests.bench.markdown import PAGE, with_part


def test_the_page_shows_the_stored_figures():
    stored = json.loads(levels.RESULTS.read_text(encoding="utf-8"))
    text = PAGE.read_text(encoding="utf-8")

    assert {*stored} == {"passes", "growth"}
    assert text == levels.filled(text, stored)


def test_three_sizes_predict_the_plans_of_a_fourth():
    known = {size: levels.complete_pass(levels.correct(size), "basic")["plans"] for size in (1, 2, 3)}

    assert levels.plans_at(5, known) == levels.complete_pass(levels.correct(5), "basic")["runs"]


def test_a_table_without_a_place_on_the_page_is_an_error():
    with pytest.raises(LookupError, match="<!-- gone -->"):
        with_part("<!-- other -->\n<!-- end -->", "gone", "text")
