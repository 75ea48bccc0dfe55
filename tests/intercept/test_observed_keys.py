"""What declaring an idempotency key changes, and which kind of notice mentions it."""

from contextlib import suppress

import httpx
import pytest
import respx
from tests.intercept.support import explored, findings

from sagaproof import observed, write

URL = "https://shop.test"


def charge():
    httpx.post(f"{URL}/charges", json={"amount": 5}, headers={"Idempotency-Key": "order-1"}, timeout=5)


def explore_retried_charge(**options):
    def test():
        with suppress(httpx.TransportError):
            return charge()
        return charge()

    shop = observed(URL, canned=True, writes=[write("POST /charges", **options)])
    with respx.mock:
        respx.post(f"{URL}/charges").respond(201, json={"id": "ch_1"})
        return explored(test, systems=[shop], families=["lost answer"])


@pytest.mark.parametrize(("key", "kind"), [("Idempotency-Key", "detail"), (None, "note")])
def test_a_declared_key_is_a_detail_and_an_ignored_key_is_a_note(key, kind):
    campaign = explore_retried_charge(key=key)
    (notice,) = (notice for notice in campaign.notices if "Idempotency-Key" in notice.text)
    assert notice.kind == kind
    assert notice.text in campaign.notes


def test_a_write_that_is_not_idempotent_still_honours_its_key():
    duplicate = "applied-once shop.post_charges.1=lost"
    assert duplicate not in findings(explore_retried_charge(idempotent=False, key="Idempotency-Key"))
    assert duplicate in findings(explore_retried_charge(idempotent=False))
