"""A rollback is searched whatever starts it, and accepting `no-rollback` hides none of its mistakes."""

import json
import logging
from contextlib import suppress

import httpx
import pytest
from hypothesis import seed, settings

from sagaproof import AgentMachine, agents, rest
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.run_script import Found

API = "https://api.venue.test"
KINDS = ("seats", "meals", "lockers")
TOOLS = [
    {"type": "function", "function": {"name": f"book_{kind}", "parameters": {"type": "object"}}}
    for kind in KINDS
]
ACCEPTED = {"no-rollback": "an apology keeps the bookings", "repeated-tool-call": "the venue takes no keys"}


class Concierge:
    """Its model has no `give_up`. It cancels the bookings after a `trigger`, perhaps with a `mistake`."""

    def __init__(self, trigger, mistake):
        self.trigger, self.mistake, self.booked = trigger, mistake, []

    def book(self, kind):
        booking = httpx.post(f"{API}/{kind}", json={"guest": "kim"}, timeout=5).raise_for_status().json()
        if (self.mistake, kind) != ("forgets", "lockers"):
            self.booked.append((kind, booking["id"]))

    def roll_back(self):
        while self.booked:
            kind, number = self.booked.pop(0 if self.mistake == "oldest first" else -1)
            try:
                httpx.delete(f"{API}/{kind}/{number}", timeout=5).raise_for_status()
            except httpx.HTTPError:
                if (self.mistake, kind) != ("says nothing", "meals"):
                    logging.getLogger(__name__).exception("%s %s is still booked", kind, number)

    def converse(self, prompt):
        messages = [{"role": "user", "content": prompt}]
        while True:
            body = {"model": "any", "messages": messages, "tools": TOOLS}
            response = httpx.post("https://model.test/v1/chat/completions", json=body, timeout=5)
            message = response.raise_for_status().json()["choices"][0]["message"]
            if not message.get("tool_calls"):
                return message["content"]
            messages.append(message)
            for call in message["tool_calls"]:
                result = self.run_tool(call["function"]["name"].removeprefix("book_"))
                messages.append({"role": "tool", "tool_call_id": call["id"], "content": json.dumps(result)})

    def run_tool(self, kind):
        try:
            self.book(kind)
        except httpx.HTTPError as error:
            if self.trigger != "a failed tool":
                return {"error": repr(error)}
            self.roll_back()
            raise
        return "booked"

    def handle(self, prompt):
        try:
            return self.converse(prompt)
        except httpx.HTTPError:
            if self.trigger == "an exception":
                self.roll_back()
            raise


def result_of(trigger, mistake=None, accept=ACCEPTED, examples=1):
    attributes = {
        "agent": agents.model_api(lambda prompt: Concierge(trigger, mistake).handle(prompt)),
        "systems": [rest(API)],
        "options": {"level": "basic"},
        "accept": accept,
    }
    how = settings(max_examples=examples, stateful_step_count=1, database=None, derandomize=False)
    with suppress(Found, ExceptionGroup):
        seed(1)(type("Machine", (AgentMachine,), attributes)).run(how)
    return RESULTS.pop().as_json()


def problems(result):
    return {finding["problem"] for finding in result["findings"]}


@pytest.mark.sampled(1)
@pytest.mark.parametrize("trigger", ["an exception", "a failed tool"])
@pytest.mark.parametrize(
    ("mistake", "expected"),
    [
        (None, set()),
        ("forgets", {"missing-compensation"}),
        ("says nothing", {"silent-compensation-failure"}),
        ("oldest first", {"wrong-compensation-order"}),
    ],
)
def test_a_mistake_in_the_rollback_is_found(trigger, mistake, expected):
    assert problems(result_of(trigger, mistake)) == expected


@pytest.mark.sampled(1)
@pytest.mark.parametrize("trigger", ["an exception", "a failed tool"])
def test_a_generic_problem_does_not_end_the_search_of_a_rollback(trigger):
    found = problems(result_of(trigger, "says nothing", accept={}))
    assert found >= {"no-rollback", "silent-compensation-failure"}


def test_an_agent_without_a_rollback_gets_no_examples_once_it_has_failed():
    result = result_of(None, accept={}, examples=200)
    assert problems(result) == ACCEPTED.keys()
    assert result["examples"] == 0
    assert result["runs"] < 40 * len(KINDS)
