"""`state=` and invariants get the fixtures of each run, and a pass says if nothing verified its undos."""

import pytest

TEST = """
import logging

import pytest
from sagaproof import explore, observed, write

class Refused(Exception): ...

class Shop:
    def __init__(self):
        self.stock = {"lamp": 5}
        self.parcels = []
    def reserve(self, sku, count):
        self.stock[sku] -= count
    def release(self, sku, count):
        self.stock[sku] += count
    def ship(self, sku):
        self.parcels.append(sku)

def buy(shop):
    shop.reserve("lamp", 2)
    try:
        shop.ship("lamp")
    except Refused:
        try:
            shop.release("lamp", COUNT)
        except Exception:
            logging.exception("could not release the lamps")
        raise

@pytest.fixture
def shop():
    return Shop()

def is_shipped_if_completed(shop, outcome):
    return outcome != "completed" or shop.parcels == ["lamp"]

def is_never_shipped(*, shop):
    assert not shop.parcels, f"{shop.parcels} were shipped"

SHOP = observed(
    Shop,
    errors={
        "status": lambda status: Refused() if status < 500 else OSError(),
        "timeout": OSError,
        "connection": Refused,
    },
    writes=[write("reserve", undo="release"), write("ship", effect="irreversible")],
)

@explore(saga=buy, systems=[SHOP], OPTIONS)
def test_buy(tmp_path, shop):
    buy(shop)
"""
HINT = "nothing verified"


def run(example, options="", *args, count=2):
    return example({"test_buy": TEST.replace("OPTIONS", options).replace("COUNT", str(count))}).run(*args)


def test_a_wrong_undo_is_named_after_the_attribute(example):
    ran = run(example, "state=lambda shop: shop.stock", count=1)

    ran.says('stock["lamp"] is 4, not 5', "[incomplete-compensation]").does_not_say(HINT)


@pytest.mark.parametrize(
    "state", ["shop.stock", "[shop.stock, shop.parcels]", "vars(shop)"], ids=["attribute", "list", "vars"]
)
def test_a_verified_pass_has_no_hint(example, state):
    run(example, f"state=lambda shop: {state}").says("1 passed").does_not_say(HINT)


@pytest.mark.parametrize("options", ["", "workers=2"])
def test_a_pass_without_the_option_says_once_what_to_add(example, options):
    ran = run(example, options)

    ran.says("1 passed").prints_line(HINT, "state=lambda shop:")
    assert ran.output.count(HINT) == 1


def test_a_pass_names_the_step_that_the_state_does_not_show(example):
    run(example, "state=lambda shop: shop.parcels").says("1 passed").prints_line(HINT, "reserve")


def test_a_failing_test_has_no_hint(example):
    run(example, "invariants=[is_never_shipped]").says("['lamp'] were shipped", "1 failed").does_not_say(HINT)


def test_an_invariant_gets_the_fixture_of_its_run(example):
    run(example, "invariants=[is_shipped_if_completed]").says("1 passed")


def test_an_unknown_fixture_is_an_error(example):
    ran = run(example, "state=lambda store: store.stock")

    ran.reports_error("'store'", "shop", varying="Its fixtures are .*")


PARTIAL_REFUND = """
import json

import httpx, pytest, respx
from sagaproof import explore, observed, write

def post(path, **body):
    return httpx.post(f"https://shop.test{path}", json=body, timeout=5).raise_for_status().json()

def buy():
    charge = post("/charges", cents=1500)["id"]
    try:
        post("/parcels")
    except httpx.HTTPStatusError as error:
        if error.response.is_client_error:
            post("/refunds", charge=charge, part=15)
        raise

@pytest.fixture
def till():
    till = {"cents": 0}

    def respond(request):
        body = json.loads(request.content)
        till["cents"] += body.get("cents", 0) - body.get("part", 0)
        return httpx.Response(200, json={"id": "ch_1"})

    with respx.mock(assert_all_called=False) as router:
        router.route(host="shop.test").mock(side_effect=respond)
        yield till

WRITES = [
    write("POST /charges", undo="POST /refunds", by="charge"),
    write("POST /parcels", effect="irreversible"),
]
SHOP = observed("https://shop.test", writes=WRITES)

@explore(saga=buy, systems=[SHOP], state=lambda till: till)
def test_buy(till):
    buy()
"""


def test_the_state_shows_that_a_refund_is_too_small(example):
    ran = example({"test_buy": PARTIAL_REFUND}).run()

    ran.says('till["cents"] is 1485, not 0', "[incomplete-compensation]")
