"""Each fact of a declaration has one spelling, and its older spelling means the same."""

import pytest

from sagaproof import System, Table, explore, observed, operation, write
from sagaproof._api.failure import CampaignFailed
from sagaproof.errors import UsageError
from sagaproof.saga import Tool, ToolMistake


def till(sale, refund=None):
    class Till(System):
        name = "till"
        sales = Table()

        @operation(effect="reversible", ref="order", **sale)
        def sell(self, *, order: str):
            return self.sales.put(order, {"order": order})

        @operation(effect="reversible", ref="order", **(refund or {}))
        def cancel(self, *, order: str):
            self.sales.drop(order)

    return Till().operations()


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
    ("current", "older"),
    [({"effect": "irreversible"}, {"irreversible": True}), ({"idempotent": True}, {"upsert": True})],
)
def test_write(current, older):
    assert write("POST /a", **current) == write("POST /a", **older) != write("POST /a")


def test_operation():
    assert till({"undo": "cancel"}) == till({}, {"undoes": "sell"}) != till({})
    assert till({"undo": "cancel"}, {"undoes": "sell"}) == till({"undo": "cancel"})
    assert till({"key": False}) == till({"keyed": False}) != till({})
    assert till({"alert": True}) == till({"escalates": True}) != till({})


def test_runtime_tool():
    assert Tool(charge, effect="irreversible").is_repeatable
    assert not Tool(charge, effect="irreversible", key=False).is_repeatable
    assert not Tool(charge, effect="irreversible", keyed=False).is_repeatable


@pytest.mark.parametrize("spelling", ["alert", "escalates"])
def test_wrapped_alert(world, spelling):
    world.tool(charge, effect="convergent", **{spelling: True})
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
        (lambda _: write("POST /a", effect="reversible", irreversible=True), "irreversible="),
        (lambda _: write("POST /a", idempotent=True, upsert=False), "upsert="),
        (lambda _: till({"undo": "cancle"}), "'cancle'.*'cancel'"),
        (lambda _: till({"undo": ["cancel"]}), "undo="),
        (lambda _: till({"key": "X-Key"}), "'X-Key'"),
        (lambda _: till({"key": True, "keyed": False}), "keyed="),
        (lambda world: world.tool(charge, effect="irreversible", key="token"), "'token'"),
        (lambda _: Tool(charge, effect="irreversible", key="token"), "'token'"),
        (lambda _: Tool(charge, effect="irreversible", key=True, keyed=False), "keyed="),
    ],
)
def test_invalid_declaration(world, declare, named):
    with pytest.raises((UsageError, ToolMistake), match=named):
        declare(world)
