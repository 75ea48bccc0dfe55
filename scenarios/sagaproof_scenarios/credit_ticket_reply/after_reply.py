"""A step after the pivot: the note that follows the reply is retried, but never triggers compensation."""

from typing import Any, Final

from sagaproof import World
from sagaproof.saga import CallableDesk, Ending, Runtime, tool
from sagaproof_scenarios.keyed_api import KeyedApi

__all__ = ["reply_and_note"]

_API: Final = KeyedApi()


def reply_and_note(world: World, ticket: str, to: str) -> Ending:
    """Send the reply and add a note, or resume after a crash."""
    runtime = Runtime([reply, note], journal=world.journal, desk=CallableDesk(_API.open_case))
    saga = runtime.resume(f"reply-{ticket}")
    sent = saga.call("reply", {"to": to, "text": "We are on it."}, "reply")
    if not sent.ok:
        return saga.give_up(f"reply: {sent.error}")
    saga.call("note", {"ticket": ticket, "text": "replied"}, "note")
    return saga.finish()  # escalates if the note failed, since the reply is irreversible


@tool(effect="irreversible", **_API.fence_options("mail", "send"))
def reply(to: str, text: str, *, key: str) -> dict[str, Any]:
    """Mail the customer."""
    return _API.send("POST", "mail", "/messages", {"to": to, "subject": "Your ticket", "body": text}, key)


@tool(effect="reversible", ref="id", forward_only=True, **_API.undo_options("crm", "add_note"))
def note(ticket: str, text: str, *, key: str) -> dict[str, Any]:
    """Write a note on a ticket."""
    return _API.send("POST", "crm", f"/tickets/{ticket}/notes", {"text": text}, key)
