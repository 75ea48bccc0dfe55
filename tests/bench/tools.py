"""The cost of the REST fake, and of a machine with many tools: `python -m tests.bench.tools`.

It updates the benchmark page.
"""

from contextlib import contextmanager, suppress
from functools import partial

import httpx
from hypothesis import seed, settings
from mcp.server import MCPServer
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp
from tests.bench.rounds import Benchmark, measure
from tests.rest.support import URL, serving

from sagaproof import AgentMachine, agents, rest
from sagaproof._api.machine_results import RESULTS
from sagaproof._machine.profiles import usual
from sagaproof._machine.run_script import Found

HTTP = httpx.Client()
PART = "tools"


@contextmanager
def calls_to(system, url):
    """Create, read and delete a contact in a new world. Both fakes have these routes."""
    with serving(system) as world:

        def once():
            world.begin(world.fresh_gate())
            body = {"email": "kim@acme.test", "name": "Kim"}
            contact = HTTP.post(f"{url}/contacts", json=body).raise_for_status().json()["id"]
            HTTP.get(f"{url}/contacts/{contact}").raise_for_status()
            HTTP.delete(f"{url}/contacts/{contact}").raise_for_status()

        yield once


def server_with(count):
    """A server with tools that create, read, update, send and delete, for a fifth as many collections."""
    server = MCPServer("many", log_level="CRITICAL")

    def add(verb, method, path, noun):
        def tool(record_id: str, text: str) -> str:
            url = f"{URL}/{noun}s{path.format(record_id)}"
            return HTTP.request(method, url, json={"text": text}).raise_for_status().text

        server.add_tool(tool, name=f"{verb}_{noun}")

    for letter in "abcdefghijklmnopqrtv"[: count // 5]:
        noun = f"{letter}record"
        add("create", "POST", "", noun)
        add("get", "GET", "/{}", noun)
        add("update", "PATCH", "/{}", noun)
        add("send", "POST", "/{}/send", noun)
        add("delete", "DELETE", "/{}", noun)
    return server


@contextmanager
def verdict_on(count, how):
    @seed(1)
    class Machine(AgentMachine):
        agent = agents.mcp(server_with(count))
        systems = (rest(URL),)

    def once():
        with suppress(Found, ExceptionGroup):
            Machine.run(how)
        answers = RESULTS.pop().session.tool_answers()
        assert sum(tool.is_exercised for tool in answers) == count * 4 // 5

    yield once


def measured(rounds, sizes=(10, 100), how=None):
    how = settings(how or usual(), database=None)
    fakes = {"bundled": ("crm", "https://crm.test"), "rest": (rest(URL), URL)}
    calls = measure(
        [Benchmark(name, partial(calls_to, *one), 100) for name, one in fakes.items()], rounds * 7
    )
    verdicts = measure([Benchmark(str(size), partial(verdict_on, size, how), 1) for size in sizes], rounds)
    few, many = verdicts.values()
    rows = [
        ["A call to the REST fake, in calls to the bundled CRM", f"{calls['rest'] / calls['bundled']:.2f}"],
        [
            f"The time to a verdict on {sizes[1]} tools, in that on {sizes[0]}",
            f"{many / few:.1f} ({many:.0f} s and {few:.0f} s)",
        ],
    ]
    return table_of(["", "ratio"], rows)


if __name__ == "__main__":
    table = measured(rounds=3)
    print(table)
    PAGE.write_text(with_part(PAGE.read_text(encoding="utf-8"), PART, table), encoding="utf-8")
    stamp(PAGE, PART)
