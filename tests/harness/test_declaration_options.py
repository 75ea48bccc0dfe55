"""The options of `write`, `@operation`, `world.tool` and `Tool`."""

from typing import ClassVar

import pytest

from sagaproof import System, Table, explore, observed, operation, write
from sagaproof._api.failure import CampaignFailed
from sagaproof.errors import UsageError
from sagaproof.saga import Tool, ToolMistake


def till(sale, **attributes):
    class Till(System):
        name = "till"
        sales = Table()

        @operation(effect="reversible", ref="order", **sale)
        def sell(self, *, order: str):
            return self.sales.put(order, {"order": order})

        @operation(effect="reversible", ref="order")
        def cancel(self, *, order: str):
            self.sales.drop(order)

        @operation(effect="reversible", ref="order")
        def void(self, *, order: str):
            self.sales.drop(order)

        @operation(effect="convergent")
        def print_receipt(self):
            return {}

    return type("Subclass", (Till,), attributes)


def undos_of_sale(system):
    return {name for name, one in system().operations().items() if "sell" in one.undoes}


def checks_violated(body, **options):
    try:
        explore(faults=1, **options)(body)()
    except CampaignFailed as failed:
        campaign = failed.campaign
    else:
        return set()
    assert not campaign.errors
    return {finding.check for finding in campaign.findings}


def charge(*, key):
    return key


@pytest.mark.parametrize(
    "system",
    [till({"undo": ("cancel", "void")}), till({"undo": "cancel"}, extra_undos={"sell": "void"})],
    ids=["undo", "extra_undos"],
)
@pytest.mark.parametrize("undos", [["cancel"], ["void"], []], ids=str)
def test_any_one_of_the_alternatives_compensates(system, undos):
    def body(world):
        world.direct.till.sell(order="o1")
        try:
            world.direct.till.print_receipt()
        except Exception:
            for undo in undos:
                getattr(world.direct.till, undo)(order="o1")
            raise

    assert (not checks_violated(body, systems=[system], level="basic")) == bool(undos)


def test_subclasses_inherit_add_and_remove_alternatives():
    class Redeclared(till({"undo": "cancel"}, extra_undos={"sell": ["void"]})):
        @operation(effect="compensable", ref="order")
        def sell(self, *, order: str):
            return super().sell(order=order)

    class Extended(Redeclared):
        extra_undos: ClassVar = {"sell": "take_back"}

        @operation(effect="compensable", ref="order")
        def take_back(self, *, order: str):
            self.sales.drop(order)

    class Reduced(Extended):
        cancel = void = None

    assert undos_of_sale(Redeclared) == {"cancel", "void"}
    assert undos_of_sale(Extended) == {"cancel", "void", "take_back"}
    assert undos_of_sale(Reduced) == {"take_back"}


def test_runtime_tool():
    assert Tool(charge, effect="irreversible").is_repeatable
    assert not Tool(charge, effect="irreversible", key=False).is_repeatable


def test_wrapped_alert(world):
    world.tool(charge, effect="convergent", alert=True)
    assert world.state.systems["tools"].operations()["charge"].escalates


@pytest.mark.parametrize(
    ("key", "argument", "effects"),
    [(None, "key", 1), (None, "ticket", 2), ("ticket", "ticket", 1), ("ticket", "key", 2), (False, "key", 2)],
)
def test_wrapped_key(world, key, argument, effects):
    def pay(key="", ticket=""):
        return {"id": key or ticket}

    wrapped = world.tool(pay, effect="irreversible", ref="id", key=key)
    wrapped(**{argument: "a"})
    wrapped(**{argument: "a"})
    assert len(world.state.systems["tools"].effects.rows) == effects


class Shop:
    def hold(self):
        return {"id": "h1"}

    def release(self, hold):
        return hold

    def ship(self):
        return {"id": "p1"}


@pytest.mark.parametrize(
    ("options", "compensates", "passes"),
    [
        ({"effect": "convergent"}, False, True),
        ({"effect": "reversible", "undo": "release"}, False, False),
        ({"effect": "reversible", "undo": "release"}, True, True),
        ({"effect": "compensable", "undo": "release"}, False, False),
        ({"effect": "compensable", "undo": "release"}, True, True),
    ],
)
def test_effect_class_of_a_write_decides_whether_it_needs_compensation(options, compensates, passes):
    shop = Shop()

    def body():
        hold = shop.hold()["id"]
        try:
            shop.ship()
        except Exception:
            if compensates:
                shop.release(hold)
            raise

    service = observed(shop, writes=[write("hold", **options), write("ship", effect="convergent")])
    assert (not checks_violated(body, systems=[service], level="basic")) == passes


@pytest.mark.parametrize(
    ("declare", "named"),
    [
        (lambda _: write("POST /a", effect="read"), "reads="),
        (lambda _: write("POST /a", effect="final"), "'final'"),
        (lambda _: write("POST /a", effect="convergent", undo="POST /b"), "convergent"),
        (lambda _: write("POST /a", effect="irreversible", alert=True), "alert"),
        (lambda _: till({"undo": "cancle"}), "'cancle'.*'cancel'"),
        (lambda _: till({"undo": ["cancel", "viod"]}), "'viod'.*'void'"),
        (lambda _: till({"undo": []}), "undo="),
        (lambda _: till({"undo": charge}), "undo="),
        (lambda _: till({}, extra_undos={"sel": "void"}), "'sel'.*'sell'"),
        (lambda _: till({}, extra_undos={"sell": "viod"}), "'viod'.*'void'"),
        (lambda _: till({}, extra_undos={"sell": None}), "extra_undos"),
        (lambda _: till({"key": "X-Key"}), "'X-Key'"),
        (lambda world: world.tool(charge, effect="irreversible", key="token"), "'token'"),
        (lambda _: Tool(charge, effect="irreversible", key="token"), "'token'"),
    ],
)
def test_invalid_declaration(world, declare, named):
    with pytest.raises((UsageError, ToolMistake), match=named):
        declare(world)
