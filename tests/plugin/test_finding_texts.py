"""Findings and notes describe what happened in a run with a real client or a restart."""

import json

import pytest
from tests.messages import assert_any_message, assert_message

RESTARTED = """
from sagaproof import explore

def once_more(world):
    try:
        world.direct.billing.issue_credit(customer="cus_7", amount=100)
    except Exception:
        return "compensated"

def give_up(world):
    raise RuntimeError("this saga has failed before")

@explore(systems=["billing"], recover=RECOVER)
def test_saga(world):
    world.billing.add_customer("cus_7")
    return once_more(world)
"""
UNREADABLE = """
import httpx
from sagaproof import explore

def post(url, **body):
    return httpx.post(url, json=body).raise_for_status().json()

@explore(systems=["billing", "mail"])
def test_saga(world):
    world.billing.add_customer("cus_7")
    credit = post("https://billing.test/credits", customer="cus_7", amount=100)
    try:
        post("https://mail.test/messages", to="ada@example.com", subject="Credit", body="Sent.")
    except httpx.HTTPError:
        post(f"https://billing.test/credits/{credit['id']}/reverse")
        raise
"""


def report_of(pytester: pytest.Pytester, source: str, option: str) -> str:
    pytester.makepyfile(test_saga=source)
    pytester.runpytest_subprocess(option, "--saga-report=r")
    return (pytester.path / "r/report.json").read_text()


def test_a_call_by_the_last_recovery_is_not_described_as_delayed(pytester: pytest.Pytester) -> None:
    plan = "billing.issue_credit.1=crash-before,billing.issue_credit.1:2@1=422"
    report = report_of(pytester, RESTARTED.replace("RECOVER", "once_more"), f"--saga-plan={plan}")
    [scenario] = json.loads(report)["scenarios"]
    [finding] = [one for one in scenario["findings"] if one["check"] == "rest-is-rest"]
    assert_message(finding["because"], "billing.issue_credit.1")
    assert "was delayed" not in report


def test_a_recovery_that_raises_is_noted_by_type_and_text(pytester: pytest.Pytester) -> None:
    report = report_of(pytester, RESTARTED.replace("RECOVER", "give_up"), "--saga-faults=1")
    assert "raised: RuntimeError: this saga has failed before" in report
    assert_any_message(sorted(set(report.split('"'))), "(raised: RuntimeError", varying=r"\d+")


def test_an_unreadable_response_to_an_undo_keeps_the_original_error(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(test_saga=UNREADABLE)
    result = pytester.runpytest_subprocess("--saga-plan=mail.send.1=422,billing.reverse_credit.1=garbage")
    result.assert_outcomes(passed=1)
