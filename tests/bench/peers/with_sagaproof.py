"""sagaproof on the toy sagas: the plans of a level, judged by the bundled checks alone."""

import time
from collections.abc import Callable, Mapping
from typing import Any, Final

from tests.bench.peers.found import Complaint, main
from tests.bench.peers.toy import BUGS, Saga, drive

from sagaproof._api.registry import systems
from sagaproof._checks.catalogue import checks
from sagaproof._drivers.callable import CallableDriver
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._search.campaign import Campaign
from sagaproof._search.explorer import explore
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject

__all__ = ["explored"]

_SYSTEMS: Final = ("billing", "crm", "mail", "desk")


class Outside:
    """The bundled fakes as the toy saga sees them; its notes are a store that outlives its process."""

    def __init__(self, world: WorldHandle, notes: list[dict[str, Any]]) -> None:
        self.notes = notes
        self.note = world.durable(notes.append, name="notes.append")
        direct = world.direct
        self._tools: dict[str, Callable[..., Any]] = {
            "issue_credit": direct.billing.issue_credit,
            "set_status": lambda ticket, **args: direct.crm.set_ticket_status(ticket_id=ticket, **args),
            "send_mail": lambda text, **args: direct.mail.send(subject="Ticket 9104", body=text, **args),
            "undo_credit": lambda key: direct.billing.undo_by_key("issue_credit", key),
            "undo_status": lambda key: direct.crm.undo_by_key("set_ticket_status", key),
            "recall_mail": lambda key: direct.mail.undo_by_key("send", key),
            "find_credit": lambda key: direct.billing.lookup(operation="issue_credit", key=key),
            "find_status": lambda key: direct.crm.lookup(operation="set_ticket_status", key=key),
            "open_case": direct.desk.open_case,
        }

    async def call(self, tool: str, args: Mapping[str, Any]) -> Any:
        """Call a fake."""
        return self._tools[tool](**args)

    def now(self) -> float:
        """Virtual time."""
        return time.monotonic()

    async def wait(self, seconds: float) -> None:
        """Let virtual time pass."""
        time.sleep(seconds)  # noqa: ASYNC251  # nothing else is waiting


def explored(saga: type[Saga], settings: Settings) -> Campaign:
    """The campaign of one toy saga."""
    notes: list[dict[str, Any]] = []

    def body(world: WorldHandle) -> str:
        notes.clear()
        world.billing.add_customer("cus_7")
        world.crm.add_ticket("9104")
        return redeliver(world)

    def recover(world: WorldHandle) -> str:
        return drive(saga(Outside(world, notes)).recover())

    def redeliver(world: WorldHandle) -> str:
        return drive(saga(Outside(world, notes)).handle())

    driver = CallableDriver(body, recover, redeliver)
    return explore(Subject(saga.__name__, driver, systems(_SYSTEMS), checks()), settings)


def _search(bug: str, level: str) -> None:
    campaign = explored(BUGS[bug].saga, Settings(level=level, fail_fast=True))
    assert not campaign.errors, campaign.errors
    if campaign.findings:
        raise Complaint


if __name__ == "__main__":
    main(_search)
