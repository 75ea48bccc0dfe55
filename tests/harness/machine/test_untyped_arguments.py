"""An argument without a type, as that of a lambda, gets a value that suits its name."""

import pytest

from sagaproof._machine.arguments import Arguments
from sagaproof._machine.known_values import KnownValues, Label
from sagaproof._machine.schemas import ArgumentSchema


@pytest.mark.parametrize(
    ("name", "value"),
    [("start_time", "10:00"), ("end_time", "11:00"), ("is_insured", True), ("visit_id", "7")],
)
def test_the_first_value(name, value):
    known = KnownValues()
    known.add_rows("people", [{"id": 7}])
    assert Arguments({}, (), known).argument(Label(name, "book"), ArgumentSchema({}, {})).values[0] == value
