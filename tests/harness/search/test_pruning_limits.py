"""Pruning is heuristic: sagas that defeat it, and comparisons of pruned with unpruned findings."""

import time
from contextlib import suppress
from dataclasses import replace

import pytest

from sagaproof._api.registry import scenario
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._checks.builtin.user_assertion import UserAssertion
from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.direct import ToolError
from sagaproof._search.explorer import explore
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject


def findings(campaign):
    assert campaign.errors == []
    return {str(finding.key) for finding in campaign.findings}


def uses_the_status_later(world):
    """Act on the status of the first error only if the second call fails too."""
    status = None
    with suppress(OSError):
        try:
            world.direct.shop.buy(item="tea", key="tea")
        except ToolError as error:
            status = error.status
    try:
        world.direct.bank.hold(amount=1, key="hold")
    except (ToolError, OSError):
        assert status != 502
    return "completed"


def uses_an_untracked_clock_later(world):
    """Act on the duration of the first call only if the second one fails."""
    began = time.perf_counter()
    with suppress(ToolError, OSError):
        world.direct.shop.buy(item="tea", key="tea")
    was_slow = time.perf_counter() - began > 1.0
    try:
        world.direct.bank.hold(amount=1, key="hold")
    except (ToolError, OSError):
        assert not was_slow
    return "completed"


@pytest.mark.parametrize(
    ("saga", "families"),
    [
        (uses_the_status_later, ("outage",)),
        (uses_an_untracked_clock_later, ("slow", "outage")),
    ],
)
def test_a_full_audit_recovers_the_finding_that_pruning_misses(shop, bank, saga, families):
    subject = Subject("toy", CallableDriver(saga), {"shop": shop, "bank": bank}, (UserAssertion(),))
    settings = Settings(families=families, statuses="all", durations=("once",))
    unpruned = findings(explore(subject, replace(settings, reduce=False)))
    audited = explore(subject, replace(settings, audit=1.0))
    assert findings(explore(subject, replace(settings, audit=0.0))) < unpruned
    assert findings(audited) == unpruned
    assert any(level.mismatched for level in audited.levels)


@pytest.mark.soak
@pytest.mark.parametrize("name", ["order-pairs"])
def test_pruning_keeps_the_findings_of_a_bundled_scenario(name):
    found = scenario(name)
    settings = replace(found.settings, faults=2, families=("outage", "rejection", "lost answer"))
    unpruned, pruned = (
        explore(subject_of_scenario(found), replace(settings, reduce=reduce)) for reduce in (False, True)
    )
    assert findings(pruned) == findings(unpruned) != set()
    assert pruned.runs < unpruned.runs
