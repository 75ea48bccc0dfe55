"""The bundled scenarios with a database: each naive form has its problems, and each fix has none."""

import json

import pytest
from tests.campaigns import found, problems
from tests.messages import assert_message
from tests.scenarios.expected import campaign_of

from sagaproof._api.registry import scenario
from sagaproof._cli import main as cli


def test_the_dual_write_loses_its_mail_when_the_request_is_delivered_again():
    campaign = campaign_of("dual-write-naive")
    assert found(campaign) == {
        ("completed-is-complete", plan) for plan in ("db.commit.1=commit-lost", "mail.send.1=503")
    }
    assert problems(campaign) == {"mishandled-redelivery"}


def test_the_outbox_passes_with_a_crash_at_each_call_and_commit():
    campaign = campaign_of("dual-write-outbox")
    assert campaign.status == "clean"
    tried = {(where.operation, fault) for where, fault in campaign.cells}
    assert tried >= {
        *((one, crash) for one in ("db.commit", "mail.send") for crash in ("crash-before", "crash-after")),
        *(("db.commit", "commit-fails"), ("db.commit", "commit-lost"), ("mail.send", "lost")),
    }


def test_the_naive_refunds_race_without_any_fault():
    campaign = campaign_of("two-refunds-naive")
    [race] = [one for one in campaign.findings if not one.plan.faults]
    assert_message(race.says, "billing.refund_payment")
    assert problems(campaign) == {"race", "duplicate-write"}  # the second: a refund that is never marked


def test_the_claim_passes_every_schedule_with_every_fault():
    campaign = campaign_of("two-refunds-claimed")
    assert campaign.status == "clean"
    assert campaign.checks["same-as-serial"].held > 100
    assert [(level.run > 0, level.complete) for level in campaign.levels[:2]] == [(True, True)] * 2


@pytest.mark.parametrize("name", ["dual-write-naive", "two-refunds-naive"])
def test_each_expected_finding_replays(name, capsys):
    rows = json.loads(scenario(name).expected.read_text(encoding="utf-8"))["findings"]
    assert rows
    for row in rows:
        assert cli.main(["replay", name, row["plan"]]) == 1
        assert row["check"] in capsys.readouterr().out.replace(",", " ").split()
