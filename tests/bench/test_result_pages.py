"""The scripts that measure planted bugs write their results into the right part of a page."""

import pytest
from tests.bench import problems
from tests.docs import compared, played

from sagaproof._api.registry import planted
from sagaproof._selfcheck.comparison import Comparison, Row

pytestmark = pytest.mark.soak


@pytest.mark.parametrize("before", ["", "old\n"])
def test_a_table_of_machines_replaces_its_own_part(before):
    page = f"a\n<!-- played: bugs -->\n{before}<!-- end -->\nb\n<!-- played: right -->\n<!-- end -->\n"

    filled = played.filled(page, "bugs", [("bug", "calls"), ("A01", 2)])

    assert filled.startswith(
        "a\n<!-- played: bugs -->\n\n| bug | calls |\n| --- | --- |\n| A01 | 2 |\n\n<!-- end -->"
    )
    assert filled.endswith("b\n<!-- played: right -->\n<!-- end -->\n")


def test_the_comparison_of_strategies_replaces_its_own_part():
    (bug,) = planted(["M13"])
    result = Comparison([Row(bug, 13, None, {100: (4, None)})], (100,), (0, 1), ("M65",))
    page = "before\n<!-- compared -->\nold\n<!-- end -->\nafter\n<!-- end -->\n"

    filled = compared.with_table(page, result)

    assert filled.startswith("before\n<!-- compared -->\n\n**Of 1 planted bugs, exploring")
    assert filled.endswith("not compared: M65.\n\n<!-- end -->\nafter\n<!-- end -->\n")
    assert "| M13 | run 13 | - | 1 of 2, run 4 |" in filled
    assert compared.with_table(filled, result) == filled
    assert "old" not in filled


def test_the_table_counts_bugs_and_their_problems():
    found = {
        "single": {"basic": ["a"], "standard": ["a"], "strict": ["a"]},
        "split": {"basic": [], "standard": ["a"], "strict": ["a", "b"]},
        "missed": {"basic": [], "standard": [], "strict": []},
    }

    assert problems.table(found).splitlines()[2:] == [
        "| basic | 1 of 3 | 1 |  |",
        "| standard | 2 of 3 | 2 |  |",
        "| strict | 2 of 3 | 1 | split (2) |",
    ]
