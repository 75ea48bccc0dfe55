"""`world.mount` with pytest's fixtures and respx's decorators."""

import pytest

HEAD = """
import httpx, pytest, respx
from sagaproof import explore
from shop import *
"""

LIMITED = """
from sagaproof import invariant
from shop import Shop

class Limited(Shop):
    @invariant
    def at_most_one_open(self):
        return "two are open" if len(self.orders.where(status="open")) > 1 else None
"""


@pytest.fixture
def run(example):
    def run(body, *args, system="shop:Shop"):
        project = f'[tool.sagaproof]\nsystems = ["{system}"]\n'
        files = {"pyproject.toml": project, "limited": LIMITED, "test_it": HEAD + body}
        return example(files).run("-p", "respx.plugin", *args)

    return run


def test_the_fixture_the_marker_and_the_decorators(run):
    body = """
def check(world, router):
    world.mount(router)
    order = send("POST", "/orders", {"amount": 5})
    assert router["shop.place"].call_count == 1
    assert list(world.shop.orders) == [order["id"]]

def test_fixture(world, respx_mock):
    check(world, respx_mock)

@pytest.mark.respx(base_url="https://shop.test", assert_all_called=True)
def test_marker(respx_mock, world):
    check(world, respx_mock)

@respx.mock
def test_global_decorator(world):
    check(world, respx.mock)

@respx.mock(assert_all_called=True)
def test_local_decorator(world, respx_mock):
    check(world, respx_mock)

def test_nothing_is_left():
    assert not respx.routes
"""
    run(body).came_to(0, passed=5)


@pytest.mark.parametrize("fixtures", ["world, respx_mock", "respx_mock, world"])
def test_an_unused_override_fails_assert_all_called_in_either_order_of_teardown(run, fixtures):
    body = f"""
@pytest.mark.respx(assert_all_called=True)
def test_it({fixtures}):
    world.mount(respx_mock)
    respx_mock["shop.void"].respond(500)
"""
    run(body).came_to(1, passed=1, errors=1).says("not called")


def test_a_broken_invariant_fails_an_ordinary_test_only_if_its_fake_is_mounted(run):
    body = """
def test_broken_for_a_moment(world):
    with respx.mock() as router:
        world.mount(router)
        two = [send("POST", "/orders", {"amount": 5}) for _ in range(2)]
        send("POST", f"/orders/{two[0]['id']}/void")

def test_broken_by_the_set_up(world, respx_mock):
    world.mount(respx_mock)
    for key in "ab":
        world.shop.orders.put(key, {"status": "open"})

def test_held(world, respx_mock):
    world.mount(respx_mock)
    send("POST", "/orders", {"amount": 5})

def test_not_mounted(world):
    two_orders()
"""
    ran = run(body, system="limited:Limited").came_to(1, passed=2, failed=2)

    ran.prints_line("shop.at_most_one_open", "two are open")


@pytest.mark.parametrize("options", ["", "saga=read_only", "workers=2"])
@pytest.mark.parametrize("decorator", ["", "@respx.mock"])
def test_calls_start_empty_in_each_run(run, options, decorator):
    body = f"""
{decorator}
@explore(level="basic", {options})
def test_it(world{"" if decorator else ", respx_mock"}):
    world.mount(respx.mock)
    assert not respx.calls
    read_only()
    assert respx.routes["shop.list"].call_count == 1
"""
    run(body).came_to(0, passed=1).explored(clean=1).does_not_say("gaps")


def test_the_summary_names_an_override(run):
    body = """
@pytest.fixture
def routes(world, respx_mock):
    world.mount(respx_mock)
    return respx_mock

@explore(saga=read_only)
def test_it(routes):
    routes["shop.list"].respond(json={"data": []})
    read_only()
"""
    run(body).came_to(0, passed=1).says("gaps: overridden routes")


def test_a_late_overridden_call_survives_a_real_crash(run):
    body = """
def recover():
    return "compensated"

@explore(crash="real", recover=recover, faults=2)
def test_it(world):
    world.mount(router := respx.Router())
    router["shop.list"].respond(json={"data": []})
    router["shop.place"].side_effect = [httpx.Response(201, json={"id": "or_7"})]
    try:
        send("POST", "/orders", {"amount": 5})
    except httpx.HTTPError:
        read_only()
"""
    plan = "shop.place.1=late-end,shop.list.1=crash-before"
    run(body, f"--saga-plan={plan}").came_to(0, passed=1).says("in place of the fake")


def test_a_fixture_that_all_runs_share_cannot_mount(run):
    body = """
@pytest.fixture
def routes(world, respx_mock):
    world.mount(respx_mock)

@explore(allow_fixtures=True)
def test_it(routes):
    read_only()
"""
    run(body).came_to(1, errors=1).reports_error("world.mount")
