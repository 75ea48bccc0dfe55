"""Mocks hand out small ids, which may equal a value that has nothing to do with them."""

from contextlib import suppress

import httpx
import respx
from tests.intercept.support import explored, findings

from sagaproof import observed, write

PAY = observed("https://pay.test", writes=[write("POST /payments/{id}/capture")])
SHOP = observed("https://shop.test", writes=[write("PATCH /orders/{id}", idempotent=True)])


def capture():
    httpx.post("https://pay.test/payments/1/capture").raise_for_status()
    with suppress(httpx.HTTPError):
        httpx.patch("https://shop.test/orders/7", json={"paid": True}).raise_for_status()


def test_an_id_of_a_failed_best_effort_write_does_not_make_another_write_differ():
    def test():
        with respx.mock(assert_all_called=False) as routes:
            routes.post("https://pay.test/payments/1/capture").respond(204)
            routes.patch("https://shop.test/orders/7").respond(json={"id": 1})
            capture()

    campaign = explored(test, saga=capture, systems=[PAY, SHOP], level="basic", best_effort=["shop.*"])
    assert findings(campaign) == set()
