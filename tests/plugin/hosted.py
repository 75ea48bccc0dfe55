"""One saga under each entry point, for the tests of what its host does to the harness."""

from functools import partial

APP = """
import httpx

def send(method, path):
    return httpx.request(method, "https://shop.test" + path, timeout=5).raise_for_status().json()

def book(shop):
    shop.get_cart("kim")
    shop.update_order("order_1")

def order(shop):
    return around(lambda: book(shop))
"""

_HEAD = """
import hypothesis, pytest
from unittest import mock
from sagaproof import AgentMachine, agents, explore, observed, rest, write
import app
"""

_TESTS = {
    "world": """
@explore(level="basic", faults=1)
def test_order(world):
    world.billing.add_customer("cus_7")
    app.around(lambda: world.direct.billing.charge(customer="cus_7", amount=900, key="order-7") and None)
""",
    "saga": """
SHOP = observed("mock:shop", writes=[write("update_order")], reads=["get_cart"])

@explore(saga=app.order, systems=[SHOP], level="basic", faults=1)
def test_order():
    app.order(mock.Mock())
""",
    "machine": """
import httpx

TOOLS = [{"type": "function", "function": {"name": "create_note", "parameters": {"type": "object"}}}]

def converse(prompt):
    messages = [{"role": "user", "content": prompt}]
    while True:
        body = {"model": "m", "messages": messages, "tools": TOOLS}
        response = httpx.post("https://model.test/v1/chat/completions", json=body)
        reply = response.json()["choices"][0]["message"]
        if not reply.get("tool_calls"):
            return reply["content"]
        messages.append(reply)
        for call in reply["tool_calls"]:
            try:
                content = str(app.send("POST", "/notes"))
            except httpx.HTTPError:
                content = '{"error": "failed"}'
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": content})

class Machine(AgentMachine):
    agent = agents.model_api(lambda prompt: app.around(lambda: converse(prompt)))
    systems = [rest("https://shop.test")]
    options = {"level": "basic"}
    accept = {"no-rollback": "each call stands alone", "repeated-tool-call": "a second note does no harm"}

TestMachine = Machine.TestCase
TestMachine.settings = hypothesis.settings(max_examples=3, stateful_step_count=3, derandomize=True)
""",
}

ENTRY_POINTS = list(_TESTS)


def files_of(entry_point, around, conftest=""):
    return {"app": APP + around, "test_app": _HEAD + _TESTS[entry_point], "conftest": conftest}


def hosted(example, entry_point, around, conftest=""):
    """Return a function that runs pytest on a correct saga, inside the `around(work)` of this source."""
    files = files_of(entry_point, around, conftest)
    return partial(example(files).run, "--saga-report=out")
