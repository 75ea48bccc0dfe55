"""sagaproof imports nothing during a run, and a user's lazy imports are tested like plain ones.

An import in the first run draws on its virtual clock and randomness, which later runs do not.
"""

import pytest

# Prints each module that is first imported while a run is under way.
CONFTEST = """
import sys

import pytest
from sagaproof._run.runner import Runner

runs, imported, run_saga = [], [], Runner._run_saga


def recording(*args):
    runs.append(True)
    try:
        return run_saga(*args)
    finally:
        runs[-1] = False


class Finder:
    def find_spec(self, name, path, target=None):
        frame = sys._getframe(1)
        while "importlib" in frame.f_globals["__name__"] or frame.f_code.co_name == "find_spec":
            frame = frame.f_back
        importer = frame.f_globals["__name__"]
        if runs and runs[-1] and (name.startswith("sagaproof") or importer.startswith(OURS)):
            imported.append(f"{name} by {importer}")


OURS = ("sagaproof", "shop", "test_")
Runner._run_saga = recording
sys.meta_path.insert(0, Finder())


def pytest_unconfigure():
    print(f"has runs: {bool(runs)}; imported: {imported}")
"""

HEAD = """
from unittest import mock

import pytest
from sagaproof import explore, observed, write
"""

NEWS = 'observed("https://news.test", writes=[write("POST /members")])'

KINDS = {
    "fakes": """
@explore(systems=["billing"], faults=1)
def test_it(world):
    world.billing.add_customer("cus_7")
    world.billing.issue_credit(customer="cus_7", amount=1)
""",
    "respx": f"""
import httpx

def subscribe():
    httpx.post("https://news.test/members", json={{}}, timeout=5).raise_for_status()

@explore(saga=subscribe, systems=[{NEWS}], faults=1)
def test_it(respx_mock):
    respx_mock.post("https://news.test/members").respond(201)
    subscribe()
""",
    "mount": """
import httpx

@explore(systems=["billing"], faults=1)
def test_it(world, respx_mock):
    world.mount(respx_mock)
    world.billing.add_customer("c")
    httpx.post("https://billing.test/credits", json={"customer": "c", "amount": 1}, timeout=5)
""",
    "mock": """
def book(hotel):
    hotel.reserve("ada")

@explore(saga=book, systems=[observed("hotel", writes=[write("reserve")])], faults=1)
def test_it():
    hotel = mock.Mock()
    book(hotel)
""",
    "app": """
import requests

def app(environ, start_response):
    start_response("201 Created", [])
    return [b""]

def subscribe():
    requests.post("https://news.test/members", timeout=5).raise_for_status()

@explore(saga=subscribe, systems=[observed("https://news.test", app=app, writes=[write("POST /members")])])
def test_it():
    subscribe()
""",
    "async": """
import asyncio, httpx

@explore(systems=["mail"], faults=1)
async def test_it(world):
    await asyncio.sleep(1)
    async with httpx.AsyncClient() as client:
        await client.post("https://mail.test/messages", json={"to": "a@example.com"})
""",
    "rest": """
import httpx
from sagaproof import rest

@explore(systems=[rest("https://shop.test")], faults=1)
def test_it(world):
    httpx.get("https://shop.test/orders", timeout=5)
    httpx.post("https://shop.test/orders", json={"item": 1}, timeout=5)
""",
    "runtime": """
from sagaproof.saga import Runtime, tool

@explore(systems=["billing"], faults=1)
def test_it(world):
    @tool(effect="irreversible")
    def note(text: str):
        world.billing.issue_credit(customer="c", amount=1)

    world.billing.add_customer("c")
    with Runtime([note], journal=world.journal).resume("order") as saga:
        saga.call("note", {"text": "hello"})
""",
    "machine": """
from hypothesis import settings
from sagaproof import AgentMachine
from sagaproof.saga import Tool

def credit(amount: int): ...

class Dispatcher:
    tools = [Tool(credit, effect="convergent")]
    def __init__(self, world): self.world = world
    def call(self, name, args, call_id): return self.world.billing.issue_credit(customer="c", amount=1)
    def give_up(self, reason): return "compensated"
    def finish(self): return "completed"

class Machine(AgentMachine):
    agent = Dispatcher
    systems = ["billing"]
    options = {"level": "basic"}
    set_up = staticmethod(lambda world: world.billing.add_customer("c"))

TestIt = Machine.TestCase
TestIt.settings = settings(max_examples=3, database=None)
""",
    "freezegun": """
import freezegun

@explore(systems=[], faults=1)
def test_it(world):
    with freezegun.freeze_time("2030-01-01", ignore=["test_", "conftest"]):
        pass
""",
}


def run(pytester, monkeypatch, source, *plugins):
    """Run a test in a fresh process, in which nothing is imported yet."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makeconftest(CONFTEST)
    pytester.makepyfile(test_it=HEAD + source)
    plugins = ("_sagaproof_pytest", *plugins, *["respx.plugin"] * ("respx_mock" in source))
    return pytester.runpytest_subprocess(*(f"-p{name}" for name in plugins)).stdout.str()


@pytest.mark.sampled(4)
@pytest.mark.integration
@pytest.mark.parametrize("kind", KINDS)
def test_sagaproof_imports_nothing_in_a_run(pytester, monkeypatch, kind):
    said = run(pytester, monkeypatch, KINDS[kind])

    assert "harness error" not in said
    assert "has runs: True; imported: []" in said


SHOP = """
lazy import {client}
lazy import not_installed
lazy from time import sleep

lazy from shop_errors import Declined

MAIL = {{"to": "a@example.com", "subject": "Hello", "body": "Hello"}}

def subscribe():
    sleep(3600)
    try:
        {client}.post("https://mail.test/messages", json=MAIL, timeout=5)
    except Declined:
        not_installed.report()
"""


@pytest.mark.sampled(1)
@pytest.mark.integration
@pytest.mark.parametrize("client", ["httpx", "requests"])
def test_a_users_lazy_client_is_intercepted_and_their_lazy_sleep_is_virtual(pytester, monkeypatch, client):
    pytester.makepyfile(shop=SHOP.format(client=client), shop_errors="class Declined(Exception): ...")
    source = """
import time, shop

@explore(systems=["mail"], faults=1)
def test_it(world):
    shop.subscribe()

def test_sleep_is_real_afterwards():
    assert shop.sleep is time.sleep
"""
    said = run(pytester, monkeypatch, source)

    assert "mail.send.1=503" in said
    assert "1 failed, 1 passed" in said
    assert "has runs: True; imported: []" in said


@pytest.mark.integration
def test_the_mock_of_a_lazy_name_fails_like_the_real_client(pytester, monkeypatch):
    pytester.makepyfile(
        shop="""
lazy import requests

def subscribe():
    requests.post("https://news.test/members", timeout=5)
"""
    )
    source = f"""
import shop

@explore(saga=shop.subscribe, systems=[{NEWS}], faults=1)
def test_it():
    with mock.patch("shop.requests"):
        shop.subscribe()
"""
    said = run(pytester, monkeypatch, source)

    assert "ignored-failure" in said
    assert "news.post_members.1=503" in said
