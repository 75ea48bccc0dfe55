"""The fakes reject the idempotency keys that real services reject."""

import uuid

import pytest
import requests
from tests.messages import assert_message

from sagaproof import ToolError

CREDIT = {"customer": "c", "amount": 5}


@pytest.mark.parametrize(
    ("key", "named"),
    [("", "empty"), ('""', "empty"), ("k" * 256, "256"), ("grüße", "ASCII")],
)
def test_an_invalid_key_is_rejected_over_http(world, key, named):
    world.billing.add_customer("c")
    response = requests.post("https://billing.test/credits", json=CREDIT, headers={"Idempotency-Key": key})
    assert (response.status_code, response.json()["error"]["code"]) == (400, "invalid_key")
    assert_message(response.json()["error"]["message"], named)
    assert not world.billing.credits


@pytest.mark.parametrize("key", ["", " ", "k" * 256, "grüße", "a\nb", "a\x00", " k"])
def test_an_invalid_key_is_rejected_in_a_direct_call(world, key):
    world.billing.add_customer("c")
    with pytest.raises(ToolError, match="400 invalid_key"):
        world.direct.billing.issue_credit(**CREDIT, key=key)
    assert not world.billing.credits


@pytest.mark.parametrize("key", ["k" * 255, "order 7/credit:1", uuid.UUID(int=7)])
def test_a_valid_key_is_honoured(world, key):
    world.billing.add_customer("c")
    for _ in range(2):
        world.direct.billing.issue_credit(**CREDIT, key=key)
    assert len(world.billing.credits) == 1
