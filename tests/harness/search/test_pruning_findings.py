"""Compare pruned with unpruned findings: on bundled scenarios, planted bugs and sagas that defeat a rule."""

import random
from contextlib import suppress
from dataclasses import replace

import pytest
from tests.seeds import seed_or

from sagaproof._api.registry import planted, scenario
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
    except ToolError, OSError:
        assert status != 502
    return "completed"


def uses_an_untracked_clock_later(world):
    """Act on the duration of the first call, by the clock of the services, only if the second one fails."""
    began = world.clock.now()
    with suppress(ToolError, OSError):
        world.direct.shop.buy(item="tea", key="tea")
    was_slow = world.clock.now() - began > 1.0
    try:
        world.direct.bank.hold(amount=1, key="hold")
    except ToolError, OSError:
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


def assert_same_findings(story, families):
    """Compare all pairs of these families with the pruned ones, without help from the audit."""
    settings = replace(story.settings, faults=2, families=families, audit=0.0)
    unpruned, pruned = (
        explore(subject_of_scenario(story), replace(settings, reduce=reduce)) for reduce in (False, True)
    )
    assert findings(pruned) == findings(unpruned)
    assert pruned.levels[2].complete
    assert pruned.levels[2].reachable == unpruned.levels[2].run
    return pruned


def soak(*values):
    return pytest.param(*values, marks=pytest.mark.soak)


@pytest.mark.soak
@pytest.mark.parametrize(
    ("name", "families"),
    [
        ("order-pairs", ("outage", "lost answer", "slow")),
        soak("order-undo-once", ("outage", "rejection", "silence", "lost answer", "clock")),
        soak("credit-mail-first", ("outage", "lost answer", "poor answer", "slow")),
        soak("credit-rederive", ("outage", "rejection", "rate limit", "keys", "slow")),
        soak("credit-late-push", ("rejection", "silence", "slow", "clock")),
    ],
)
def test_pruning_keeps_the_findings_of_a_bundled_scenario(name, families):
    campaign = assert_same_findings(scenario(name), families)
    assert campaign.findings
    assert campaign.levels[2].pruned


@pytest.mark.soak
@pytest.mark.parametrize("name", ["order-by-hand", "reply-runtime"])
def test_a_correct_saga_is_clean_without_pruning_too(name):
    assert assert_same_findings(scenario(name), ("crash", "outage", "slow")).findings == []


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("bug", "families"),
    [
        ("M28", ("outage", "rejection")),
        ("M11", ("outage", "lost answer")),
        soak("M12", ("outage", "lost answer")),
    ],
)
def test_pruning_keeps_the_findings_of_a_planted_bug(bug, families):
    campaign = assert_same_findings(planted([bug])[0].scenario, families)
    assert campaign.findings
    assert campaign.levels[2].pruned


@pytest.mark.soak
@pytest.mark.seeded
@pytest.mark.parametrize("draw", range(6))
def test_pruning_keeps_the_findings_of_a_random_planted_bug(draw):
    # Agents have several scripts and take ten times as long; credit-late-push covers them.
    bugs = [bug for bug in planted(()) if not bug.is_control and not bug.deferred and not bug.scenario.agent]
    bugs = [bug for bug in bugs if "not-deterministic" not in bug.expect]
    bug = random.Random(seed_or(0)).sample(bugs, 6)[draw]
    assert_same_findings(bug.scenario, ("outage", "lost answer", "slow"))
