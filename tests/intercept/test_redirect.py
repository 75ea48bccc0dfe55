"""The redirect faults find a saga that takes the error of the result page for that of its write."""

from contextlib import suppress
from functools import partial

import httpx
import pytest
import requests
import responses
from tests.intercept.support import explored, findings
from tests.messages import assert_any_message

from sagaproof import observed, write
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome
from sagaproof.saga import CallableDesk, Runtime, Tool

CREDIT = {"customer": "c", "amount": 5}
OPTIONS = {"faults": 1, "durations": ["once"], "systems": ["billing"]}


def resending(headers):
    def test(world):
        world.billing.add_customer("c")
        with httpx.Client(base_url="https://billing.test", follow_redirects=True) as client:
            try:
                response = client.post("/credits", json=CREDIT, headers=headers)
            except httpx.ConnectError:
                response = None
            if response is None or (headers and response.is_error):
                client.post("/credits", json=CREDIT, headers=headers).raise_for_status()

    return test


def test_a_write_that_is_sent_again_after_a_connect_error_is_applied_twice():
    campaign = explored(resending({}), families=["redirect"], **OPTIONS)
    assert "applied-once billing.issue_credit.1=redirect" in findings(campaign)
    assert not findings(explored(resending({}), "billing.issue_credit.1=refused", **OPTIONS))


def test_a_write_that_is_sent_again_under_its_key_passes():
    campaign = explored(resending({"Idempotency-Key": "k"}), families=["redirect"], **OPTIONS)
    assert not findings(campaign)
    assert {fault for _, fault in campaign.cells} == {"redirect", "redirect-403"}


def test_redirects_are_not_injected_by_default():
    faults = {fault for _, fault in explored(resending({}), **OPTIONS).cells}
    assert "lost" in faults
    assert faults.isdisjoint({"redirect", "redirect-403"})


def test_direct_calls_and_reads_are_not_redirected():
    def test(world):
        world.billing.add_customer("c")
        with suppress(OSError):
            world.direct.billing.issue_credit(**CREDIT)
            httpx.get("https://billing.test/credits/cr_1")

    campaign = explored(test, families=["redirect", "silence"], **OPTIONS)
    assert {fault for _, fault in campaign.cells} == {"timeout"}
    reasons = {cell.reason for row in build_scenario(Outcome(campaign)).grid.rows for cell in row.cells}
    assert_any_message(reasons, "HTTP")


@pytest.mark.parametrize("fault", ["redirect", "redirect-403"])
def test_the_result_page_of_an_observed_service_does_not_reach_its_mock(fault):
    shop = observed("https://shop.test/v1", writes=[write("POST /parcels", effect="irreversible")])

    def ship():
        try:
            requests.post("https://shop.test/v1/parcels", json={}, timeout=1).raise_for_status()
        except requests.RequestException:
            return "refused"
        return "completed"

    with responses.RequestsMock() as mock:
        mock.post("https://shop.test/v1/parcels", json={"id": "pc_1"})
        campaign = explored(lambda: ship(), f"shop.post_parcels.1={fault}", saga=ship, systems=[shop])  # noqa: PLW0108
        assert {call.request.method for call in mock.calls} == {"POST"}
    assert f"no-silent-residue shop.post_parcels.1={fault}" in findings(campaign)


@pytest.mark.parametrize("post", [partial(httpx.post, follow_redirects=True), httpx.post, requests.post])
@pytest.mark.parametrize("keyed", [True, False])
def test_a_saga_on_the_runtime_passes(post, keyed):
    def send(url, body, key):
        response = post(url, json=body, headers={"Idempotency-Key": key} if keyed else {}, timeout=5)
        response.raise_for_status()
        return response.json()

    def reply(*, key):
        return send("https://mail.test/messages", {"to": "a@b.test", "subject": "s", "body": "b"}, key)

    def reply_without_key():
        return reply(key="")

    def test(world):
        desk = CallableDesk(lambda case, key: world.direct.desk.open_case(title=key, package=case.to_json()))
        mail = Tool(reply if keyed else reply_without_key, name="send", effect="irreversible")
        saga = Runtime([mail], journal=world.journal, desk=desk).start("s")
        return saga.finish() if saga.call("send", {}).ok else saga.give_up()

    campaign = explored(test, faults=1, families=["redirect"], systems=["mail", "desk"])
    assert not findings(campaign)
    assert {fault for _, fault in campaign.cells} == {"redirect", "redirect-403"}
