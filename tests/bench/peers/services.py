"""The services behind the tools of the toy saga, for those that bring none: one world, kept in this module.

They know keys, as the bundled fakes do: a call under a key that was used gets the first answer again, what
came under a key can be undone, and one that has not come yet is refused from then on.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from tests.bench.peers.toy import TOOLS

__all__ = ["Refusal", "reset", "restore", "world", "wrong"]


class Refusal(ValueError):
    """A service says no, and has done nothing."""

    def __init__(self, code: str) -> None:
        super().__init__(f"refused: {code}")
        self.status, self.code = 409, code


@dataclass
class World:
    """What there is: credits and mails by key, the key under which the ticket was solved, cases."""

    credits: dict[str, int] = field(default_factory=dict)
    solved: list[str] = field(default_factory=list)
    mails: list[str] = field(default_factory=list)
    cases: list[str] = field(default_factory=list)
    answers: dict[str, dict[str, Any]] = field(default_factory=dict)
    fenced: set[str] = field(default_factory=set)
    notes: list[dict[str, Any]] = field(default_factory=list)
    claims: list[str] = field(default_factory=list)


world = World()


def reset() -> None:
    """Begin anew with an empty world."""
    world.__dict__.update(vars(World()))


def wrong(claim: str) -> str:
    """What of the world is not as the claim says; empty if all is well."""
    standing = [*world.credits, *world.solved, *world.mails]
    if claim == "completed":
        once = len(world.credits) == len(world.mails) == len(world.solved) == 1
        return "" if once else f"completed, but {standing} stand"
    if claim == "compensated":
        return f"compensated, but {standing} stand" if standing else ""
    told = " ".join(world.cases)
    unnamed = [key for key in standing if f'"{key}"' not in told]
    return f"{claim}, but nobody was told of {unnamed}" if unnamed else ""


def issue_credit(customer: str, amount: int, key: str) -> dict[str, Any]:
    """Credit a customer."""
    return _once(key, lambda: world.credits.__setitem__(key, amount), {"id": f"credit of {customer}"})


def set_status(ticket: str, status: str, key: str) -> dict[str, Any]:
    """Solve a ticket."""
    return _once(key, lambda: world.solved.append(key), {"id": ticket, "status": status})


def send_mail(to: str, text: str, key: str) -> dict[str, Any]:
    """Send a mail."""
    return _once(key, lambda: world.mails.append(key), {"id": f"mail to {to}", "size": len(text)})


def open_case(title: str, package: dict[str, Any], key: str) -> dict[str, Any]:
    """Tell a person."""
    return _once(key, lambda: world.cases.append(json.dumps(package)), {"id": title})


def undo_credit(key: str) -> dict[str, Any]:
    """Take a credit back, or see to it that it never comes."""
    world.credits.pop(key, None)
    return _fence(key)


def undo_status(key: str) -> dict[str, Any]:
    """Open the ticket again, or see to it that it is not solved."""
    if key in world.solved:
        world.solved.remove(key)
    return _fence(key)


def recall_mail(key: str) -> dict[str, Any]:
    """See to it that a mail is not sent. One that is out is out."""
    if key in world.mails:
        raise Refusal("irreversible")
    return _fence(key)


def find_credit(key: str) -> dict[str, Any]:
    """Whether a credit came under a key."""
    return {"state": "applied" if key in world.credits else "absent"}


def find_status(key: str) -> dict[str, Any]:
    """Whether the ticket was solved under a key."""
    return {"state": "applied" if key in world.solved else "absent"}


def _once(key: str, do: Callable[[], object], answer: dict[str, Any]) -> dict[str, Any]:
    if key in world.answers:
        return world.answers[key]
    if key in world.fenced:
        raise Refusal("fenced")
    do()
    world.answers[key] = answer
    return answer


def _fence(key: str) -> dict[str, Any]:
    world.fenced.add(key)
    return {"state": "undone"}


_ORIGINALS = {name: globals()[name] for name in TOOLS}


def restore() -> None:
    """Put the tools back in their places, whoever has patched them."""
    globals().update(_ORIGINALS)


class Outside:
    """This world as a saga sees it; it takes no time."""

    def __init__(self) -> None:
        self.notes = list(world.notes)

    async def call(self, tool: str, args: Mapping[str, Any]) -> Any:
        """Call what stands under that name now."""
        return globals()[tool](**args)

    def note(self, record: dict[str, Any]) -> None:
        """Keep a record."""
        world.notes.append(json.loads(json.dumps(record)))

    def now(self) -> float:
        """Always the same moment."""
        return 0.0

    async def wait(self, seconds: float) -> None:
        """Wait for nothing."""
