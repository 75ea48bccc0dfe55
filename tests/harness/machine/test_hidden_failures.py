"""A failure that a saga keeps from its agent: what it does about it later counts as what it is."""

from typing import Any, ClassVar

import pytest
from tests.harness.machine.till import Seller, Till

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._model.plan import Plan

FIRST = ToolCall("sell", {"amount": 5}, "c1")
AGAIN = FIRST._replace(call_id="c2")
OTHER = ToolCall("sell", {"amount": 7}, "c2")


class Sells(Seller):
    """Tells its agent that all is well, whatever it has heard, and finds out before it does anything else."""

    def __init__(self, world: Any) -> None:
        super().__init__(world)
        self.unheard: list[tuple[dict[str, Any], str]] = []

    def call(self, _tool: str, args: dict[str, Any], call_id: str) -> Any:
        self.find_out()
        try:
            self._sold.append(self._till.sell(**args, key=call_id)["id"])
        except OSError:
            self.unheard.append((args, call_id))
        return {}

    def finish(self) -> str:
        self.find_out()
        return "completed"

    def find_out(self) -> None:
        """Ask under the same key."""
        while self.unheard:
            args, key = self.unheard.pop()
            self._sold.append(self._till.sell(**args, key=key)["id"])


class SellsTwice(Sells):
    """Takes no answer for no sale, and makes up for it later under a new key."""

    def find_out(self) -> None:
        while self.unheard:
            args, key = self.unheard.pop()
            self._sold.append(self._till.sell(**args, key=f"{key}-later")["id"])


def complaints(seller: type[Sells], *calls: ToolCall) -> set[str]:
    class Shop(AgentMachine):
        agent = seller
        systems = (Till,)
        tools: ClassVar = {"sell": {"amount": [5]}}

    with Shop._trials() as trials:
        return {*trials.of(Script("s", calls), Plan.parse("till.sell.1=lost")).violated}


@pytest.mark.parametrize("calls", [(FIRST,), (FIRST, OTHER), (FIRST, AGAIN)], ids=["end", "other", "again"])
def test_a_sale_that_is_made_up_for_though_it_was_made_is_found(calls: tuple[ToolCall, ...]) -> None:
    assert "applied-once" in complaints(SellsTwice, *calls)
    assert complaints(Sells, *calls) == set()
