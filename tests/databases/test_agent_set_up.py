"""What the set-up of an agent writes is initial state, wherever it goes."""

import shutil
import sqlite3
from contextlib import closing

import pytest
from tests.campaigns import attempt, explored, gaps
from tests.harness.machine.till import Seller, Till

from sagaproof import AgentMachine, Script, ToolCall, database, explore
from sagaproof._machine.run_script import Found

READ = Script("reads", (ToolCall("count", {}, "c1"),))
TAKE = Script("takes", (ToolCall("take", {}, "c1"),))
STATEMENTS = {"count": "SELECT count(*) FROM products", "take": "UPDATE products SET stock = stock - 1"}


def clerk_of(transaction):
    class Clerk:
        def call(self, tool, _args, _call_id):
            with transaction() as execute:
                return len(execute(STATEMENTS[tool]))

        def give_up(self):
            return "compensated"

        def finish(self):
            return "completed"

    return Clerk


def stocking(shop, scripts):
    @explore(
        agent=clerk_of(shop.transaction), scripts=scripts, systems=[database(shop.target)], level="basic"
    )
    def test():
        with shop.transaction() as execute:
            execute("INSERT INTO products VALUES ('jug', 2)")

    return test


def test_rows_of_the_test_body_are_not_left_behind_by_an_agent_that_reads(shop):
    campaign = attempt(stocking(shop, [READ]))
    assert not campaign.findings
    assert not campaign.baseline.commits
    assert campaign.unchecked == ["unused databases"]


def test_the_rows_that_the_agent_changes_still_count_and_one_script_that_commits_is_enough(shop):
    campaign = attempt(stocking(shop, [READ, TAKE]))
    assert {finding.script.name for finding in campaign.findings} == {"takes, given up after 1"}
    assert campaign.unchecked == ["read-only scripts"]


def test_a_machine_may_copy_a_file_over_its_database(sqlite_file):
    class Clerk(clerk_of(None)):
        def __init__(self, world):
            self.path = world.path / "copy.db"

        def call(self, tool, _args, _call_id):
            with closing(sqlite3.connect(self.path)) as connection, connection:
                return connection.execute(STATEMENTS[tool]).rowcount

    class Shop(AgentMachine):
        agent = Clerk
        systems = (database(lambda world: world.path / "copy.db"),)

        @staticmethod
        def set_up(world):
            shutil.copy(sqlite_file, world.path / "copy.db")

    Shop.replay(READ.endings()[-1])
    with pytest.raises(Found, match="products"):
        Shop.replay(TAKE.endings()[-1])


def test_calls_of_the_set_up_get_no_faults_and_need_no_compensation():
    script = Script("sells", (ToolCall("sell", {"amount": 5}, "c1"),))

    @explore(agent=Seller, scripts=[script], systems=[Till], level="basic", faults=0)
    def test(world):
        world.direct.till.sell(amount=900)

    campaign = explored(test)
    assert not campaign.findings
    assert [effect.amount for effect in campaign.baseline.effects] == [5]


def test_the_first_call_of_the_agent_is_number_one_after_a_set_up_with_calls():
    class Desk(AgentMachine):
        agent = Seller
        systems = (Till,)

        @staticmethod
        def set_up(world):
            world.direct.till.sell(amount=900)

    with pytest.raises(Found, match=r"till\.sell"):
        Desk.replay(Script("sells", (ToolCall("sell", {"amount": 5}, "c1"),)), "till.sell.1=lost")


def test_writes_of_the_set_up_to_an_undeclared_database_are_no_gap(sqlite_file):
    script = Script("sells", (ToolCall("sell", {"amount": 5}, "c1"),))

    @explore(agent=Seller, scripts=[script], systems=[Till], level="basic", faults=0)
    def test():
        with closing(sqlite3.connect(sqlite_file)) as connection, connection:
            connection.execute(STATEMENTS["take"])

    assert gaps(explored(test)) == []
