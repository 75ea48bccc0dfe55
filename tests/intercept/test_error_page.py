"""`503-html`: a proxy's error page in place of the service's JSON."""

from unittest import mock

import httpx
import pytest
import requests
from tests.intercept.support import explored

from sagaproof import observed, write
from sagaproof._search.levels import LEVELS
from sagaproof._search.settings import Settings

SHOP = observed("https://shop.test", writes=[write("POST /orders", name="order")])
QUEUE = observed("mock:queue", writes=[write("publish")])


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("families", [(), ("outage",), ("+outage",), ("+error page",)])
def test_it_is_injected_only_on_request(level, families):
    names = {fault.name for fault in Settings(level=level, families=families).kinds()}
    assert ("503-html" in names) == (families == ("+error page",))


@pytest.mark.parametrize("library", [requests, httpx])
def test_a_mocked_http_client_gets_the_page_and_another_mock_does_not(library):
    responses = []

    def order(queue):
        responses.append(library.post("https://shop.test/orders", timeout=5))
        responses[-1].raise_for_status()
        queue.publish("ordered")

    def test():
        with mock.patch.object(library, "post"):
            order(mock.Mock())

    campaign = explored(test, saga=order, systems=[SHOP, QUEUE], level="basic", families=["error page"])

    assert {(where.operation, fault) for where, fault in campaign.cells} == {("shop.order", "503-html")}
    page = next(response for response in responses if response.status_code == 503)
    assert page.headers["content-type"].startswith("text/html")
    with pytest.raises(ValueError, match="Expecting value"):
        page.json()
