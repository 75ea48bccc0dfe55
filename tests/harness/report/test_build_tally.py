"""The tally adds up, and its lines say what is exact, what is a bound, and what was not attempted."""

import pytest
from tests.messages import assert_message, raises_message

from sagaproof._report.build.tally import COUNTS, rows, tally_row
from sagaproof._search.campaign import Campaign
from sagaproof.errors import InternalError


def row_of(k, reachable, bound, *counts, **flags):
    return tally_row({}, k=k, bound=bound, **dict(zip(COUNTS, (reachable, *counts, 0), strict=True)), **flags)


EXACT = row_of(1, 46, "exact", 46, 0, 0, 0, 0, complete=True, attempted=True)
BY_RULE = row_of(2, 506, "by_rule", 161, 345, 0, 8, 0, complete=True, attempted=True)
CUT = row_of(2, 506, "lower", 100, 345, 61, 8, 1, complete=False, attempted=True)
BEYOND = row_of(3, 437, "lower", 0, 0, 437, 0, 0, complete=False, attempted=False)


def test_a_row_that_does_not_add_up_is_an_error() -> None:
    with raises_message(InternalError, "47", "46"):
        row_of(1, 47, "exact", 46, 0, 0, 0, 0, complete=True, attempted=True)


def test_each_size_of_plan_has_one_row(campaign: Campaign) -> None:
    assert [row.k for row in rows(campaign)] == [0, 1, 2, 3]
    assert sum(row.run for row in rows(campaign)) == campaign.runs


@pytest.mark.parametrize(
    ("row", "named"),
    [
        (EXACT, ["46 plans", "46 run", "0 pruned", "0 skipped"]),
        (
            BY_RULE,
            ["506 plans", "161 run", "345 pruned", "0 skipped", "8/8"],
        ),
        (
            CUT,
            (["506 plans", "100 run", "345 pruned", "61 skipped", "7/8"]),
        ),
        (BEYOND, ["437 plans", "3 faults"]),
    ],
)
def test_a_line_says_what_it_counts(row, named: list[str]) -> None:
    assert_message(row.text, *named)
