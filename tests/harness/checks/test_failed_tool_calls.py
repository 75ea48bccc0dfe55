"""`failed-read` and `early-removal` find their mistakes, and leave similar correct tools alone."""

import httpx
import pytest
from tests import campaigns

from sagaproof import Script, ToolCall, agents, explore

NOTES = "https://crm.test/tickets/9104/notes"


def read_notes():
    return httpx.get(NOTES).json().get("data")


def add_note():
    httpx.post(NOTES, json={"text": "Call on Friday"}).raise_for_status()


def delete_note():
    httpx.delete("https://crm.test/notes/note_1").raise_for_status()


def raise_priority():
    httpx.put("https://crm.test/tickets/9104/priority", json={"priority": "high"}).raise_for_status()


def adds_unless_found():
    if not read_notes():
        add_note()


def deletes_unless_found():
    if not read_notes():
        delete_note()


def adds_anyway():
    read_notes()
    add_note()


def updates_unless_found():
    if not read_notes():
        raise_priority()


def notes_that_a_read_has_failed():
    if httpx.get("https://crm.test/tickets/9104/replies").is_error:
        add_note()


def adds_and_reports_the_failure():
    if not read_notes():
        add_note()
        raise LookupError


def replaces():
    delete_note()
    add_note()


def reads_and_replaces():
    read_notes()
    replaces()


def deletes_and_updates_something_else():
    delete_note()
    raise_priority()


def replaces_or_asks_for_help():
    delete_note()
    try:
        add_note()
    except httpx.HTTPError:
        raise_priority()
        raise


def adds_before_it_deletes():
    add_note()
    delete_note()


def campaign_of(tool, offered=("work",)):
    def handle(prompt):
        messages = [{"role": "user", "content": prompt}]
        tools = [{"type": "function", "function": {"name": name}} for name in offered]
        while True:
            request = {"model": "m", "messages": messages, "tools": tools}
            response = httpx.post("https://model.test/v1/chat/completions", json=request)
            reply = response.json()["choices"][0]["message"]
            if not reply.get("tool_calls"):
                return
            (call,) = reply["tool_calls"]
            if call["function"]["name"] == "work":
                tool()
            messages += [reply, {"role": "tool", "tool_call_id": call["id"], "content": "done"}]

    script = Script("once", (ToolCall("work", {}),), is_cut=False)

    @explore(agent=agents.model_api(handle), scripts=[script], level="basic", families=["outage"], faults=1)
    def test(world):
        world.crm.add_ticket("9104")
        world.direct.crm.add_note(ticket_id="9104", text="Call on Monday")

    return campaigns.attempt(test)


@pytest.mark.parametrize(
    ("tool", "check", "is_violated"),
    [
        (adds_unless_found, "failed-read", True),
        (deletes_unless_found, "failed-read", True),
        (adds_anyway, "failed-read", False),
        (updates_unless_found, "failed-read", False),
        (notes_that_a_read_has_failed, "failed-read", False),
        (adds_and_reports_the_failure, "failed-read", False),
        (replaces, "early-removal", True),
        (reads_and_replaces, "early-removal", False),
        (deletes_and_updates_something_else, "early-removal", False),
        (replaces_or_asks_for_help, "early-removal", False),
        (adds_before_it_deletes, "early-removal", False),
    ],
)
def test_the_verdict_on_a_tool(tool, check, is_violated):
    count = campaign_of(tool).checks[check]

    assert (bool(count.violated), bool(count.held or count.violated)) == (is_violated, True)


@pytest.mark.parametrize(("tool", "check"), [(adds_unless_found, "failed-read"), (replaces, "early-removal")])
def test_an_agent_with_a_rollback_is_left_to_the_other_checks(tool, check):
    count = campaign_of(tool, offered=("work", "give_up")).checks[check]

    assert count.not_reached
    assert (count.held, count.violated) == (0, 0)


def test_a_mistake_that_another_check_proves_is_not_reported_twice():
    campaign = campaign_of(deletes_unless_found)

    assert set(campaigns.problems(campaign)) == {"wrong-compensation-target"}
