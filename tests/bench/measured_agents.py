"""The support agent of the guide with a real OpenAI client: as a first draft, and behind the runtime."""

import sys
from contextlib import suppress
from importlib import import_module
from unittest.mock import patch

import openai
from tests.frameworks.example_agents import EXAMPLES

from sagaproof.saga import CallableDesk, Runtime, SqliteJournal

with patch.object(sys, "path", [str(EXAMPLES), *sys.path]):
    api, declared = import_module("support_api"), import_module("support_tools")

TOOLS = [declared.read_order, declared.issue_credit, declared.set_status, declared.reply]


def set_up(world):
    world.crm.add_contact("cus_7", email="ada@example.com")
    world.billing.add_customer("cus_7")
    world.crm.add_order("4921", total="2500.00", contact="cus_7")
    world.crm.add_ticket("9104", order="4921")


def functions(call):
    def read_order(order: str):
        """Read an order."""
        return call("read_order", {"order": order})

    def issue_credit(customer: str, amount: int):
        """Credit a customer."""
        return call("issue_credit", {"customer": customer, "amount": amount})

    def set_status(ticket: str, status: api.Status):
        """Set the status of a ticket."""
        return call("set_status", {"ticket": ticket, "status": status})

    def reply(to: str, text: str):
        """Mail the customer."""
        return call("reply", {"to": to, "text": text})

    return [read_order, issue_credit, set_status, reply]


def first_draft(stack):
    return stack(functions(lambda tool, args: getattr(api, tool)(**args)))


def behind_runtime(stack):
    saga, errors = None, []

    def call(tool, args):
        result = saga.call(tool, args)
        if result.ok:
            return result.value
        errors.append(result.text)
        return {"error": result.text}

    def give_up(reason: str):
        """Undo everything."""
        return saga.give_up(" ".join([*errors[-2:], reason])).status

    run = stack([*functions(call), give_up])

    def entry(prompt):
        nonlocal saga
        errors.clear()
        runtime = Runtime(TOOLS, journal=SqliteJournal(":memory:"), desk=CallableDesk(declared.open_case))
        # An error would make the caller send its message again, to a journal that has forgotten the first.
        with suppress(openai.APIError), runtime.start("ticket-9104") as saga:
            run(prompt)
        return saga.ending

    return entry
