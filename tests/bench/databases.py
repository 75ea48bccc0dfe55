"""The cost of a database and of interleaving: `python -m tests.bench.databases`.

It stores the results and updates the benchmark page.
"""

import asyncio
import json
import sqlite3
import time
from contextlib import closing, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import httpx
from tests.bench import ours
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp
from tests.bench.rounds import Benchmark, measure
from tests.bench.saga import set_up, systems
from tests.campaigns import explored

from sagaproof import database, explore

RESULTS = Path(__file__).with_name("results") / "databases.json"
SIZES = (1_000, 20_000)
SCHEDULES = 70
RESERVE = ("UPDATE products SET stock = stock - 1 WHERE id = 1", "INSERT INTO orders VALUES (7, 'open')")
CONFIRM = "UPDATE orders SET status = 'paid' WHERE id = 7"
NOTES = "https://crm.test/tickets/9104/notes"


def create_store(path, products):
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute("CREATE TABLE products (id INTEGER PRIMARY KEY, name TEXT, stock INTEGER)")
        connection.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY, status TEXT)")
        rows = ((number, f"product {number}") for number in range(1, products + 1))
        connection.executemany("INSERT INTO products VALUES (?, ?, 5)", rows)


def capture_test(path, sagas, starts):
    """Return a test with two commits. It appends the CPU time of its saga, and the time when it starts."""

    def saga():
        with closing(sqlite3.connect(path)) as connection:
            for statements in (RESERVE, [CONFIRM]):
                with connection:
                    for sql in statements:
                        connection.execute(sql)

    @explore(saga=saga, systems=[database(path)], faults=0)
    def test():
        starts.append(time.process_time())
        saga()
        sagas.append(time.process_time() - starts[-1])

    return test


def capture(rounds):
    """Return, by number of rows, the CPU seconds of the saga with capture, and of a whole run."""
    sagas, runs = ({size: [] for size in SIZES} for _ in range(2))
    with TemporaryDirectory() as folder:
        for size in SIZES:
            create_store(Path(folder, str(size)), size)
        for size in SIZES * rounds:
            starts = []
            campaign = explored(capture_test(Path(folder, str(size)), sagas[size], starts))
            assert not campaign.findings
            runs[size].append(starts[-1] - starts[-2])
    return {str(size): {"saga": median(sagas[size]), "run": median(runs[size])} for size in SIZES}


def with_threads(client, is_interleaved):
    def saga(name):
        for call in range(4):
            client.post(NOTES, json={"text": f"{name} {call}"}).raise_for_status()

    def body(world):
        set_up(world)
        if is_interleaved:
            world.together(partial(saga, "a"), partial(saga, "b"), preemptions=None)
        else:
            saga("a")
            saga("b")

    return body


def with_tasks(client, is_interleaved):
    async def saga(name):
        for call in range(4):
            (await client.post(NOTES, json={"text": f"{name} {call}"})).raise_for_status()

    async def body(world):
        set_up(world)
        if is_interleaved:
            await world.together(saga("a"), saga("b"), preemptions=None)
        else:
            await saga("a")
            await saga("b")

    return body


def all_schedules(body):
    campaign = explored(explore(systems=list(systems()), faults=0, level="strict")(body))
    assert (campaign.runs, len(campaign.findings)) == (SCHEDULES, 0)


@contextmanager
def bodies():
    asynchronous = httpx.AsyncClient()
    with httpx.Client() as client:
        yield {"threads": partial(with_threads, client), "asyncio": partial(with_tasks, asynchronous)}
    asyncio.run(asynchronous.aclose())


def interleaving(rounds):
    """Return, for threads and tasks, the CPU seconds of a serial and of an interleaved run."""
    found = {}
    with bodies() as kinds:
        for kind, body in kinds.items():
            serial = Benchmark("serial", partial(ours.runs, body(False)), SCHEDULES)
            campaign = Benchmark("interleaved", partial(nullcontext, partial(all_schedules, body(True))), 1)
            found[kind] = measure([serial, campaign], rounds)
            found[kind]["interleaved"] /= SCHEDULES
    return found


def measured(rounds):
    return {"capture": capture(rounds * 10), "interleaving": interleaving(rounds)}


def filled(page, found):
    small, large = (found["capture"][str(size)] for size in SIZES)
    sizes = f"{SIZES[1]:,} rows against {SIZES[0]:,}"
    compared = [
        (f"Two commits with capture, {sizes}", large["saga"], small["saga"]),
        (f"The whole run with its reset, {sizes}", large["run"], small["run"]),
        *(
            (f"Interleaved run against a serial one, {kind}", one["interleaved"], one["serial"])
            for kind, one in found["interleaving"].items()
        ),
    ]
    rows = [
        [what, f"{cost * 1000:.2f}", f"{base * 1000:.2f}", f"**{cost / base:.2f}**"]
        for what, cost, base in compared
    ]
    return with_part(page, "databases", table_of(["comparison", "ms", "against, ms", "ratio"], rows))


if __name__ == "__main__":
    results = measured(rounds=9)
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), results), encoding="utf-8")
    stamp(PAGE, "databases")
    print(f"{PAGE} is up to date again")
