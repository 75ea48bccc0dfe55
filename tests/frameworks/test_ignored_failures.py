"""A tool is not blamed for a failure that its model ignores, but still for whatever it leaves behind."""

import logging
import sqlite3
from contextlib import closing, suppress
from itertools import combinations

import httpx
import pytest
from mcp.server import MCPServer
from mcp.server.mcpserver.exceptions import ToolError
from tests.frameworks.api_agents import chat_loop
from tests.frameworks.test_tool_table import (
    create,
    create_and_name_it,
    create_and_tag,
    create_quietly,
    problems,
    rename,
    result_of,
    server_of,
)
from tests.rest.support import URL, send

from sagaproof import AgentMachine, Script, ToolCall, agents, database, rest
from sagaproof._api.failure import failure_text
from sagaproof._model.plan import Plan
from sagaproof.machine import IfFailed

pytestmark = pytest.mark.integration


def create_or_clean_up() -> str:
    contact = create()
    try:
        return send("POST", "/tags", contact=contact)["id"]
    except httpx.HTTPError:
        send("DELETE", f"/contacts/{contact}")
        raise


@pytest.mark.parametrize(
    ("tool", "plan", "expected"),
    [
        (create_and_name_it, "shop.create_contact.1=lost", []),
        (create_and_name_it, "shop.update_tag.1=503", []),
        (create_or_clean_up, "shop.create_tag.1=503", []),
        (create, "shop.create_contact.1=late-end", []),
        (create_and_tag, "shop.create_tag.1=503", ["missing-compensation"]),
        (create_quietly, "shop.create_contact.1=503", ["agent-misinformed"]),
    ],
)
def test_a_server_is_not_blamed_if_the_model_ignores_a_failure_that_it_was_told_of(tool, plan, expected):
    assert problems_of_script(server_of(tool), going_on(tool), plan, level="standard") == expected


def problems_of_script(agent, script, plan, systems=(), level="basic"):
    attributes = {"agent": agent, "systems": [rest(URL), *systems], "options": {"level": level}}
    with type("Machine", (AgentMachine,), attributes)._trials() as trials:
        return [kind.problem for kind in trials.of(script, Plan.parse(plan)).problems]


def going_on(tool):
    return Script("goes on", (ToolCall(tool.__name__, {}, "c1", IfFailed.GO_ON),))


def test_an_update_that_is_repeated_for_a_lost_result_is_no_compensation():
    plan = "agent.mcp_result.1=result-lost,shop.update_contact.2=422"
    assert problems_of_script(server_of(rename), going_on(rename), plan) == []


def test_a_tool_is_not_half_done_if_the_retry_of_its_rejected_call_succeeds():
    call = ToolCall("create_and_tag", {}, "c1")
    script = Script("retries", (call._replace(if_failed=(call._replace(call_id="c2"),)),), give_up_after=1)
    assert problems_of_script(server_of(create_and_tag), script, "shop.create_contact.1=422") == []


def test_a_retry_that_meets_the_same_fault_is_not_stuck():
    call = ToolCall("create_and_name_it", {}, "c1")
    script = Script("retries", (call._replace(if_failed=(call._replace(call_id="c2"),)),))
    assert problems_of_script(server_of(create_and_name_it), script, "shop.update_tag.1=503/all") == []


class Leads:
    """Tools that keep rows of their own beside a contact at a vendor."""

    def __init__(self, path):
        self.path = path
        self.has_failed = False

    def execute(self, *statements):
        with closing(sqlite3.connect(self.path)) as connection, connection:
            for statement in statements:
                connection.execute(statement)

    def add(self, clean_up):
        self.execute("INSERT INTO leads VALUES ('kim')", "INSERT INTO visits VALUES ('kim')")
        try:
            return create()
        except httpx.HTTPError:
            self.has_failed = True
            self.execute(*clean_up)
            raise

    def add_lead(self) -> str:
        return self.add(["DELETE FROM leads", "DELETE FROM visits"])

    def add_lead_and_forget_its_visit(self) -> str:
        return self.add(["DELETE FROM leads"])

    def add_partner(self) -> str:
        self.execute("INSERT INTO leads VALUES ('lee')")
        return "added"

    def add_partner_and_stranger(self) -> str:
        if self.has_failed:
            self.execute("INSERT INTO leads VALUES ('max')")
        return self.add_partner()

    def add_no_partner(self) -> str:
        return "added" if self.has_failed else self.add_partner()

    def give_up(self) -> str:
        return "escalated"


@pytest.fixture
def path(tmp_path):
    path = tmp_path / "leads.db"
    Leads(path).execute(
        "CREATE TABLE leads (name TEXT PRIMARY KEY)", "CREATE TABLE visits (name TEXT PRIMARY KEY)"
    )
    return path


def leads_server(path, *names):
    def build():
        server, leads = MCPServer("crm"), Leads(path)
        for name in names:
            server.add_tool(getattr(leads, name))
        return server

    return agents.mcp(build)


@pytest.mark.parametrize("others", [(), ("give_up",)])
@pytest.mark.parametrize("fault", ["503", "lost"])
def test_the_model_may_finish_after_a_tool_has_removed_its_own_rows(others, fault, path):
    server, plan = leads_server(path, "add_lead", *others), f"shop.create_contact.1={fault}"
    assert problems_of_script(server, going_on(Leads.add_lead), plan, [database(path)]) == []


@pytest.mark.parametrize("fault", ["503", "lost"])
@pytest.mark.parametrize("name", ["add_partner", "add_partner_and_stranger", "add_no_partner"])
def test_the_rows_of_the_next_tool_are_still_compared(name, fault, path):
    script = Script("goes on", (*going_on(Leads.add_lead).calls, ToolCall(name, {}, "c2")))
    server, plan = leads_server(path, "add_lead", name), f"shop.create_contact.1={fault}"
    found = problems_of_script(server, script, plan, [database(path)])
    assert bool(found) == (name != "add_partner")


@pytest.mark.sampled(1)
@pytest.mark.parametrize("name", ["add_lead", "add_lead_and_forget_its_visit"])
def test_a_machine_finds_a_clean_up_that_leaves_a_row(name, path):
    options = {"level": "basic", "faults": 1}
    scenario = result_of(leads_server(path, name), systems=[rest(URL), database(path)], options=options)
    left = [one for one in scenario.findings if one.check == "rows-match-outcome"]
    assert bool(left) == (name != "add_lead")


def create_by_key(idempotency_key: str) -> str:
    return send("POST", "/contacts", idempotency_key=idempotency_key)["id"]


def create_and_say_what_is_left(idempotency_key: str) -> str:
    contact = f"with the key {idempotency_key}"
    try:
        contact = create_by_key(idempotency_key)
        return send("PUT", "/tags/vip", contact=contact)["id"]
    except httpx.HTTPError as error:
        logging.getLogger("crm").exception("create_contact %s may lack its update_tag", contact)
        raise ToolError(f"the contact {contact} may exist without its tag: {error!r}") from error


@pytest.mark.parametrize("plan", ["shop.update_tag.2=503", "shop.create_contact.2=lost"])
def test_an_update_may_find_its_value_in_place_because_an_earlier_tool_has_failed(plan):
    tool, keys = create_and_say_what_is_left, ("first", "second", "first")
    calls = (
        ToolCall(tool.__name__, {"idempotency_key": key}, f"c{n}", IfFailed.GO_ON)
        for n, key in enumerate(keys)
    )
    assert problems_of_script(server_of(tool), Script("goes on", tuple(calls)), plan) == []


def rename_twice_if_need_be() -> str:
    with suppress(httpx.TransportError):
        return rename()
    return rename()


CORRECT = [rename, rename_twice_if_need_be, create_by_key, create_and_say_what_is_left]


@pytest.mark.sampled(1)
@pytest.mark.parametrize("is_server", [True, False])
@pytest.mark.parametrize("tools", list(combinations(CORRECT, 2)))
def test_correct_tools_have_no_problem_of_their_own_whatever_the_model_does(tools, is_server):
    agent = server_of(*tools) if is_server else agents.model_api(chat_loop(tools))
    scenario = result_of(agent, "standard", accept={"no-rollback": "each tool stands alone"})
    assert set(problems(scenario)) <= {"no-rollback"}, failure_text(scenario)
    assert (scenario.level, scenario.cells.skipped) == ("standard", 0)
