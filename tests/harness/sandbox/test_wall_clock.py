"""The wall clock in a run and in its set-up phase."""

# ruff: noqa: DTZ002, DTZ003, DTZ005, DTZ011

import datetime as dt
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime
from typing import Any

import cryptography.fernet
import pydantic
import pytest
import time_machine
from tests.messages import raises_message

from sagaproof._run.crash.real_crash import ModuleState
from sagaproof._sandbox import real_time
from sagaproof._sandbox.virtual_time import VirtualTime
from sagaproof._world.clock import START, Clock
from sagaproof.errors import InternalError

DATETIME = datetime


class Order(pydantic.BaseModel):
    created: datetime = pydantic.Field(default_factory=datetime.now)


@pytest.fixture
def virtual() -> Iterator[VirtualTime]:
    with VirtualTime() as virtual:
        yield virtual


def ignore(_: float) -> None:
    pass


def is_real(timestamp: float) -> bool:
    return abs(timestamp - real_time.time()) < 60


@pytest.mark.filterwarnings("ignore:.*utcnow:DeprecationWarning")
def test_datetime_follows_the_clock(virtual: VirtualTime) -> None:
    clock = Clock()
    virtual.begin(clock, ignore)
    time.sleep(86400.5)
    expected = datetime(2026, 1, 6, 9, 0, 0, 500_000, tzinfo=UTC)
    local = expected.astimezone().replace(tzinfo=None)
    assert datetime.now(UTC) == expected
    assert clock.asked
    assert datetime.utcnow() == expected.replace(tzinfo=None)
    assert datetime.now() == datetime.today() == Order().created == local
    assert date.today() == local.date()
    assert time.gmtime()[:3] == (2026, 1, 6)
    assert type(dt.datetime.now()) is DATETIME
    virtual.pause()
    assert is_real(datetime.now(UTC).timestamp())


def test_set_up_has_the_wall_clock_and_nothing_else(virtual: VirtualTime) -> None:
    clock = Clock()
    virtual.prepare(clock)
    time.sleep(0.001)
    assert time.time() == datetime.now(UTC).timestamp() == START
    assert abs(time.monotonic() - real_time.monotonic()) < 60
    assert (clock.asked, clock.timed, clock.elapsed) == (False, False, 0)
    with ThreadPoolExecutor(1) as pool:
        assert is_real(pool.submit(time.time).result())
    virtual.begin(clock, ignore)
    time.sleep(5)
    virtual.prepare(clock)
    time.sleep(0.001)
    assert time.time() == START + 5
    virtual.pause()
    assert is_real(time.time())


def test_cryptography_can_be_imported(virtual: VirtualTime) -> None:
    virtual.begin(Clock(), ignore)
    fernet = cryptography.fernet.Fernet(cryptography.fernet.Fernet.generate_key())
    assert fernet.extract_timestamp(fernet.encrypt(b"x")) == START
    assert ModuleState().resets() == []


@pytest.mark.parametrize("name", ["_tick", "_requested", "_destination_timestamp_ns"])
def test_a_private_name_that_time_machine_has_moved_is_reported(
    monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    original = time_machine.Traveller.__init__

    def init(traveller: time_machine.Traveller, *args: Any, **kwargs: Any) -> None:
        original(traveller, *args, **kwargs)
        delattr(traveller, name)

    monkeypatch.setattr(time_machine.Traveller, "__init__", init)
    with raises_message(InternalError, "time_machine", name), VirtualTime():
        pass
    assert not time_machine.escape_hatch.is_travelling()
