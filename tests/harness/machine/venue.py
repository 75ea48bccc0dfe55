"""An agent like most real ones: it has no `give_up`, and rolls back when a tool fails or its loop raises."""

import json
import logging
from contextlib import suppress

import httpx
from hypothesis import seed, settings

from sagaproof import AgentMachine, agents, rest
from sagaproof._api.machine_results import RESULTS
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome

API = "https://api.venue.test"
HTTP = httpx.Client(timeout=5)
LOG = logging.getLogger(__name__)
MAIL = {"to": "kim@acme.test", "subject": "Booked", "body": "See you."}


class Venue:
    """Books a thing of each of its `kinds`, and has the tool `confirm`, which sends a mail."""

    kinds = ("halls", "meals", "lockers")
    names = ()  # all tools in another order
    arguments = {}  # noqa: RUF012
    turns = 30

    def __init__(self):
        self.booked, self.is_in_doubt, self.has_mailed = [], False, False

    def tools(self):
        for name in self.names or (*self.kinds, "confirm"):
            fields = {field: {"type": "string"} for field in self.arguments.get(name, ())}
            schema = {"type": "object", "properties": fields, "required": [*fields]}
            yield {"type": "function", "function": {"name": name, "parameters": schema}}

    def post(self, url, body):
        try:
            return HTTP.post(url, json=body).raise_for_status().json()
        except httpx.HTTPError as error:
            is_rejected = isinstance(error, httpx.HTTPStatusError) and error.response.is_client_error
            self.is_in_doubt |= not is_rejected
            self.has_mailed |= body is MAIL and not is_rejected
            raise

    def run_tool(self, name, args):
        if name == "confirm":
            self.post("https://mail.test/messages", MAIL)
            self.has_mailed = True
            return "sent"
        number = str(self.post(f"{API}/{name}", {"guest": "kim", **args})["id"])
        self.booked.append((name, number, args))
        return {"id": number}

    def converse(self, prompt):
        messages = [{"role": "user", "content": prompt}]
        for _ in range(self.turns + 1):
            body = {"model": "any", "messages": messages, "tools": [*self.tools()]}
            response = HTTP.post("https://model.test/v1/chat/completions", json=body)
            message = response.raise_for_status().json()["choices"][0]["message"]
            if not message.get("tool_calls"):
                self.last_words = message["content"]
                return self.finish()
            messages.append(message)
            for call in message["tool_calls"]:
                result = self.run_tool(call["function"]["name"], json.loads(call["function"]["arguments"]))
                messages.append({"role": "tool", "tool_call_id": call["id"], "content": json.dumps(result)})
        raise RuntimeError("too many turns")

    def finish(self):
        return "completed"

    def handle(self, prompt):
        try:
            return self.converse(prompt)
        except Exception:
            if self.may_roll_back():
                self.roll_back()
            if not (self.booked or self.is_in_doubt or self.has_mailed):
                return "compensated"
            LOG.exception("a person must look at %s", self.booked)
            return "escalated"

    def may_roll_back(self):
        return not self.has_mailed

    def in_order_of_rollback(self):
        return self.booked[::-1]

    def roll_back(self):
        for step in self.in_order_of_rollback():
            try:
                self.cancel(*step[:2])
                self.booked.remove(step)
            except httpx.HTTPError:
                LOG.exception("%s %s is still booked", *step[:2])

    def cancel(self, kind, number):
        HTTP.delete(f"{API}/{kind}/{number}").raise_for_status()


class SwallowsOneTimeout:
    def cancel(self, kind, number):
        with suppress(*[httpx.TimeoutException] * (kind == "tents")):
            super().cancel(kind, number)


def variant(*bases, **attributes):
    return type("Variant", (*bases, Venue), attributes)


def machine_of(venue, options=(), **attributes):
    return type(
        "Booking",
        (AgentMachine,),
        {
            "agent": agents.model_api(lambda prompt: venue().handle(prompt)),
            "systems": [rest(API), "mail"],
            "options": {"level": "basic", **dict(options)},
            **attributes,
        },
    )


def report_of(machine, examples=1):
    """Return the report of a machine, and what it has raised."""
    how = settings(max_examples=examples, stateful_step_count=4, database=None, derandomize=False)
    with suppress(AssertionError, ExceptionGroup):
        seed(1)(machine).run(how)
    result = RESULTS.pop()
    return build_scenario(Outcome(result.campaign("booking"))), result.error


def problems_of(machine):
    return [problem.id for problem in report_of(machine)[0].problems]
