"""freezegun and time-machine as decorators of an explored test."""

import datetime as dt
from typing import Any

import freezegun
import time_machine

from sagaproof import explore

THEN = dt.datetime(2020, 1, 2, tzinfo=dt.UTC)


def add_dated_note(world: Any) -> dt.datetime:
    now = dt.datetime.now(dt.UTC)
    world.crm.add_ticket("1")
    world.direct.crm.add_note(ticket_id="1", text=f"seen at {now}")
    return now


@freezegun.freeze_time(THEN)
@explore(faults=0, systems=["crm"])
def test_freezegun_above_explore(world: Any) -> None:
    assert add_dated_note(world) == THEN


@time_machine.travel(THEN)
@explore(faults=0, systems=["crm"])
def test_time_machine_above_explore(world: Any) -> None:
    assert add_dated_note(world) == THEN


@explore(faults=0, systems=["crm"])
@time_machine.travel(THEN)
def test_time_machine_below_explore(world: Any) -> None:
    assert add_dated_note(world) == THEN
