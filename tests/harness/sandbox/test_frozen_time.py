"""freezegun and time-machine decide the wall clock, however they are nested with virtual time."""

import datetime as dt
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

import freezegun
import pytest
import time_machine

from sagaproof._sandbox import real_time
from sagaproof._sandbox.virtual_time import MONOTONIC_START, VirtualTime
from sagaproof._world.clock import START, Clock

THEN = dt.datetime(2020, 1, 1, tzinfo=dt.UTC)
ORIGINAL = {name: getattr(time, name) for name in (*real_time.NAMES, "time", "time_ns")}

Freeze = Callable[..., Any]
libraries = pytest.mark.parametrize(
    "freeze", [freezegun.freeze_time, time_machine.travel], ids=["freezegun", "time-machine"]
)


def ignore(_: float) -> None:
    pass


def assert_real_clock() -> None:
    assert {name: getattr(time, name) for name in ORIGINAL} == ORIGINAL
    assert not time_machine.escape_hatch.is_travelling()
    assert dt.datetime.now(dt.UTC).timestamp() == pytest.approx(real_time.time(), abs=60)


@libraries
@pytest.mark.parametrize("tick", [False, True])
@pytest.mark.parametrize("starts_first", [False, True])
@pytest.mark.parametrize("stops_first", [False, True])
def test_every_nesting_order(freeze: Freeze, tick: bool, starts_first: bool, stops_first: bool) -> None:
    frozen, virtual, clock = freeze(THEN, tick=tick), VirtualTime(), Clock()
    if starts_first:
        frozen.start()
    with virtual:
        virtual.begin(clock, ignore)
        if not starts_first:
            frozen.start()
        first, begun, really_begun = dt.datetime.now(dt.UTC), time.monotonic(), real_time.monotonic()
        time.sleep(3600)
        seen = (first, time.time() - THEN.timestamp(), time.monotonic() - begun)
        real_time_moves = real_time.monotonic() > really_begun
        if stops_first:
            frozen.stop()
            assert (time.time(), time.monotonic()) == (START + 3600, MONOTONIC_START + 3600)
    if not stops_first:
        year = dt.datetime.now(dt.UTC).year
        frozen.stop()
        assert tick or year == THEN.year
    assert seen == (THEN, 3600 if tick else 0, 3600)
    assert real_time_moves
    assert_real_clock()


@libraries
def test_the_user_can_move_their_clock(freeze: Freeze) -> None:
    with VirtualTime() as virtual, freeze(THEN, tick=True) as frozen:
        virtual.begin(Clock(), ignore)
        assert dt.datetime.now(dt.UTC) == THEN
        frozen.move_to(THEN + dt.timedelta(days=1))
        assert dt.datetime.now(dt.UTC) == THEN + dt.timedelta(days=1)
    assert_real_clock()


def test_virtual_time_can_be_imported_while_time_is_frozen() -> None:
    source = """
import datetime, freezegun, time
with freezegun.freeze_time("2020-01-01"):
    from sagaproof._sandbox.virtual_time import VirtualTime
    from sagaproof._world.clock import Clock
with VirtualTime() as virtual:
    virtual.begin(Clock(), lambda _: None)
    print(time.time(), datetime.datetime.now(datetime.UTC).timestamp())
"""
    done = subprocess.run([sys.executable, "-c", source], capture_output=True, text=True, check=False)
    assert done.stdout.split() == [str(START)] * 2, done.stderr
