"""A user's annotations may name types that exist only for type checkers."""

import asyncio
import importlib
import inspect
from contextlib import suppress
from typing import TYPE_CHECKING, Annotated
from unittest import mock

import httpx
import pytest
import requests
from pydantic import Field

from sagaproof import Script, System, ToolCall, World, explore, observed, operation, write
from sagaproof._api.failure import CampaignFailed
from sagaproof._world.operation import _json_types, _signature
from sagaproof.saga import Runtime, SqliteJournal, Tool, ToolMistake

if TYPE_CHECKING:
    from shop import Order, Shop

type Cents = int
type Names[T] = list[T] | None
type Basket = list[Order]


def test_an_explored_test_and_its_saga():
    def buy(hotel: Shop) -> Order | None:
        try:
            return hotel.reserve("ada")
        except Exception:  # noqa: BLE001  # the bug
            return None

    @explore(saga=buy, systems=[observed("hotel", writes=[write("reserve")])])
    def test() -> Order:
        hotel: Shop = mock.Mock()
        buy(hotel)

    with pytest.raises(CampaignFailed, match=r"hotel\.reserve\.1="):
        test()


class Till(System):
    name = "till"

    @operation(effect="read", route="POST /prices")
    def price(self, order: Order, cents: Cents, names: Names[str], basket: Basket, count: int) -> Order:
        return {"total": cents * count, "of": [order, names, basket]}


def test_a_fake_validates_the_arguments_whose_types_it_knows():
    _, hints = _signature(Till.price)
    types = {name: _json_types(hint) for name, hint in hints.items() if name != "return"}
    assert types == {
        "order": (),
        "cents": (int,),
        "names": (list, type(None)),
        "basket": (list,),
        "count": (int,),
    }
    totals = []

    @explore(systems=[Till], hosts={"till": "https://till.test"}, faults=0)
    def test():
        order = {"order": "x", "cents": 2, "names": None, "basket": [], "count": 3}
        totals.append(requests.post("https://till.test/prices", json=order, timeout=5).json()["total"])

    test()
    assert set(totals) == {6}


def test_a_wrapped_tool():
    bought = []

    def buy(order: Order) -> Shop:
        bought.append(order)

    @explore(systems=[], faults=0)
    def test(world: World):
        world.tool(buy, effect="irreversible")("book")

    test()
    assert set(bought) == {"book"}


def test_an_agent_factory_still_tells_that_its_dispatcher_is_async():
    called = []

    class Dispatcher:
        async def call(self, name: str, _args: Order, _call_id: str) -> Shop:
            await asyncio.sleep(1)
            called.append(name)
            async with httpx.AsyncClient() as client:
                await client.get("https://billing.test/customers/cus_7")

        async def give_up(self, _reason: str) -> Shop:
            return "compensated"

        async def finish(self) -> Shop:
            return "completed"

    def make(_world: Shop) -> Dispatcher:
        return Dispatcher()

    explore(systems=["billing"], agent=make, scripts=[Script("s", (ToolCall("buy", {}),))], faults=0)(
        lambda: None
    )()
    assert set(called) == {"buy"}


def test_a_tool_of_the_runtime_and_its_hook(tmp_path):
    undone = []

    def refund(step: Shop, *, key: Order) -> Order:
        undone.append((step.args, bool(key)))

    def charge(cents: Annotated[Cents, Field(gt=0)], *, key: Order) -> Order:
        return {"id": f"{key}:{cents}"}

    tools = [Tool(charge, effect="compensable", undo=refund)]
    with SqliteJournal(tmp_path / "sagas.db") as journal, Runtime(tools, journal=journal).resume("a") as saga:
        assert not saga.call("charge", {"cents": 0}).ok
        assert saga.call("charge", {"cents": 5}).ok
        saga.give_up("out of stock")
    assert undone == [({"cents": 5}, True)]


def test_a_parameter_of_a_tool_of_the_runtime_needs_its_type():
    def ship(orders: list[Order]) -> None: ...

    with pytest.raises(ToolMistake, match="'Order' is not defined"):
        Tool(ship, effect="irreversible").json_schema()


class Gateway:
    owner: Shop
    client: requests.Session

    def charge(self):
        self.client.post("https://pay.test/charges", timeout=5).raise_for_status()


def test_the_annotation_of_an_attribute_tells_how_a_mocked_wrapper_fails():
    seen = set()

    def buy():
        try:
            Gateway().charge()
        except Exception as error:
            seen.add(type(error))
            raise

    @explore(saga=buy, systems=[observed(f"{__name__}.Gateway", writes=[write("charge")])], faults=1)
    def test():
        with mock.patch.object(Gateway, "charge"):
            buy()

    with suppress(CampaignFailed):
        test()
    assert requests.HTTPError in seen


@pytest.mark.parametrize("package", ["sagaproof", "sagaproof.saga", "sagaproof.machine", "sagaproof.testing"])
def test_our_public_signatures_can_be_inspected(package):
    module = importlib.import_module(package)
    public = [getattr(module, name) for name in module.__all__]
    methods = [one for owner in public if inspect.isclass(owner) for one in vars(owner).values()]
    functions = list(filter(inspect.isfunction, [*public, *methods]))
    undefined = []
    for function in functions:
        try:
            inspect.signature(function)
        except NameError as error:
            undefined.append(f"{function.__module__}.{function.__qualname__}: {error.name}")
    assert functions
    assert undefined == []
