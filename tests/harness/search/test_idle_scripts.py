"""A script that makes no call leaves a test incomplete only if something may have gone untested."""

import sqlite3
from contextlib import closing

from tests.messages import assert_any_message, assert_message

from sagaproof import Script, ToolCall, database, explore
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of

READ, THINK, BOOK = (ToolCall(tool, {}, tool) for tool in ("read", "think", "book"))


class Rooms:
    def __init__(self, world):
        self.path = world.path / "rooms.db"

    def call(self, tool, _args, _call_id):
        if tool != "think":
            self.execute("SELECT * FROM rooms" if tool == "read" else "UPDATE rooms SET taken = 1")

    def execute(self, sql):
        with closing(sqlite3.connect(self.path)) as db, db:
            db.execute(sql)

    def give_up(self):
        return "escalated"

    def finish(self):
        return "completed"


def campaign_of(*turns_of_scripts):
    scripts = [Script(" ".join(call.tool for call in turns), turns) for turns in turns_of_scripts]
    systems = [database(lambda world: world.path / "rooms.db")]

    @explore(agent=Rooms, scripts=scripts, systems=systems, faults=0, level="basic")
    def test_rooms(world):
        Rooms(world).execute("CREATE TABLE rooms (id INTEGER PRIMARY KEY, taken INTEGER)")
        Rooms(world).execute("INSERT INTO rooms VALUES (41, 0)")

    campaign = campaign_of_call(exploration_of(test_rooms), (), {})
    assert not campaign.errors
    return campaign


def test_giving_up_before_the_first_write_is_not_a_gap():
    campaign = campaign_of((THINK, READ, BOOK), (THINK,))
    assert not campaign.incomplete
    assert campaign.notes == []


def test_a_script_that_only_reads_is_a_gap_beside_one_that_writes():
    campaign = campaign_of((READ,), (BOOK,))
    assert not campaign.incomplete
    assert campaign.unchecked == ["read-only scripts"]
    assert_any_message(campaign.notes, "'read'")


def test_reads_alone_test_nothing_and_no_mock_is_blamed():
    (text,) = campaign_of((READ,)).incomplete
    assert_message(text, "'read'")
    assert "mock" not in text


def test_a_script_that_reaches_nothing_is_incomplete_beside_one_that_writes():
    (text,) = campaign_of((THINK,), (BOOK,)).incomplete
    assert_message(text, "'think'")
