"""Which segments of a path become parameters of its route."""

import pytest

from sagaproof._wire.suggestions import route_for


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
