"""The order story on HubSpot, Stripe and SMTP: the naive form fails, and the runtime passes `standard`."""

import pytest
from tests.campaigns import problems
from tests.scenarios.expected import campaign_of, require_expected, require_verdict_at_level_basic
from tests.verdict_snapshot import require_verdict

from sagaproof._api.registry import scenario

pytestmark = pytest.mark.integration


def test_the_naive_form_charges_twice_and_refunds_after_the_receipt():
    campaign = campaign_of("order-vendors-naive")

    require_expected(scenario("order-vendors-naive"), campaign)
    require_verdict("scenario/order-vendors-naive", campaign)
    assert problems(campaign) == {
        "duplicate-write",
        "unknown-outcome",
        "rollback-stops",
        "missing-escalation",
    }


def test_the_form_on_the_runtime_has_its_verdict_at_level_basic():
    require_verdict_at_level_basic("order-vendors-runtime")


@pytest.mark.soak
def test_the_form_on_the_runtime_is_clean_at_level_standard():
    campaign = campaign_of("order-vendors-runtime")

    require_expected(scenario("order-vendors-runtime"), campaign)
    require_verdict("scenario/order-vendors-runtime", campaign)
    assert (campaign.status, campaign.settings.level) == ("clean", "standard")
    assert {(where.operation, fault) for where, fault in campaign.cells} >= {
        *(("crm.update_deal", "late-end"), ("billing.charge", "500-applied"), ("mail.send", "crash-after")),
        *(("billing.refund_payment", "lost"), ("mail.connect", "outage"), ("mail.add_recipient", "422")),
    }
