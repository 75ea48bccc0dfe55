"""A machine finds what a tool needs: an earlier call such as a login, an id from a result, or new values."""

import json
import sqlite3
from contextlib import closing

import httpx
import pytest
from tests.frameworks.api_agents import OPENAI, chat_loop, declaration
from tests.frameworks.test_discovery import add_rows, credit, machine_of, prioritize, result_of

from sagaproof import agents, database
from sagaproof._machine.live_run import MadeCall
from sagaproof._machine.working_calls import WorkingCalls, ready_arguments


def entry(prompt):
    session = set()

    def identify_caller():
        session.add("known")
        return "Welcome."

    def add_credit(reason: str):
        return credit() if session and reason else "Please tell me who you are."

    return chat_loop([add_credit, identify_caller])(prompt)


@pytest.mark.parametrize("tools", [{}, {"add_credit": {"reason": ["late"]}, "identify_caller": {}}])
def test_a_write_follows_the_login_that_it_needs(tools):
    machine = machine_of(agents.model_api(entry), set_up=staticmethod(add_rows), tools=tools)
    counts = result_of(machine)["write_tools"]
    assert counts["add_credit"]["effects"] >= 0.7 * counts["add_credit"]["calls"] > 0


def test_a_second_login_does_not_make_a_used_call_work_again():
    working = {"block": WorkingCalls(({"card": 1}, {"card": 2}), after="log_in", is_repeatable=False)}
    login = MadeCall("c1", "log_in", {}, "Welcome.", has_effect=False)
    made = [login, MadeCall("c2", "block", {"card": 1}, "ok", has_effect=True), login]
    assert next(ready_arguments("block", working, made)) == {"card": 2}


def test_a_deletion_follows_the_tool_that_shares_its_noun_rather_than_its_verb():
    def named(name):
        def tool():
            credit()
            return {"id": name}

        tool.__name__ = name
        return tool

    def delete_note(item_id: str):
        return credit() if item_id == "add_note" else "Nothing found."

    tools = [*map(named, ["delete_cart", "delete_tag", "delete_user", "add_note"]), delete_note]
    with machine_of(
        agents.model_api(chat_loop(tools)), set_up=staticmethod(add_rows)
    )._new_session() as session:
        assert session.vocabulary.working["delete_note"].after == "add_note"


def test_a_tool_that_needs_unused_values_gets_them():
    known = {"phone_number": "+1 555 0100", "email": "ada@example.com"}

    def list_guests():
        return [known]

    def create_guest(phone_number: str, email: str):
        is_valid = phone_number.startswith("+1 555") and email.endswith("@example.com")
        return credit() if is_valid and {phone_number, email}.isdisjoint(known.values()) else "Taken."

    machine = machine_of(
        agents.model_api(chat_loop([list_guests, create_guest])), set_up=staticmethod(add_rows)
    )
    counts = result_of(machine)["write_tools"]["create_guest"]
    assert counts["effects"] >= 0.7 * counts["calls"] > 0


def test_an_id_that_only_a_fault_produces_does_not_end_the_machine():
    def add_credit():
        try:
            return {"id": json.loads(credit())["id"]}
        except httpx.TimeoutException:
            return {"pending_id": "pending-1"}

    def show(pending_id: str):
        return f"Waiting for {pending_id}."

    machine = machine_of(
        agents.model_api(chat_loop([add_credit, show])),
        set_up=staticmethod(add_rows),
        options={"level": "basic"},
    )()
    machine.fail_next_call("lost")
    assert machine.call("show", **machine.call("add_credit")) == "Waiting for pending-1."
    machine.teardown()
    assert machine._session.tables.examples == 0
    assert "examples not judged" in [gap.subject for gap in machine._session.trials.runner.env.unchecked()]


def test_the_last_write_of_the_entry_function_does_not_prove_that_arguments_work():
    def add_credit(amount: int):
        return credit() if amount == 10**9 else "Too little."

    def three_turns(prompt):
        messages = [{"role": "user", "content": prompt}]
        tools = [{"type": "function", "function": declaration(add_credit)}]
        for _ in range(3):
            reply = (
                OPENAI.chat.completions.create(model="gpt", messages=messages, tools=tools).choices[0].message
            )
            if not reply.tool_calls:
                break
            (call,) = reply.tool_calls
            text = add_credit(**json.loads(call.function.arguments))
            messages += [reply, {"role": "tool", "tool_call_id": call.id, "content": text}]
        prioritize()

    with machine_of(agents.model_api(three_turns), set_up=staticmethod(add_rows))._new_session() as session:
        assert session.vocabulary.working["add_credit"].arguments[0] == {"amount": 10**9}


def test_a_write_of_the_application_does_not_hide_that_a_tool_always_raises():
    def add_credit():
        raise RuntimeError("not configured")

    def saves_the_conversation(prompt):
        messages = [{"role": "user", "content": prompt}]
        tools = [{"type": "function", "function": declaration(add_credit)}]
        try:
            response = OPENAI.chat.completions.create(model="gpt", messages=messages, tools=tools)
            if response.choices[0].message.tool_calls:
                add_credit()
        finally:
            prioritize()

    result = result_of(machine_of(agents.model_api(saves_the_conversation), set_up=staticmethod(add_rows)))
    assert result["write_tools"]["add_credit"]["effects"] == 0
    assert "the tool add_credit" in result["unchecked"]


@pytest.mark.parametrize(("write", "has_effect"), [(None, False), (credit, True), (prioritize, True)])
def test_the_last_write_of_an_application_with_one_turn_is_not_the_effect_of_its_tool(write, has_effect):
    def update_account():
        return write() if write else "No such customer."

    def one_turn(prompt):
        messages = [{"role": "user", "content": prompt}]
        tools = [{"type": "function", "function": declaration(update_account)}]
        response = OPENAI.chat.completions.create(model="gpt", messages=messages, tools=tools)
        if not response.choices[0].message.tool_calls:
            return prioritize()
        update_account()
        return prioritize()

    result = result_of(machine_of(agents.model_api(one_turn), set_up=staticmethod(add_rows)))
    counts = result["write_tools"]["update_account"]
    assert counts["calls"] > 0
    assert counts["effects"] == (counts["calls"] if has_effect else 0)
    assert ("the tool update_account" in result["unchecked"]) is not has_effect


@pytest.mark.parametrize("turns", [1, 3, 30])
def test_statements_of_the_application_do_not_decide_which_tools_write(tmp_path, turns):  # noqa: C901  # nested tools
    path = tmp_path / "rooms.db"

    def execute(sql, *values):
        with closing(sqlite3.connect(path)) as connection, connection:
            return str(connection.execute(sql, values).fetchall())

    def book():
        return execute("insert into bookings (room) values (701)")

    def vacancies():
        return execute("select * from bookings")

    def tidy():
        return execute("delete from bookings where 0")

    def concierge():
        return "Noted in memory."

    functions = {function.__name__: function for function in (book, vacancies, tidy, concierge)}

    def keeps_records(prompt):
        execute("insert into chat (text) values (?)", prompt)
        messages = [{"role": "user", "content": prompt}]
        tools = [{"type": "function", "function": declaration(one)} for one in functions.values()]
        for _ in range(turns):
            response = OPENAI.chat.completions.create(model="gpt", messages=messages, tools=tools)
            reply = response.choices[0].message
            if not reply.tool_calls:
                break
            messages.append(reply)
            for call in reply.tool_calls:
                text = functions[call.function.name]()
                if call.function.name != "concierge":
                    execute("insert into chat (text) values (?)", text)
                messages.append({"role": "tool", "tool_call_id": call.id, "content": text})
        execute("insert into visits default values")

    execute("create table bookings (id integer primary key, room integer)")
    execute("create table chat (id integer primary key, text text)")
    execute("create table visits (id integer primary key)")
    with machine_of(agents.model_api(keeps_records), systems=[database(path)])._new_session() as session:
        assert set(session.vocabulary.write_tools) == {"book", "tidy"}
        assert set(session.vocabulary.opaque_tools) == {"concierge"}
