"""A worker process of test_kills.py. It ends when its standard input is closed."""

import asyncio
import sys
from datetime import timedelta

from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import Worker

with workflow.unsafe.imports_passed_through():
    from tests.saga.temporal.kill_tools import runtime


@workflow.defn
class Sale:
    @workflow.run
    async def run(self, order: int) -> str:
        async with runtime.start() as saga:
            for tool in ("reserve", "charge", "ship"):
                if not (await saga.call(tool, {"order": order})).ok:
                    await saga.give_up()
                    break
        return saga.ending.status.value


async def main(address, queue):
    async with Worker(
        await Client.connect(address),
        task_queue=queue,
        workflows=[Sale],
        activities=runtime.activities,
        build_id="test",
        sticky_queue_schedule_to_start_timeout=timedelta(seconds=1),
    ):
        await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
