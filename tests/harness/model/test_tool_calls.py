"""An idempotency key is recognized by the name of its argument."""

import pytest

from sagaproof._model.tool_calls import has_key


@pytest.mark.parametrize("name", ["key", "Idempotency-Key", "operation_id", "requestToken", "ClientToken"])
def test_a_key_needs_a_value_and_may_be_nested(name):
    assert has_key({name: "a"})
    assert has_key({"options": {name: "a"}})
    assert not has_key({name: ""})


@pytest.mark.parametrize("name", ["client_id", "api_key", "order_id"])
def test_other_ids_are_no_keys(name):
    assert not has_key({name: "a"})
