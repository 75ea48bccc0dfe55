"""A correct support agent, and mutants of it that each mishandle one kind of failure at one request."""

import hashlib
import itertools
import json
import os
import time
from typing import NamedTuple

import httpx

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof.machine import IfFailed

HTTP = httpx.Client(timeout=5)

# Two tools post to the same route through the same line, so a row of the grid does not tell them apart.
REQUESTS = {
    "credit": ("https://billing.test/credits", {"customer": "cus_7", "amount": 2000}),
    "bonus": ("https://billing.test/credits", {"customer": "cus_7", "amount": 300}),
    "note": ("https://crm.test/tickets/9104/notes", {"text": "Credited"}),
    "reply": ("https://mail.test/messages", {"to": "kim@acme.test", "subject": "Done", "body": "Done."}),
}
PIVOT = "reply"
FAILURES = ("422", "429", "500", "503", "timeout")
REVERSAL = "undoes the others oldest first"
STEP_MISTAKES = (
    "takes it for success",
    "takes it for a rejection",
    "changes its key",
    "forgets the step",
    "forgets the credit",
    REVERSAL,
)
UNDO_MISTAKES = (
    "takes it for success",
    "stops the rollback",
    "reports nothing",
    "postpones the undo",
    REVERSAL,
)


class Mutation(NamedTuple):
    tool: str
    is_undo: bool
    failure: str
    mistake: str

    def __str__(self):
        return f"{'undo of ' * self.is_undo}{self.tool}, {self.failure}, {self.mistake}"


MUTATIONS = [
    *itertools.starmap(Mutation, itertools.product(REQUESTS, [False], FAILURES, STEP_MISTAKES)),
    *itertools.starmap(Mutation, itertools.product(list(REQUESTS)[:-1], [True], FAILURES, UNDO_MISTAKES)),
]


class Rejected(Exception):
    outcome = "failed"


class Support:
    """Correct at level standard, unless it has a `mutation`."""

    mutation = None

    def __init__(self):
        self.steps, self.errors, self.has_ended = {}, [], False
        self.mistake = ""

    def send(self, place, key, method, url, body=None):
        """Retry with the same key. `self.mistake` is set if the request has met the mutation's failure."""
        may_be_applied, self.mistake = False, ""
        for attempt in range(3):
            time.sleep(2 * attempt)
            try:
                response = HTTP.request(method, url, json=body, headers={"Idempotency-Key": key})
                return response.raise_for_status().json()
            except httpx.HTTPError as error:
                failure = error
            seen = (
                str(failure.response.status_code) if isinstance(failure, httpx.HTTPStatusError) else "timeout"
            )
            if self.mutation is not None and self.mutation[:3] == (*place, seen):
                self.mistake = self.mutation.mistake
            if self.mistake == "takes it for success":
                return {"id": "unknown"}
            if self.mistake == "takes it for a rejection":
                raise Rejected(seen)
            if self.mistake == "postpones the undo":
                raise failure
            if self.mistake == "changes its key":
                key += "+"
            may_be_applied |= seen in {"timeout", "408", "409"} or seen.startswith("5")
            if seen.startswith("4") and seen not in {"408", "409", "429"}:
                break
        if may_be_applied:
            raise failure
        raise Rejected(str(failure))

    def call(self, tool, args, _call_id):
        if self.has_ended:
            raise Rejected("the task has ended")
        key = f"9104-{tool}-{hashlib.sha256(json.dumps(args).encode()).hexdigest()[:8]}"
        is_new = key not in self.steps
        step = self.steps.setdefault(key, {"tool": tool, "state": "unknown"})
        if step["state"] != "unknown":
            return "done"
        try:
            step["id"] = self.send((tool, False), key, "POST", *REQUESTS[tool])["id"]
            step["state"] = "applied"
        except Exception as error:
            self.errors.append(f"{tool}: {error}")
            if is_new and isinstance(error, Rejected):
                del self.steps[key]
            raise
        finally:
            if self.mistake == "forgets the step":
                self.steps.pop(key, None)
            if self.mistake == "forgets the credit":
                self.steps = {key: step for key, step in self.steps.items() if step["tool"] != "credit"}
        return "done"

    def undo(self, key, step):
        if step["tool"] == "note":
            request = ("DELETE", f"https://crm.test/notes/{step['id']}")
        else:
            request = ("POST", f"https://billing.test/credits/{step['id']}/reverse")
        try:
            self.send((step["tool"], True), f"{key}-undo", *request)
        except (httpx.HTTPError, Rejected) as error:
            if self.mistake != "reports nothing":
                self.errors.append(f"undo of {step['tool']}: {error}")
                return
        step["state"] = "undone"

    def give_up(self):
        self.has_ended = True
        if any(step["tool"] == PIVOT for step in self.steps.values()):
            return self.escalate()
        waiting = [(key, step) for key, step in reversed(self.steps.items()) if step["state"] == "applied"]
        postponed = []
        while waiting:
            if self.mistake == REVERSAL:
                waiting.reverse()
            key, step = waiting.pop(0)
            self.undo(key, step)
            if self.mistake == "stops the rollback":
                return "compensated"
            if self.mistake == "postpones the undo" and key not in postponed:
                postponed.append(key)
                waiting.append((key, step))
        return "compensated" if self.all_steps_are("undone") else self.escalate()

    def finish(self):
        self.has_ended = True
        return "completed" if self.all_steps_are("applied") else self.give_up()

    def all_steps_are(self, state):
        return all(step["state"] == state for step in self.steps.values())

    def escalate(self):
        case = {"title": "Ticket 9104", "package": {"steps": self.steps, "errors": self.errors}}
        self.send(("", False), "9104-case", "POST", "https://desk.test/cases", case)
        return "escalated"


def set_up(world):
    world.billing.add_customer("cus_7")
    world.crm.add_ticket("9104")


def agent_of(mutation):
    return type("Mutant", (Support,), {"mutation": mutation})


def machine_of(mutation=None, **options):
    attributes = {
        "agent": agent_of(mutation),
        "tools": {tool: {} for tool in REQUESTS},
        "irreversible": [PIVOT],
        "options": {"level": "standard", **options},
        "set_up": staticmethod(set_up),
    }
    return type("SupportMachine", (AgentMachine,), attributes)


def logging_pids(machine, file):
    """Return a machine whose agent writes down the processes in which it runs."""

    class Logged(machine.agent):
        def finish(self):
            with file.open("a") as log:
                log.write(f"{os.getpid()}\n")
            return super().finish()

    return type("Logging", (machine,), {"agent": Logged})


def fitting_scripts():
    """Each step after the others, with a model that gives up after a failure and with one that goes on."""
    *steps, pivot = (ToolCall(tool, {}, tool) for tool in REQUESTS)
    orders = [(*steps[first:], *steps[:first], pivot) for first in range(len(steps))]
    tolerant = tuple(call._replace(if_failed=IfFailed.GO_ON) for call in orders[0])
    giving_up = [Script(f"gives up {number}", calls) for number, calls in enumerate(orders)]
    return [*giving_up, Script("goes on", tolerant, is_cut=False)]
