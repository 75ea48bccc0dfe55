"""The runtime is killed in earnest at its durable boundaries, and nothing is lost or done twice.

A thousand of them, and as many power losses: `./dev bench kills`.
"""

import pytest
from tests.bench.kills import kill


@pytest.mark.soak
@pytest.mark.integration
def test_a_killed_runtime_goes_on_where_it_was():
    tally = kill(15, names=("order-runtime",))
    assert tally.findings == []
    assert tally.kills >= 15


@pytest.mark.soak
def test_wherever_the_runtime_is_killed_it_goes_on_where_it_was() -> None:
    tally = kill(90, names=("order-runtime", "goodwill-parallel"))
    assert tally.findings == []
    assert tally.kills >= 90
    assert tally.at.total() == tally.kills
    assert len(tally.at) >= 60
    assert {at.record for at in tally.at} > {"started", "intent", "outcome", "undoing", "undone", "closed"}
    assert {at.process for at in tally.at} >= {1, 2}
