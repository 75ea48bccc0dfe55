"""A machine follows handoffs and pipelines, and finds the arguments with which tools have an effect."""

import sqlite3
from contextlib import closing

import httpx
import pytest
from agents import Agent, function_tool
from hypothesis import settings
from langchain.agents import create_agent
from tests.messages import assert_message

from sagaproof import AgentMachine, agents, database
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.sequences import Sequences
from sagaproof._model.event import ToolRequested

GO = {"messages": [("user", "Go.")]}


def prioritize() -> str:
    """Raise the priority."""
    return httpx.put("https://crm.test/tickets/9104/priority", json={"priority": "high"}).text


def credit() -> str:
    """Issue a credit."""
    return httpx.post("https://billing.test/credits", json={"customer": "cus_7", "amount": 100}).text


def with_handoff(model):
    billing = Agent("billing", model=model, tools=[function_tool(credit)])
    return Agent("front", model=model, tools=[function_tool(prioritize)], handoffs=[billing])


def pipeline(model):
    for function in (prioritize, credit):
        create_agent(model, [function]).invoke(GO)


def add_rows(world):
    world.billing.add_customer("cus_7")
    world.crm.add_ticket("9104")


def machine_of(agent, **body):
    body = {"options": {"level": "basic", "faults": 0}, "accept": {"no-rollback": "not under test"}, **body}
    return type("Machine", (AgentMachine,), {"agent": agent, **body})


def result_of(machine):
    machine.run(settings(max_examples=10, stateful_step_count=8, database=None, derandomize=True))
    return RESULTS.pop().as_json()


@pytest.mark.sampled(1)
@pytest.mark.parametrize("listed", [{}, {"credit": {}}])
@pytest.mark.parametrize("agent", [agents.openai_agents(with_handoff), agents.langgraph(pipeline)])
def test_tool_of_a_later_request_is_called(agent, listed):
    result = result_of(machine_of(agent, set_up=staticmethod(add_rows), tools=listed))
    assert result["write_tools"]["credit"]["effects"] > 0
    assert result["unchecked"] == {}


@pytest.fixture
def rooms(tmp_path):
    path = tmp_path / "rooms.db"

    def execute(sql, *values):
        with closing(sqlite3.connect(path)) as connection, connection:
            connection.execute(sql, values)
        return "Done."

    def book_room(room_id: int) -> str:
        """Book a room."""
        return execute("update rooms set booked = 1 where id = ?", room_id)

    def cancel_room(room_id: int) -> str:
        """Cancel a booking."""
        return execute("update rooms set booked = 0 where id = ?", room_id)

    def describe(room_id: int, view: str) -> str:
        """Set the view."""
        return execute("update rooms set view = ? where id = ?", view, room_id)

    def tidy(room_id: int) -> str:
        """Report success, although no row matches."""
        return execute("update rooms set view = '' where id = ? and 0", room_id)

    def find_weather() -> str:
        """Call a host that the test does not declare."""
        return httpx.get("https://weather.test/").text

    def run(model):
        tools = [book_room, cancel_room, describe, tidy, find_weather]
        create_agent(model, tools).invoke(GO, {"recursion_limit": 10})

    execute("create table rooms (id integer primary key, view text, booked integer)")
    execute("insert into rooms values (701, 'sea', 0), (702, 'sea', 0), (703, 'sea', 0)")
    return machine_of(agents.langgraph(run), systems=[database(path)])


def test_arguments_come_from_rows_and_earlier_calls_and_tools_without_effect_are_gaps(rooms):
    result = result_of(rooms)
    for tool in ("book_room", "cancel_room", "describe"):
        count = result["write_tools"][tool]
        assert count["effects"] > count["calls"] / 2, tool
    assert_message(result["unchecked"]["the tool tidy"], "tidy", "set_up")
    assert_message(result["unchecked"]["the tool find_weather"], "weather.test")


def test_stack_of_writes_stays_within_the_turn_limit(rooms):
    with rooms._new_session() as session:
        session.has_rollback = True
        histories = list(Sequences(session).stacks())
    assert max(len(list(history.of(ToolRequested))) for history in histories) == 4
    assert not any(history.ending.errors for history in histories)
