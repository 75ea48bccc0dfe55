"""Which segments of a path become parameters of its route."""

import pytest

from sagaproof._wire.messages import Target
from sagaproof._wire.suggestions import address_for, route_for


@pytest.mark.parametrize(
    "path",
    [
        "/send_v2",
        "/orders/bulk-v3",
        "/api/files.uploadV2",
        "/v1/2fa",
        "/send2",
        "/b2b/orders",
        "/jobs/s3-export",
    ],
)
def test_a_name_may_have_a_digit(path):
    assert route_for("POST", path) == f"POST {path}"


@pytest.mark.parametrize("segment", ["7", "ch_1", "o-1", "user1", "9f8e7d6c", "plan_v2_17", "kim@shop.test"])
def test_an_id_becomes_a_parameter(segment):
    assert route_for("POST", f"/orders/{segment}/send_v2") == "POST /orders/{order_id}/send_v2"


@pytest.mark.parametrize("segment", ["7", "ch_1", "9f8e7d6c", "bot123:abc"])
def test_an_id_may_come_first(segment):
    assert route_for("POST", f"/{segment}") == "POST /{id}"


@pytest.mark.parametrize(
    ("url", "suggested"),
    [("http://127.0.0.1:8123/api", ("$SHOP_URL", "/api")), ("http://127.0.0.1:9", ("http://127.0.0.1", ""))],
)
def test_a_loopback_server_is_named_by_the_variable_that_has_its_port(monkeypatch, url, suggested):
    monkeypatch.setenv("SHOP_URL", url)
    target = Target.http("POST", "http", "127.0.0.1", 8123, "/api/orders")
    assert address_for(target, is_loopback=True) == suggested
