"""Pass an operator's decision about an escalation to the runtime, which applies it."""

from contextlib import suppress
from typing import Any, Final

from sagaproof import World
from sagaproof.saga import CallableDesk, Case, Decision, DecisionRefused, Retry, Runtime, Saga, tool
from sagaproof_scenarios.keyed_api import KeyedApi

__all__ = ["recover", "start"]

SAGA: Final = "goodwill-9105"
_API: Final = KeyedApi()
_TWICE: Final = Retry(attempts=2)
"""Few enough that a short outage escalates, and is over when the operator decides."""


def start(world: World) -> Saga:
    """Start a new saga, and subscribe to the operator's decisions."""
    return _runtime(world).start(SAGA)


def recover(world: World) -> Saga:
    """Resume the saga after a crash, and subscribe again."""
    return _runtime(world).resume(SAGA)


def _runtime(world: World) -> Runtime:
    tools = [issue_credit, reply, set_priority]
    runtime = Runtime(tools, journal=world.journal, desk=CallableDesk(_API.open_case))

    def on_resolved(event: dict[str, Any]) -> None:
        """Apply a decision. Events may be late, duplicated or out of order."""
        row = event["data"]
        case = Case.from_json(row["package"])
        with suppress(DecisionRefused):
            runtime.decide(SAGA, _decision(case, row["resolution"]), by="desk", case=case.number)

    world.on_event(on_resolved, "case.resolved")
    return runtime


def _decision(case: Case, resolution: str) -> Decision:
    """Translate the operator's resolution into a `Decision`. "settle" completes the saga if possible.

    After a second escalation or a rejected call, the state is accepted, since a retry would fail again.
    """
    possible = {choice.name: choice for choice in case.choices if choice.is_possible}
    is_refused = any(step.owed and step.outcome == "failed, not applied" for step in case.steps)
    if resolution != "settle" or case.number > 1 or is_refused:
        return Decision.accept(resolution)
    if "go on" in possible:
        return Decision.go_on()
    if "retry" in possible and not possible["retry"].needs_anyway:
        return Decision.retry()
    return Decision.accept(resolution)


@tool(
    effect="compensable",
    ref="id",
    retry=_TWICE,
    undo_retry=_TWICE,
    **_API.undo_options("billing", "issue_credit"),
)
def issue_credit(customer: str, amount: int, *, key: str) -> dict[str, Any]:
    """Credit a customer with an amount in cents."""
    body = {"customer": customer, "amount": amount, "reason": "goodwill"}
    return _API.send("POST", "billing", "/credits", body, key)


@tool(effect="irreversible", **_API.fence_options("mail", "send"))
def reply(to: str, text: str, *, key: str) -> dict[str, Any]:
    """Email the customer."""
    body = {"to": to, "subject": "A credit for you", "body": text}
    return _API.send("POST", "mail", "/messages", body, key)


@tool(effect="convergent", retry=_TWICE)
def set_priority(ticket: str, priority: str, *, key: str) -> dict[str, Any]:
    """Set the priority of a ticket. This is safe to repeat."""
    return _API.send("PUT", "crm", f"/tickets/{ticket}/priority", {"priority": priority}, key)
