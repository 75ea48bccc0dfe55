"""Record a new folder of histories: `./dev exec python -m tests.saga.temporal.record NAME [STORY ...]`."""

import asyncio
import json
import sys
import threading
from pathlib import Path

from tests.saga.temporal.driver import FAST_TIMERS, driving, until_waiting
from tests.saga.temporal.shop import Http
from tests.saga.temporal.workflows import Bulk, Cart, Impatient, Insistent, Redelivered, Repeating, Scripted
from tests.temporal_server import development_server

from sagaproof.saga import IN_FLIGHT, Decision, Found, NothingToUndo, PartialEffect

HISTORIES = Path(__file__).with_name("histories")
NO, DOWN = Http(422), Http(503)


async def completed(order):
    """Concurrent calls, a retry, a lookup and an approval."""
    await order.start(
        "quote hold+charge mail", runtime="careful", charge=[DOWN, DOWN], lookup=[Found({"id": "ch_1"})]
    )
    await order.decide(Decision.approve())
    assert await order.status() == "completed"


async def compensated(order):
    """A fence, a retried undo and its verification."""
    await order.start("hold charge", charge=[DOWN, NO], release=[DOWN, NothingToUndo()])
    assert await order.status() == "compensated"


async def waiting(order):
    """Still open: a partial effect, a failed undo, a case that is sent again, and a decision that failed."""
    await order.start("charge", charge=[PartialEffect({"id": "ch_1"})], refund=[NO, NO], desk=[NO, "T-1"])
    assert (await order.decide(Decision.retry()))["state"] == "escalated"


async def cancelled(order):
    """Cancelled while a call waits for approval."""
    await order.start("charge mail", runtime="careful")
    await order.case()
    await order.handle.cancel()
    await asyncio.gather(order.handle.result(), return_exceptions=True)
    assert (await order.state())["state"] == "compensated"


async def closed_early(order):
    """The workflow fails beside an open saga."""
    await order.start_workflow(Cart, "gather")
    await until_waiting(order.handle)
    await order.handle.signal(Cart.close, "fail")
    await asyncio.gather(order.handle.result(), return_exceptions=True)
    assert order.service.names == "charge refund"


async def never_finished(order):
    """The workflow returns on a saga without a block."""
    await order.start_workflow(Cart, "no block")
    await order.handle.signal(Cart.close, "return")
    await order.handle.result()
    assert order.service.names == "charge desk"


async def wide(order):
    """More reads than the history has room for, should each return as much as it may."""
    await order.start_workflow(Bulk, [["charge", 1, 0], ["quote", 32, 0]])
    assert (await order.handle.result())[0]["ok"] == 33


async def miss_deadline(order, *, waits):
    """Let the first charge return only after the workflow's timer, and return the keys of all charges."""
    expired = threading.Event()
    order.service.script = {"charge": [lambda: expired.wait(60) and {"id": "ch_1"}]}
    await order.start_workflow(Impatient, waits)
    while not await order.events("timer_fired"):  # noqa: ASYNC110 - the server has to be polled
        await asyncio.sleep(0.05)
    expired.set()
    assert await order.handle.result() == "completed"
    return order.service.received("charge")


async def deadline(order):
    """A charge is tried again after `wait_for`."""
    assert len(await miss_deadline(order, waits=True)) == 1


async def abandoned(order):
    """A charge is tried again while its cancelled call is still in flight."""
    assert len(await miss_deadline(order, waits=False)) == 1


async def repeat(order, tool, *, gives_up=False):
    """Leave the first of three calls unknown, and return the status."""
    order.service.script = {tool: [DOWN, DOWN]}
    await order.start_workflow(Repeating, tool, gives_up)
    return await order.handle.result()


async def sent_anew(order):
    """A convergent call is repeated after another one."""
    assert await repeat(order, "label") == "completed"
    assert len(set(order.service.received("label"))) == 3


async def overtaken(order):
    """A compensable call is repeated after another one."""
    assert await repeat(order, "rename") == "escalated"


async def overtaken_and_undone(order):
    """The same saga is given up."""
    assert await repeat(order, "rename", gives_up=True) == "escalated"


async def unsent(order):
    """A refused call is requested again after its retry."""
    await order.start_workflow(Redelivered)
    await order.handle.result()
    assert order.service.names == "label mail"


async def rejected_lookup(order):
    """The saga finishes just after a lookup was rejected. The charge and each mail ask once."""
    order.service.script = {"charge": [DOWN, DOWN], "lookup": [NO] * 4}
    await order.start_workflow(Insistent)
    assert await order.handle.result() == "escalated"
    assert len(order.service.received("lookup")) == 3


async def escalates(order, calls, *, gives_up=False, **script):
    order.service.script = script
    await order.start_workflow(Scripted, calls, gives_up)
    status = await order.handle.result()
    assert (status, order.service.received("mail")) == ("escalated", [])


async def found_late(order):
    """A charge is found only after another write, just before the pivot."""
    calls = [("charge", {}), ("file", {"text": "A"}), ("mail", {})]
    await escalates(order, calls, charge=[DOWN, DOWN], lookup=[IN_FLIGHT, Found({"id": "ch_1"})])


async def overtaken_by_another_tool(order):
    """A call is repeated after one of another tool, and the saga is given up."""
    calls = [("rename", {"text": "A"}), ("file", {"text": "B"}), ("rename", {"text": "A"})]
    await escalates(order, calls, gives_up=True, rename=[DOWN, DOWN])


async def not_found(order):
    """A refund is throttled, and then finds no charge."""
    await escalates(order, [("charge", {})], gives_up=True, refund=[Http(429), Http(404)])


DOUBTS = (found_late, overtaken_by_another_tool, not_found)
REPEATS = (deadline, abandoned, sent_anew, overtaken, overtaken_and_undone, unsent, rejected_lookup)
STORIES = (completed, compensated, waiting, cancelled, closed_early, never_finished, wide, *REPEATS, *DOUBTS)


def without_traces(fields):
    return {name: value for name, value in fields.items() if name != "stackTrace"}


async def record(address, story):
    async with driving(address) as order:
        await story(order)
        history = await order.handle.fetch_history()
    events = json.loads(history.to_json(), object_hook=without_traces)["events"]
    lines = ",\n".join(json.dumps(event, separators=(",", ":")) for event in events)
    return f'{{"events":[\n{lines}\n]}}\n'


def main(name, *stories):
    folder = HISTORIES / name
    folder.mkdir(parents=True)  # fails if it exists: recorded histories are never replaced
    with development_server(*FAST_TIMERS) as address:
        for story in [story for story in STORIES if story.__name__ in stories] or STORIES:
            (folder / f"{story.__name__}.json").write_text(asyncio.run(record(address, story)))


if __name__ == "__main__":
    main(*sys.argv[1:])
