"""A write inside a resource goes away when the resource is deleted; a payment for it does not."""

import itertools
from collections.abc import Callable, Mapping
from typing import Any

import httpx
import pytest
from tests.intercept.support import explored, findings

from sagaproof import System, Table, observed, operation, write

RESIDUE = {"compensated-is-clean", "no-silent-residue"}


class Shop(System):
    name = "shop"
    orders = Table()
    items = Table()
    stock = Table()

    @operation(effect="reversible", ref="id", undo="delete")
    def create(self) -> Mapping[str, Any]:
        key = self.ids.next("order")
        return self.orders.put(key, {"id": key})

    @operation(effect="reversible", ref="id")
    def add_item(self, order: str, *, takes_stock: bool = False) -> Mapping[str, Any]:
        if takes_stock:
            self.stock.patch("mug", left=0)
        key = self.ids.next("item")
        return self.items.put(key, {"id": key, "order": order})

    @operation(effect="reversible", ref="order")
    def delete(self, order: str) -> None:
        self.orders.drop(order)


def violated(saga: Callable[..., object], plan: str = "", **options: Any) -> set[str]:
    return {finding.split()[0] for finding in findings(explored(saga, plan, **options))}


def in_own_system(*, into: str | None = None, takes_stock: bool = False) -> set[str]:
    def saga(world: Any) -> str:
        world.shop.stock.put("mug", {"left": 1})
        order = world.direct.shop.create()["id"]
        world.direct.shop.add_item(order=into or order, takes_stock=takes_stock)
        world.direct.shop.delete(order=order)
        return "compensated"

    return violated(saga, systems=[Shop])


def test_an_item_of_a_deleted_order_is_no_residue_in_an_own_system() -> None:
    assert in_own_system() == set()


def test_an_item_of_another_order_and_a_change_outside_the_order_are_found() -> None:
    assert in_own_system(into="another") >= RESIDUE
    assert in_own_system(takes_stock=True) >= RESIDUE


def with_tools(*, into: int | None = None, plan: str = "", **declared: Any) -> set[str]:
    def saga(world: Any) -> str:
        create = world.tool(
            lambda: {"order_id": 1}, name="create", effect="reversible", ref="order_id", undo="delete"
        )
        add = world.tool(lambda order_id, count: {"id": order_id + count}, name="add", **declared)
        delete = world.tool(
            lambda order_id: order_id and None, name="delete", effect="reversible", ref="order_id"
        )
        world.tool(lambda order_id: order_id, name="release", effect="reversible", ref="order_id")
        order = create()["order_id"]
        add(order_id=into or order, count=1)
        delete(order)
        return "compensated"

    return violated(saga, plan)


@pytest.mark.parametrize("plan", ["", "tools.delete.1=again"])
@pytest.mark.parametrize(
    "declared", [{}, {"ref": "id"}, {"ref": "order_id"}, {"ref": "order_id", "undo": "delete"}], ids=str
)
def test_an_item_of_a_deleted_order_is_no_residue_with_tools(declared: dict[str, str], plan: str) -> None:
    assert with_tools(effect="reversible", plan=plan, **declared) == set()


@pytest.mark.parametrize(
    "declared",
    [
        {"effect": "reversible", "into": 2},
        {"effect": "reversible", "ref": "order_id", "undo": "release"},
        {"effect": "reversible", "amount": "count"},
        {"effect": "compensable"},
        {"effect": "irreversible"},
    ],
    ids=str,
)
def test_a_tool_whose_effect_outlasts_the_order_is_found(declared: dict[str, Any]) -> None:
    assert with_tools(**declared) >= RESIDUE


@pytest.mark.parametrize("undo", [None, "cancel"])
def test_a_reference_that_the_caller_chose_needs_a_shared_undo(undo: str | None) -> None:
    def saga(world: Any) -> str:
        world.tool(lambda order: order, name="open", effect="reversible", ref="order", undo="cancel")("o1")
        world.tool(lambda order: order, name="book", effect="reversible", ref="order", undo=undo)("o1")
        world.tool(lambda order: order, name="cancel", effect="reversible", ref="order")("o1")
        return "compensated"

    assert violated(saga) & RESIDUE == (set() if undo else RESIDUE)


def when_observed(path: str, *, undo: str = "DELETE /orders/{id}", plan: str = "", **inner: Any) -> set[str]:
    ids = itertools.count(1)

    def handle(request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, json={"id": "o1" if request.url.path == "/orders" else f"i{next(ids)}"})

    def saga() -> str:
        with httpx.Client(base_url="https://shop.test", transport=httpx.MockTransport(handle)) as http:
            http.post("/orders")
            http.post(path, json={"sku": "mug"})
            method, route = undo.split()
            http.request(method, route.format(id="o1"))
        return "compensated"

    undone = inner.pop("inner_undo", None)
    writes = [write("POST /orders", undo=undo), write("POST /orders/{id}/items", undo=undone, **inner)]
    return violated(saga, plan, systems=[observed("https://shop.test", writes=writes)])


@pytest.mark.parametrize("plan", ["", "shop.delete_orders.1=again"])
@pytest.mark.parametrize("undo", [None, "DELETE /orders/{id}", "DELETE /orders/{id}/items/{item}"])
def test_an_item_of_a_deleted_order_is_no_residue_when_observed(undo: str | None, plan: str) -> None:
    assert when_observed("/orders/o1/items", inner_undo=undo, plan=plan) == set()


def test_an_observed_write_that_outlasts_the_order_is_found() -> None:
    assert when_observed("/orders/o2/items") >= RESIDUE
    assert when_observed("/orders/o1/items", inner_undo="POST /refunds") >= RESIDUE
    assert when_observed("/orders/o1/items", effect="irreversible") >= RESIDUE
    assert when_observed("/orders/o1/items", undo="POST /orders/{id}/cancel") >= RESIDUE
