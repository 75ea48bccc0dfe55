"""What users write that a machine cannot play: it says so before it plays, and says what to do."""

from collections.abc import Iterator, Mapping
from datetime import date
from decimal import Decimal
from enum import Enum
from typing import Any, ClassVar

import pytest
from hypothesis import settings
from pydantic import BaseModel
from tests.messages import raises_message

from sagaproof import AgentMachine, Script, ToolCall, World
from sagaproof._machine.codegen import as_test
from sagaproof._model.plan import EMPTY
from sagaproof.errors import UsageError

FEW = settings(max_examples=5, database=None)


class Currency(Enum):
    """What a price is in."""

    USD = "usd"


class Price(BaseModel):
    """An argument that is a model."""

    amount: Decimal
    currency: Currency = Currency.USD


class Shop:
    """It sells, and takes nothing back."""

    def __init__(self, world: World) -> None:
        self.credit = world.direct.billing.issue_credit

    def call(self, _tool: str, args: dict[str, Any], _call_id: str) -> Any:
        """Sell."""
        return self.credit(customer=args["customer"], amount=int(args.get("amount", 100)))

    def give_up(self) -> str:
        """Stop."""
        return "compensated"

    def finish(self) -> str:
        """Be done."""
        return "completed"


class Plain(AgentMachine):
    """All as it should be."""

    agent = Shop
    tools: ClassVar[Any] = {"sell": {"customer": ["cus_7"]}}

    @staticmethod
    def set_up(world: World) -> None:
        """One customer."""
        world.billing.add_customer("cus_7")


class Streaming(Shop):
    """It answers piece by piece."""

    def call(self, _tool: str, args: dict[str, Any], _call_id: str) -> Iterator[Any]:
        """Sell as soon as somebody listens."""
        yield self.credit(customer=args["customer"], amount=100)


def no_key(_world: World) -> Shop:
    """It lacks something of its surroundings."""
    raise KeyError("API_KEY")


def filled_with(_world: World, _tmp_path: object) -> None:
    """A set-up that asks for a fixture."""


ODD: Mapping[str, tuple[Mapping[str, Any], str]] = {
    "a text for values": ({"tools": {"sell": {"customer": "cus_7"}}}, "'cus_7' is not a list of values"),
    "no values": ({"tools": {"sell": {"customer": []}}}, r"\[\] is not a list of values"),
    "a list of tools": ({"tools": ["sell"]}, r"tools = \['sell'\] is not valid"),
    "a tool without arguments": ({"tools": {"sell": None}}, r"tools\['sell'\] = None is not valid"),
    "a text for names": ({"irreversible": "sell"}, "irreversible = 'sell' is not valid"),
    "a name of no tool": ({"irreversible": ["sel"]}, "'sel', which is not a tool.*Did you mean 'sell'"),
    "an option that there is not": ({"options": {"famlies": ["outage"]}}, "Did you mean 'families'"),
    "a set-up with a fixture": (
        {"set_up": staticmethod(filled_with)},
        "set_up raised TypeError.*takes only the world",
    ),
    "a generator for an answer": ({"agent": Streaming}, "generator that was never consumed"),
}


@pytest.mark.parametrize("name", ODD)
def test_it_says_what_is_wrong_with(name: str) -> None:
    body, message = ODD[name]
    machine: type[AgentMachine] = type("Odd", (Plain,), {**body, "__module__": __name__})
    with pytest.raises(UsageError, match=message):
        machine.run(FEW)


def test_a_saga_that_does_not_start_is_reported_as_raising() -> None:
    machine: type[AgentMachine] = type("Odd", (Plain,), {"agent": staticmethod(no_key)})
    with raises_message(AssertionError, "KeyError", "'API_KEY'", varying=r"\d+(?= examples)"):
        machine.run(FEW)


def test_the_printed_test_imports_the_types_of_its_arguments() -> None:
    args = {"price": Price(amount=Decimal(5)), "on": [date(2026, 1, 5)], "in": Currency.USD}
    text = as_test(Plain, Script("s", (ToolCall("sell", args, "c1"),)), EMPTY)
    imports = [line for line in text.splitlines() if line.startswith(("import ", "from "))]
    made: dict[str, Any] = {}
    exec("\n".join(imports), made)
    assert {"Price", "Decimal", "datetime", "Currency"} <= made.keys()
    assert "'in': Currency.USD" in text
