"""`idempotent=False` makes `world.tool` ignore keys, so it cannot be combined with a named key."""

import pytest
from tests.intercept.test_tools import run

from sagaproof.errors import UsageError


def charge(token):
    return {"id": f"ch_{token}"}


def charge_twice(**options):
    def body(world):
        tool = world.tool(charge, effect="compensable", ref="id", **options)
        tool("a")
        tool("a")

    return run(body)


def test_a_named_key_contradicts_idempotent_false():
    with pytest.raises(UsageError, match=r"key='token'.*idempotent=False"):
        charge_twice(key="token", idempotent=False)


@pytest.mark.parametrize(
    ("key", "idempotent", "effects"),
    [("token", None, 1), ("token", True, 1), (None, False, 2), (False, False, 2)],
)
def test_the_other_combinations_are_accepted(key, idempotent, effects):
    assert len(charge_twice(key=key, idempotent=idempotent).effects) == effects
