"""A machine says which tools it could not test, and why nothing had an effect."""

import sqlite3
from contextlib import closing

import httpx
import pytest
from hypothesis import Verbosity, settings
from tests.frameworks.api_agents import chat_loop, langchain_agent
from tests.frameworks.test_discovery import add_rows, credit, machine_of, result_of
from tests.frameworks.test_model_api import forced_credit, until_done
from tests.messages import assert_message, raises_message

from sagaproof import agents, database, observed, write
from sagaproof._api.machine_results import RESULTS, VacuousMachine


@pytest.fixture(autouse=True)
def _no_results_left():
    yield
    RESULTS.clear()


class Vouchers:
    def keep(self, reason):
        return {"id": reason}


def issue_voucher() -> dict:
    return Vouchers().keep("delay")


def goodwill() -> dict:
    return Vouchers().keep("goodwill")


def calculate_refund() -> int:
    return 100


def ticket_status() -> str:
    return httpx.get("https://crm.test/tickets/9104").text


def web_search() -> str:
    return httpx.post("https://search.test/", json={}).text


def machine_with(*functions, **body):
    return machine_of(agents.model_api(chat_loop(functions)), **body)


@pytest.mark.parametrize(
    "entry", [forced_credit, lambda prompt: until_done(prompt, [])], ids=["forced", "done"]
)
def test_a_required_call_leaves_no_tool_untested(entry):
    assert not result_of(machine_of(agents.model_api(entry), set_up=staticmethod(add_rows)))["unchecked"]


def test_only_tools_that_may_write_unseen_are_gaps():
    tools = (credit, issue_voucher, goodwill, calculate_refund, ticket_status, web_search)
    gaps = result_of(machine_with(*tools, set_up=staticmethod(add_rows)))["unchecked"]
    assert gaps.keys() == {"the tool issue_voucher", "the tool goodwill", "the tool web_search"}
    assert_message(gaps["the tool issue_voucher"], "issue_voucher")
    assert_message(gaps["the tool goodwill"], "goodwill", "`systems`")
    assert_message(gaps["the tool web_search"], "search.test")


def test_writes_to_memory_are_named_and_the_advice_makes_them_effects():
    with raises_message(
        VacuousMachine, "issue_voucher, goodwill", "observed(store", varying=r"\d+(?= examples)"
    ):
        result_of(machine_with(issue_voucher, goodwill))
    result = result_of(machine_with(goodwill, systems=[observed(Vouchers, writes=[write("keep")])]))
    assert result["write_tools"]["goodwill"]["effects"] > 0
    assert result["unchecked"] == {}


def test_agent_that_only_reads_is_not_advised_to_declare_services(tmp_path):
    def vacancies() -> list:
        with closing(sqlite3.connect(tmp_path / "rooms.db")) as connection:
            return connection.execute("select * from rooms").fetchall()

    with closing(sqlite3.connect(tmp_path / "rooms.db")) as connection:
        connection.execute("create table rooms (id integer primary key)")
    with raises_message(VacuousMachine, varying=r"\d+(?= examples)") as caught:
        result_of(machine_with(vacancies, systems=[database(tmp_path / "rooms.db")]))
    assert "observed" not in str(caught.value)


def test_tool_with_an_undeclared_write_is_a_gap_that_has_the_line_to_add():
    def app(_environment, start):
        start("200 OK", [("Content-Type", "application/json")])
        return [b'{"id": "7"}']

    def add_hold() -> str:
        return httpx.post("https://shop.test/holds").text

    def add_note() -> str:
        return httpx.post("https://shop.test/notes").text

    shop = observed("https://shop.test", app=app, writes=[write("POST /holds")])
    result = result_of(machine_with(add_note, add_hold, systems=[shop]))
    assert result["write_tools"]["add_hold"]["effects"] > 0
    assert_message(result["unchecked"]["the tool add_note"], 'write("POST /notes")')


def test_call_whose_exception_ends_the_run_counts_as_one_without_effect():
    def close_account() -> str:
        """Close the account."""
        raise PermissionError("not the owner")

    agent = agents.model_api(langchain_agent([credit, close_account]))
    result = result_of(machine_of(agent, set_up=staticmethod(add_rows)))
    assert result["write_tools"]["close_account"]["calls"] > 0
    assert_message(result["unchecked"]["the tool close_account"], "PermissionError: not the owner")


@pytest.mark.parametrize("verbosity", [Verbosity.normal, Verbosity.verbose])
def test_run_prints_the_regression_test_only_if_verbose(verbosity):
    machine = machine_with(credit, set_up=staticmethod(add_rows), accept={})
    how = settings(
        max_examples=1, stateful_step_count=2, database=None, derandomize=True, verbosity=verbosity
    )
    with pytest.raises(AssertionError, match="no-rollback") as caught:
        machine.run(how)
    assert ("def test_no_rollback" in str(caught.value)) == (verbosity is Verbosity.verbose)
