"""A small system and three scenarios for the tests of the commands."""

import os
from collections.abc import Callable
from typing import Any

from sagaproof import Answer, Scenario, Script, System, Table, ToolCall, World, operation
from sagaproof._search.settings import Settings


class Till(System):
    name = "till"
    hosts = ("till.test",)
    sales = Table(gone={"status": ("void",)})

    @operation(effect="compensable", ref="id", amount="amount", undo="void")
    def sell(self, *, amount: int) -> dict[str, Any]:
        key = self.ids.next("sale")
        return dict(self.sales.put(key, {"id": key, "amount": amount, "status": "open"}))

    @operation(effect="compensable", ref="id")
    def void(self, *, id: str) -> dict[str, Any]:  # noqa: A002
        return dict(self.sales.patch(id, status="void"))

    @operation(effect="read")
    def look(self) -> dict[str, Any]:
        return {"count": len(self.sales)}


def look(world: World) -> str | None:
    """Right under every fault."""
    os.write(1, b"noise of the saga")
    answer = world.direct.till.look()
    return None if answer.get("count") == 0 else "refused"


def sell_two(world: World) -> str | None:
    """Forgets that an answer may be lost."""
    first = world.direct.till.sell(amount=100)
    try:
        world.direct.till.sell(amount=200)
    except Exception:  # noqa: BLE001
        world.direct.till.void(id=first["id"])
        return "compensated"
    return None


class Seller:
    """Fed with calls; never undoes."""

    def __init__(self, world: World) -> None:
        self._world = world

    def call(self, tool: str, args: dict[str, Any], _call_id: str) -> Any:
        return getattr(self._world.direct.till, tool)(**args)

    def give_up(self) -> str:
        return "compensated"

    def finish(self) -> str:
        return "completed"


SCRIPT = Script("sell, void", (ToolCall("sell", {"amount": 5}), ToolCall("void", {"id": Answer(1, "id")})))
ONE = Settings(faults=1)
RIGHT = Scenario("till-right", "Looks into the till.", ("till",), body=look, settings=ONE)
WRONG = Scenario("till-wrong", "Sells twice.", ("till",), body=sell_two, settings=ONE)
FED = Scenario("till-fed", "Sells by order.", ("till",), agent=Seller, scripts=(SCRIPT,), settings=ONE)

Register = Callable[..., None]
