"""The subscription bought through Checkout: early, duplicate and late events break only the naive shop."""

from dataclasses import replace

import pytest
from tests.campaigns import found, problems
from tests.scenarios.expected import campaign_of, require_expected
from tests.verdict_snapshot import require_verdict

from sagaproof._api.options import Options, merge_settings
from sagaproof._api.registry import scenario
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import OPAQUE
from sagaproof._search.explorer import explore, replay
from sagaproof_scenarios.checkout_subscription import payments, synced

pytestmark = pytest.mark.integration

NAIVE, SYNCED = "checkout-naive", "checkout-synced"
CORRECT = ("ended", 100)
DAMAGE = {
    "event-early": ("ended", 0),
    "event-before-commit": ("ended", 0),
    "event-twice": ("ended", 200),
    "event-late": ("active", 100),
    "event-reordered": ("active", 100),
}


def replayed(name, plan=None):
    """Return the violated checks of a plan, and the final status and credits of the membership."""
    seen = []

    def record(world):
        seen[:] = [(row["status"], row["credits"]) for row in world.db.rows("memberships")]

    known = replace(scenario(name), invariants=(record,))
    campaign = replay(subject_of_scenario(known), known.settings, Plan.parse(plan) if plan else EMPTY, OPAQUE)
    assert campaign.errors + campaign.incomplete == []
    [membership] = seen
    return {finding.check for finding in campaign.findings}, membership


@pytest.fixture
def without_job(monkeypatch):
    """Leave everything to the webhook, so that the periodic job cannot hide a mistake of it."""
    monkeypatch.setattr(synced, "reconcile", lambda _world: "completed")


@pytest.mark.parametrize("name", [NAIVE, SYNCED])
def test_both_shops_work_without_faults(name):
    assert replayed(name) == (set(), CORRECT)


@pytest.mark.parametrize("fault", DAMAGE)
def test_the_fault_breaks_the_naive_shop(fault):
    assert replayed(NAIVE, f"billing.events.1={fault}") == ({"rows-match-outcome"}, DAMAGE[fault])


@pytest.mark.usefixtures("without_job")
@pytest.mark.parametrize("fault", DAMAGE)
def test_the_webhook_of_the_synced_shop_handles_the_fault(fault):
    assert replayed(SYNCED, f"billing.events.1={fault}") == (set(), CORRECT)


def test_only_the_job_notices_a_lost_cancellation(request):
    plan = "billing.events.2=event-lost"
    assert replayed(SYNCED, plan) == (set(), CORRECT)

    request.getfixturevalue("without_job")
    assert replayed(SYNCED, plan) == ({"rows-match-outcome"}, ("active", 100))


@pytest.mark.parametrize("name", [NAIVE, SYNCED])
def test_an_altered_event_is_rejected(name, monkeypatch):
    verify = payments.verify
    monkeypatch.setattr(payments, "verify", lambda body, signature: verify(body + b" ", signature))

    checks, _ = replayed(name)

    assert "events-handled" in checks


def test_the_naive_shop_has_its_expected_findings():
    campaign = campaign_of(NAIVE)

    require_expected(scenario(NAIVE), campaign)
    require_verdict(f"scenario/{NAIVE}", campaign)
    assert problems(campaign) >= {"early-event", "mishandled-redelivery", "late-event"}


def test_the_synced_shop_is_clean_at_level_standard():
    campaign = campaign_of(SYNCED)

    require_expected(scenario(SYNCED), campaign)
    require_verdict(f"scenario/{SYNCED}", campaign)
    assert (campaign.status, campaign.settings.level) == ("clean", "standard")
    assert {fault for _, fault in campaign.cells} >= {*DAMAGE, "event-lost", "commit-lost", "outage"}


@pytest.mark.parametrize(
    ("level", "faults"), [("basic", 2), ("strict", 1), pytest.param("strict", 2, marks=pytest.mark.soak)]
)
def test_the_synced_shop_is_clean_at_the_other_levels(level, faults):
    known = scenario(SYNCED)
    settings = merge_settings([Options(level=level, faults=faults)], base=known.settings)

    campaign = explore(subject_of_scenario(known), settings)

    assert (campaign.status, found(campaign)) == ("clean", set())
    assert all(one.complete for one in campaign.levels[: faults + 1])
