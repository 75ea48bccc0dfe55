"""A process that is killed in earnest forgets its globals, also what earlier runs have left in them."""

import uuid
from collections.abc import Callable
from typing import Any

import pytest

from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Runner
from sagaproof._world.system import System

KEYS: dict[str, str] = {}
KEY = ""


def from_a_dict() -> str:
    return KEYS.setdefault("tea", uuid.uuid4().hex)


def from_a_name() -> str:
    globals()["KEY"] = KEY or uuid.uuid4().hex
    return KEY


@pytest.mark.parametrize("key", [from_a_dict, from_a_name])
def test_a_key_that_is_only_in_a_global_is_lost_with_its_process(
    shop: System, key: Callable[[], str]
) -> None:
    def buy(world: Any) -> None:
        world.direct.shop.buy(item="tea", key=key())

    with Runner(WorldHandle({"shop": shop}), CallableDriver(buy, buy), real=True) as runner:
        twin = runner.run(OPAQUE, EMPTY)
        history = runner.run(OPAQUE, Plan.parse("shop.buy.1=crash-after"), twin)
    first, again = history.calls[0].keys
    assert first != again
    assert key() == twin.calls[0].first.key, "the parent keeps its own"
