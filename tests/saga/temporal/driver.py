"""Start and watch the workflows of the tests on a real server."""

import asyncio
import itertools
from contextlib import asynccontextmanager

from temporalio.client import Client
from temporalio.worker import Worker
from tests.saga.temporal.shop import ACTIVITIES, SERVICES, echo
from tests.saga.temporal.workflows import (
    Bulk,
    Cart,
    Impatient,
    Insistent,
    Order,
    Parent,
    Redelivered,
    Repeating,
    Scripted,
    Subscription,
)

from sagaproof.saga.temporal import decide

# By default a timer takes at least a second.
FAST_TIMERS = ("--dynamic-config-value", 'history.timerProcessorMaxTimeShift="1ms"')

WORKFLOWS = [Order, Subscription, Cart, Parent, Bulk, Impatient, Repeating, Redelivered, Insistent, Scripted]

_NUMBERS = itertools.count(1)


async def until(condition):
    while not condition():  # noqa: ASYNC110 - set by other threads and processes
        await asyncio.sleep(0.01)


async def until_waiting(handle):
    while not await handle.query(Cart.is_waiting):  # noqa: ASYNC110 - the server has to be polled
        await asyncio.sleep(0.05)


class Driver:
    def __init__(self, client):
        self.client = client
        self.id = f"order:{next(_NUMBERS)}"
        self.service = SERVICES[self.id]
        self.handle = client.get_workflow_handle(self.id)

    async def start(self, turns, *, runtime="saga", args=None, **script):
        self.service.script = {name: list(outcomes) for name, outcomes in script.items()}
        await self.start_workflow(Order, runtime, turns, args or {})

    async def start_workflow(self, kind, *args):
        await self.client.start_workflow(kind.run, args=args, id=self.id, task_queue=self.id)

    async def events(self, kind):
        history = await self.handle.fetch_history()
        return [event for event in history.events if event.HasField(f"{kind}_event_attributes")]

    async def run(self, turns, **options):
        await self.start(turns, **options)
        return await self.handle.result()

    async def status(self):
        return (await self.handle.result())["status"]

    async def state(self):
        (state,) = await self.handle.query("sagaproof.state")
        return state

    async def case(self):
        """Wait until the workflow knows that the desk has a case, and return it."""
        await until(lambda: self.service.received("desk") and not self.service.script.get("desk"))
        while "-sent" not in " ".join((await self.state())["records"]):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        return self.service.received("desk")[-1][0]

    async def decide(self, decision, **options):
        return await decide(self.client, (await self.case()).saga, decision, by="ana", **options)


@asynccontextmanager
async def driving(address, *, seconds=60, **options):
    """Run a sandboxed worker that evicts the workflow after each task, and so replays it for the next."""
    driver = Driver(await Client.connect(address, identity="test"))
    options = {"activities": [*ACTIVITIES, echo], "max_cached_workflows": 0, **options}
    worker = Worker(driver.client, task_queue=driver.id, workflows=WORKFLOWS, build_id="test", **options)
    async with worker, asyncio.timeout(seconds):
        yield driver
