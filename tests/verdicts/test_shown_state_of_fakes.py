"""`state=` on systems of the world: in a body, a scenario, a machine, and with crashes and other sagas."""

import sqlite3
from contextlib import closing
from typing import ClassVar

import pytest
from tests.campaigns import attempt, error_of, explored, problems
from tests.harness.machine.till import Seller, Till
from tests.messages import assert_message, raises_message

from sagaproof import (
    AgentMachine,
    Refusal,
    Scenario,
    Script,
    System,
    Table,
    ToolCall,
    database,
    explore,
    operation,
)
from sagaproof._api.campaigns import run_campaign
from sagaproof._api.subjects import subject_of_scenario
from sagaproof._model.event import StateChanged
from sagaproof._search.settings import Settings
from sagaproof.errors import UsageError


class Store(System):
    name = "store"
    holds = Table()

    @operation(effect="reversible", ref="id", undo="release")
    def hold(self, order: str):
        self.holds.put(order, {"id": order, "status": "held"})
        return {"id": order}

    @operation(effect="reversible", ref="order")
    def release(self, order: str):
        if order in self.holds:
            self.holds.drop(order)

    @operation(effect="irreversible")
    def ship(self, order: str):
        if order == "never":
            raise Refusal(422, "refused", "it cannot be shipped")


def holds(world):
    return world.store.holds.rows


def checkout(world, order="o-1", shelf=None, *, puts_back=True):
    store, shelf = world.direct.store, {"lamp": 5} if shelf is None else shelf
    store.hold(order=order)
    shelf["lamp"] -= 1
    try:
        store.ship(order="never")
    except Exception:  # noqa: BLE001
        store.release(order=order)
        shelf["lamp"] += puts_back
        return "compensated"
    return None


def test_what_a_body_sets_up_before_its_first_call_is_the_start():
    @explore(systems=[Store], faults=0, state=holds)
    def test(world):
        world.store.holds.put("old", {"id": "old"})
        return checkout(world)

    campaign = attempt(test)

    assert (problems(campaign), campaign.errors) == (set(), [])
    assert [change.call for change in campaign.baseline.of(StateChanged)] == [0, 2]


@pytest.mark.parametrize(("puts_back", "expected"), [(True, set()), (False, {"missing-compensation"})])
def test_a_scenario_takes_the_option(puts_back, expected):
    shelf = {}

    def body(world):
        shelf["lamp"] = 5
        return checkout(world, shelf=shelf, puts_back=puts_back)

    scenario = Scenario("shop", "", (Store,), body=body, state=lambda: shelf)
    campaign = run_campaign(subject_of_scenario(scenario), Settings(faults=0))

    assert problems(campaign) == expected
    assert all('shelf["lamp"] is 4, not 5' in finding.says for finding in campaign.findings)


def test_the_changes_of_another_saga_are_not_blamed_on_this_one():
    def test_with(state):
        @explore(systems=[Store], faults=0, state=state)
        def test(world):
            world.together(lambda: checkout(world), lambda: world.direct.store.hold(order="o-2") and None)

        return attempt(test)

    campaign = test_with(holds)

    assert campaign.runs > 2
    assert (problems(campaign), campaign.errors) == (problems(test_with(None)), [])


def test_the_state_of_the_world_survives_a_real_crash():
    def recover(world):
        world.direct.store.release(order="o-1")
        return "compensated"

    @explore(systems=[Store], crash="real", recover=recover, state=holds)
    def test(world):
        return checkout(world)

    campaign = explored(test, "store.hold.1=crash-after")

    assert campaign.replayed.shown.touched == {0}
    assert problems(campaign) == set()


def test_a_machine_takes_it_as_world_state():
    class Selling(AgentMachine):
        agent = Seller
        systems = (Till,)
        tools: ClassVar = {"sell": {"amount": [5]}}

        @staticmethod
        def world_state(world):
            return len(world.till.sales.rows)

    with pytest.raises(AssertionError) as caught:
        Selling.replay(Script("one", (ToolCall("sell", {"amount": 5}, "c1"),), give_up_after=1))

    assert "state is 1, not 0" in " ".join(str(caught.value).split())


def test_a_step_stays_if_one_that_needs_no_undo_has_moved_its_change():
    lists = {}

    def add():
        lists["new"].append("o-1")

    def sort():
        lists["sorted"].append(lists["new"].pop())

    @explore(systems=[], faults=0, state=lambda: lists)
    def test(world):
        lists.update(new=[], sorted=[])
        world.tool(add, effect="reversible")()
        world.tool(sort, effect="convergent")()
        return "compensated"

    assert problems(attempt(test)) == {"missing-compensation"}


@pytest.mark.parametrize(("back", "expected"), [(1, set()), (0, {"rows-left-behind"})])
def test_the_rows_of_a_database_are_left_to_its_own_checks(tmp_path, back, expected):
    path = tmp_path / "shop.db"

    def change(amount):
        with closing(sqlite3.connect(path)) as db, db:
            db.execute("update stock set n = n + ?", (amount,))

    def buy(world):
        change(-1)
        world.direct.store.hold(order="o-1")
        world.direct.store.release(order="o-1")
        change(back)
        return "compensated"

    @explore(saga=buy, systems=[Store, database(path)], faults=0, state=lambda world: world.db.rows("stock"))
    def test(world):
        buy(world)

    with closing(sqlite3.connect(path)) as db:
        db.executescript("create table stock(id integer primary key, n); insert into stock values (1, 5)")
    campaign = attempt(test)

    assert (problems(campaign), campaign.errors) == (expected, [])
    assert next(campaign.baseline.of(StateChanged)).shifts == (('state[id=1]["n"]', "", 5, 4),)


def error_with(**options):
    @explore(systems=[Store], faults=0, **options)
    def test(world):
        return checkout(world)

    return error_of(test)


@pytest.mark.parametrize(
    ("state", "values"),
    [
        (lambda shop: shop.stock, ["'shop'", "not a fixture"]),
        (lambda world: world.store.holds.rows["o-1"], ["KeyError", "o-1"]),
        (lambda world: {"all": [world.store]}, ['state["all"][0]', "Store"]),
        (lambda world: world.store, ["store is an object"]),
        (lambda world: world.direct.store.ship(order="x"), ["store.ship"]),
    ],
    ids=["fixture", "raises", "object", "root", "call"],
)
def test_a_function_that_cannot_be_read_is_an_error(state, values):
    assert_message(error_with(state=state), *values)


def test_a_real_crash_would_lose_any_other_state():
    assert_message(error_with(state=lambda: 1, crash="real", recover=checkout), 'crash="real"')


async def awaited(): ...


@pytest.mark.parametrize(
    ("options", "value"),
    [
        ({"state": {"lamp": 5}}, "dict"),
        ({"state": awaited}, "async"),
        ({"state": holds, "skip_checks": {"no-silent-residue": "why"}}, "no-silent-residue"),
    ],
    ids=["data", "async", "skipped"],
)
def test_an_option_that_cannot_work_is_refused_at_once(options, value):
    with raises_message(UsageError, "state=", value):
        explore(**options)(checkout)


def test_an_invariant_gets_the_world_and_the_outcome_by_name():
    seen = []

    def both(outcome, world):
        seen.append((outcome, world.store.name))

    def one(outcome):
        seen.append(outcome.store.name)

    def with_default(w, outcome="default"):
        seen.append((w.store.name, outcome))

    @explore(systems=[Store], faults=0, invariants=[both, one, with_default])
    def test(world):
        return checkout(world)

    assert attempt(test).errors == []
    assert seen[:3] == [("compensated", "store"), "store", ("store", "default")]


@pytest.mark.parametrize(
    ("invariant", "value"),
    [(lambda shop: shop.stock, "(*, shop)"), (lambda world, shop: world and shop, "'shop'")],
    ids=["single", "unknown"],
)
def test_an_invariant_that_misses_its_fixture_is_an_error(invariant, value):
    assert_message(error_with(invariants=[invariant]), value)
