"""Writes that no tap sees are taken back or named in the summary line."""

import asyncio
import socket
import sqlite3
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from typing import ClassVar

import aiosqlite
import httpx
import pytest
from hypothesis import Phase, settings
from tests.intercept.support import explored, findings, serving
from tests.messages import assert_any_message, assert_message

from sagaproof import AgentMachine, explore, observed, write
from sagaproof._api.campaigns import campaign_of_call
from sagaproof._api.explored_test import exploration_of
from sagaproof._api.machine_results import RESULTS
from sagaproof._plugin.machines import machine_lines
from sagaproof._plugin.reports import summarize_campaign
from sagaproof._report.build.scenario import build_scenario
from sagaproof._report.text.lines import headline
from sagaproof._search.expected_findings import Outcome
from sagaproof.saga import Runtime, tool


def credit(world):
    world.direct.billing.issue_credit(customer="c", amount=5)


@pytest.fixture
def db():
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript("create table stock(n); insert into stock values (5)")
        yield connection


@pytest.mark.parametrize(
    "statement", ["update stock set n = n - 1", "insert into stock values (1) returning n"]
)
def test_a_write_to_a_database_is_named_in_the_summary_line(db, statement):
    def saga(world):
        world.billing.add_customer("c")
        db.cursor().execute(statement).fetchone()
        credit(world)

    campaign = explored(saga, faults=0)
    assert headline(build_scenario(Outcome(campaign))).endswith("1 run); gaps: database writes")
    assert_message(campaign.notes[-1], "sqlite3", f"{__file__}:")


def test_a_machine_names_its_gaps(db):
    def start(world):
        post = world.tool(lambda: None, name="post", effect="convergent")

        @tool(effect="convergent")
        def reserve():
            db.execute("update stock set n = n - 1")
            post()

        return Runtime([reserve], journal=world.journal).start("s")

    class Agent(AgentMachine):
        agent = staticmethod(start)
        tools: ClassVar = {"reserve": {}}

    with suppress(AssertionError, ExceptionGroup):  # the findings do not matter here
        Agent.run(settings(max_examples=5, derandomize=True, database=None, phases=[Phase.generate]))
    result = RESULTS.pop()
    campaign = summarize_campaign(build_scenario(Outcome(result.campaign("Agent"))), "")
    summary = {"name": "Agent", "result": result.as_json(), "campaign": campaign}
    assert machine_lines([summary], verbose=False)[0].endswith("; gaps: database writes")


@pytest.mark.parametrize("how", ["read", "tool", "store"])
def test_a_read_or_an_intercepted_write_is_not_a_gap(db, how):
    def reserve():
        db.execute("select n from stock" if how == "read" else "update stock set n = n - 1")

    def saga(world):
        world.billing.add_customer("c")
        {"read": reserve, "tool": world.tool(reserve, effect="convergent"), "store": world.durable(reserve)}[
            how
        ]()
        credit(world)

    assert explored(saga, faults=0).unchecked == []


@pytest.mark.parametrize(
    ("statement", "gaps"), [("select 1", []), ("create table t(n)", ["database writes"])]
)
def test_a_driver_that_is_written_in_python_is_noticed(statement, gaps):
    async def saga(world):
        world.billing.add_customer("c")
        async with aiosqlite.connect(":memory:") as db:
            await db.execute(statement)
        credit(world)

    assert explored(saga, faults=0).unchecked == gaps


@pytest.mark.parametrize(("method", "gaps"), [("GET", []), ("POST", ["loopback traffic"])])
def test_a_write_to_a_loopback_server_is_a_gap(method, gaps):
    def saga(world):
        world.billing.add_customer("c")
        httpx.request(method, url, trust_env=False)
        credit(world)

    with serving(lambda *_: (200, {})) as url:
        assert explored(saga, faults=0).unchecked == gaps


def test_data_on_a_connection_that_is_older_than_the_test_is_a_gap():
    def saga(world):
        world.billing.add_customer("c")
        cache.sendall(b"SET order 1\r\n")
        credit(world)

    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as cache,
    ):
        assert explored(saga, faults=0).unchecked == ["loopback traffic"]


class Queue:
    """A client that sends from a task or a thread of its own, in which no frame is the user's."""

    def __init__(self, connection, via):
        self.connection, self.via = connection, via

    async def push(self, data):
        if self.via == "task":
            await asyncio.create_task(asyncio.get_running_loop().sock_sendall(self.connection, data.encode()))
        else:
            with self.connection.makefile("wb", buffering=0) as stream:
                await asyncio.to_thread(stream.write, data.encode())

    async def ping(self):
        pass


@pytest.mark.parametrize("via", ["task", "thread"])
@pytest.mark.parametrize(("declared", "gaps"), [("push", []), ("ping", ["loopback traffic"])])
def test_data_that_a_helper_sends_belongs_to_the_call_that_started_it(via, declared, gaps):
    async def saga(queue):
        await queue.ping()
        await queue.push("job 1")

    async def test():
        await saga(Queue(connection, via))

    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as connection,
    ):
        connection.setblocking(False)
        campaign = explored(test, saga=saga, systems=[observed(Queue, writes=[write(declared)])], faults=0)
    assert campaign.unchecked == gaps
    assert any(f"{__file__}:" in note for note in campaign.notes) == bool(gaps)
    if gaps:
        assert_any_message(campaign.notes, f"{__file__}:", varying=r"(?<=127.0.0.1:)\d+")


# A process that is dead only in a simulation ------------------------------------------------------------


def crash_after_the_credit(handle):
    def saga(world):
        world.billing.add_customer("c")
        handle(world)

    only_after = {"*=crash-before": "one is enough", "*=crash-late": "one is enough"}
    return explored(saga, faults=1, families=["crash"], exclude=only_after, recover=handle)


def marks_in_finally(world):
    if not (world.path / "sent").exists():
        try:
            credit(world)
        finally:
            (world.path / "sent").mkdir()
            (world.path / "sent" / "at").write_text("noon")


def marks_in_a_buffer(world):
    with (world.path / "log").open("a+") as log:
        if not log.tell():
            log.write("sending")
            credit(world)


def commits_in_finally(world):
    with closing(sqlite3.connect(world.path / "db")) as db:
        db.executescript(
            "pragma synchronous=off; pragma journal_mode=wal; create table if not exists sent(n)"
        )
        if not db.execute("select * from sent").fetchall():
            try:
                credit(world)
            finally:
                db.execute("insert into sent values (1)")
                db.commit()


def marks_first_and_cleans_up(world):
    if not (world.path / "sending").exists():
        (world.path / "sending").write_text("1")
        try:
            credit(world)
        except BaseException:
            (world.path / "sending").unlink()
            raise


@pytest.mark.parametrize(
    ("handle", "is_repeated"),
    [
        (marks_in_finally, True),
        (marks_in_a_buffer, True),
        (commits_in_finally, True),
        (marks_first_and_cleans_up, False),
    ],
)
def test_writes_of_a_crashed_process_below_world_path_are_reverted(handle, is_repeated):
    found = findings(crash_after_the_credit(handle))
    assert ("applied-once billing.issue_credit.1=crash-after" in found) == is_repeated


def test_writes_of_a_crashed_process_elsewhere_are_a_gap(tmp_path):
    def handle(world):
        try:
            world.direct.billing.issue_credit(customer="c", amount=5, key="k")
        finally:
            (tmp_path / "sent").write_text("1")

    assert crash_after_the_credit(handle).unchecked == ["files written after a simulated crash"]


# Nothing of the user's on the stack, or nothing seen ------------------------------------------------------


@pytest.mark.parametrize("gap", ["database writes", "loopback traffic"])
def test_a_write_in_a_task_of_a_library_is_a_gap(gap):
    async def saga(world):
        world.billing.add_customer("c")
        async with aiosqlite.connect(":memory:") as db, httpx.AsyncClient(trust_env=False) as http:
            await asyncio.gather(db.execute("create table t(n)") if "database" in gap else http.post(url))
        credit(world)

    with serving(lambda *_: (200, {})) as url, ThreadPoolExecutor(1) as pool:
        # In a thread of its own, as under pytest, no frame of this file is below the run.
        assert pool.submit(
            campaign_of_call, exploration_of(explore(faults=0)(saga)), (), {}
        ).result().unchecked == [gap]


def test_a_profiler_that_hides_the_writes_is_a_gap():
    def saga(world):
        world.billing.add_customer("c")
        credit(world)

    sys.setprofile(lambda *_: None)
    try:
        assert explored(saga, faults=0).unchecked == ["writes hidden by a profiler"]
    finally:
        sys.setprofile(None)
