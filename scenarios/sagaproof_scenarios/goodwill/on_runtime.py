"""Three async tools, and the runtime that dispatches them."""

from typing import Any, Final

from sagaproof import World
from sagaproof.saga import AsyncRuntime, AsyncSaga, CallableDesk, tool
from sagaproof_scenarios.keyed_api import AsyncKeyedApi

__all__ = ["recover", "start"]

SAGA: Final = "goodwill-9104"
_API: Final = AsyncKeyedApi()


def start(world: World) -> AsyncSaga:
    """Start a new saga."""
    return _runtime(world).start(SAGA)


async def recover(world: World) -> AsyncSaga:
    """Resume the saga from its journal after a crash."""
    return await _runtime(world).resume(SAGA)


def _runtime(world: World) -> AsyncRuntime:
    tools = [issue_credit, book, reply]
    return AsyncRuntime(tools, journal=world.journal, desk=CallableDesk(_API.open_case))


@tool(effect="compensable", ref="id", **_API.undo_options("billing", "issue_credit"))
async def issue_credit(customer: str, amount: int, *, key: str) -> dict[str, Any]:
    """Credit a customer with an amount in cents."""
    body = {"customer": customer, "amount": amount, "reason": "goodwill"}
    return await _API.send("POST", "billing", "/credits", body, key)


@tool(effect="compensable", ref="id", **_API.undo_options("ledger", "post_transfer"))
async def book(amount: int, *, key: str) -> dict[str, Any]:
    """Move an amount in cents from goodwill to receivables."""
    body = {"debit": "goodwill", "credit": "receivables", "amount": amount}
    return await _API.send("POST", "ledger", "/transfers", body, key)


@tool(effect="irreversible", **_API.fence_options("mail", "send"))
async def reply(to: str, text: str, *, key: str) -> dict[str, Any]:
    """Email the customer. This is irreversible, so it comes last."""
    body = {"to": to, "subject": "A credit for you", "body": text}
    return await _API.send("POST", "mail", "/messages", body, key)
