"""The same calls as tools of the runtime. All four adapters use these declarations."""

from urllib.parse import quote

import httpx
import support_api as api
from sagaproof.saga import ABSENT, IN_FLIGHT, AsyncRuntime, CallableDesk, Found, NothingToUndo, tool


class ByKey:
    """Looks up, undoes and fences the calls of one operation by their idempotency key."""

    def __init__(self, service, operation):
        self.url = f"https://{service}.test/operations/{operation}"

    def lookup(self, step):
        seen = api.send("GET", f"{self.url}/{quote(step.key, safe='')}")
        if seen["state"] == "applied":
            return Found(seen["answer"])
        return IN_FLIGHT if seen["state"] == "in-flight" else ABSENT

    def undo(self, step):
        try:
            api.send("POST", f"{self.url}/{quote(step.key, safe='')}/undo")
        except httpx.HTTPStatusError as error:
            if '"already_' in error.response.text:
                raise NothingToUndo from error
            raise

    def fence(self, step):
        try:
            self.undo(step)
        except httpx.HTTPStatusError as error:
            if '"irreversible"' in error.response.text:
                return self.lookup(step)  # it had arrived
            raise
        return None


CREDIT = ByKey("billing", "issue_credit")
STATUS = ByKey("crm", "set_ticket_status")
MAIL = ByKey("mail", "send")


@tool(effect="read")
def read_order(order: str):
    """Read an order, with its customer and their address."""
    return api.read_order(order)


@tool(effect="compensable", undo=CREDIT.undo, undo_by_key=True, lookup=CREDIT.lookup, ref="id")
def issue_credit(customer: str, amount: int, *, key: str):
    """Credit a customer with an amount in cents."""
    return api.issue_credit(customer, amount, key)


@tool(effect="reversible", undo=STATUS.undo, undo_by_key=True, lookup=STATUS.lookup)
def set_status(ticket: str, status: api.Status, *, key: str):
    """Set the status of a ticket."""
    return api.set_status(ticket, status, key)


@tool(effect="irreversible", lookup=MAIL.lookup, fence=MAIL.fence)
def reply(to: str, text: str, *, key: str):
    """Mail the customer. This cannot be undone."""
    return api.reply(to, text, key)


def open_case(case, key):
    body = {"title": case.title, "package": case.to_json()}
    return api.send("POST", "https://desk.test/cases", body, key)["id"]


def runtime(journal):
    tools = [read_order, issue_credit, set_status, reply]
    return AsyncRuntime(tools, journal=journal, desk=CallableDesk(open_case))
