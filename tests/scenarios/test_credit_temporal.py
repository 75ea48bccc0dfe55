"""The story on Temporal, explored on the stand-in for the server."""

import subprocess
import sys

import pytest
from tests.messages import assert_any_message
from tests.scenarios.expected import campaign_of, require_expected
from tests.verdict_snapshot import require_verdict

from sagaproof._api.registry import scenario

WITHOUT_THE_EXTRA = """
import sys
sys.modules["temporalio"] = None
from sagaproof._cli.main import main
assert main(["list", "--json"]) == 0
print("code", main(["run", "credit-temporal", "--json"]))
"""


@pytest.mark.integration
def test_it_passes_standard_with_a_worker_crash_at_each_write():
    known, campaign = scenario("credit-temporal"), campaign_of("credit-temporal")
    assert known.settings.level == "standard"
    require_expected(known, campaign, faults=1)
    require_verdict("scenario/credit-temporal", campaign)
    crashed = {where.operation for where, fault in campaign.cells if fault.startswith("crash")}
    assert crashed >= {"billing.issue_credit", "crm.set_ticket_status", "mail.send"}


def test_without_the_extra_it_is_listed_and_says_what_to_install():
    shown = subprocess.check_output([sys.executable, "-c", WITHOUT_THE_EXTRA], text=True)
    assert_any_message(shown.splitlines(), '"story"', "Temporal")
    assert "pip install temporalio" in shown
    assert shown.endswith("code 3\n")
