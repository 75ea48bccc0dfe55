"""A process is forked while the last one still dies, and runs no code of the saga before that is gone."""

import os
from typing import Any

import pytest

from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.plan import Plan
from sagaproof._model.script import OPAQUE
from sagaproof._run.runner import Runner
from sagaproof._world.system import System


def buy(world: Any) -> None:
    (world.path / "pid").write_text(str(os.getpid()))
    world.direct.shop.buy(item="tea", key="tea")


def recover(world: Any) -> None:
    with pytest.raises(ProcessLookupError):
        os.kill(int((world.path / "pid").read_text()), 0)
    buy(world)


def test_the_dead_are_buried_before_the_next_one_recovers(shop: System) -> None:
    plan = Plan.parse("shop.buy.1=crash-before,shop.buy.1:2@1=crash-after")
    with Runner(WorldHandle({"shop": shop}), CallableDriver(buy, recover), real=True) as runner:
        assert runner.run(OPAQUE, plan).claim == "completed"
        assert runner.killed == 2
