"""Workflows and an activity that do what a script says, for the real server and the stand-in alike.

`python scripted.py ADDRESS QUEUE` runs a worker whose process a script can end.
"""

import asyncio
import os
import sys
from collections import defaultdict
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import RetryPolicy
from temporalio.exceptions import ApplicationError, FailureError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker


def chain(error):
    """Describe an error and its causes by all that a workflow can base a decision on, except the wording."""
    links = []
    while error is not None:
        fields = ("type", "non_retryable", "retry_state", "last_heartbeat_details", "status")
        values = [getattr(error, name, None) for name in fields]
        links.append(" ".join([type(error).__name__, *(str(getattr(v, "name", v)) for v in values if v)]))
        error = error.__cause__
    return links


def options_of(given):
    """Convert the options of a script, whose durations are seconds."""
    options = {}
    for name, value in given.items():
        if name == "retry_policy":
            options[name] = RetryPolicy(**options_of({"initial_interval": 0.1, **value}))
        else:
            options[name] = timedelta(seconds=value) if name.endswith(("_timeout", "_interval")) else value
    return options


class Activities:
    """`log` has the attempts of each workflow. An attempt that hangs ends when `release` is set."""

    def __init__(self, crash):
        self.log = defaultdict(list)
        self.release = defaultdict(asyncio.Event)
        self.crash = crash

    @activity.defn
    async def act(self, script: list[str]) -> str:
        info = activity.info()
        behaviour = script[min(info.attempt, len(script)) - 1]
        log = self.log[info.workflow_id.partition("/")[0]]
        if behaviour == "crash":
            await self.crash()
        log.append(" ".join([behaviour, str(info.attempt), *info.heartbeat_details]))
        try:
            await self.behave(behaviour, self.release[info.workflow_id])
        except asyncio.CancelledError:
            if behaviour.endswith("-watched"):
                log.append("cancelled")
            raise
        return f"attempt {info.attempt}"

    async def behave(self, behaviour, release):
        words = behaviour.split("-")
        if "beat" in words:
            activity.heartbeat("halfway")
        if "hang" in words:
            await release.wait()
        while "beating" in words:
            activity.heartbeat()
            await asyncio.sleep(0.1)
        if "fail" in words:
            raise ConnectionError("down")
        if "reject" in words:
            raise ApplicationError("no", type="Rejected", non_retryable=True)
        if "later" in words:
            raise ApplicationError("busy", type="Busy", next_retry_delay=timedelta(hours=1))


@workflow.defn
class Scripted:
    """Carries out steps, and returns the result or the error of each. `raises` lets an error end it."""

    def __init__(self):
        self.results = []
        self.messages = []

    @workflow.run
    async def run(self, steps: list[dict]) -> list:
        for step in steps:
            try:
                do = getattr(self, f"do_{step['do']}")
                self.results.append(await do(step.get("with"), **options_of(step.get("options", {}))))
            except (FailureError, asyncio.CancelledError) as error:
                if step.get("raises"):
                    raise
                self.results.append(chain(error))
        return self.results

    def do_activity(self, script, **options):
        return workflow.execute_activity("act", script, **options)

    def do_together(self, sizes, **options):
        # No attempt gets as far as the second entry of its script.
        return asyncio.gather(*(self.do_activity(["ok", "x" * size], **options) for size in sizes))

    def do_local(self, script, **options):
        return workflow.execute_local_activity("act", script, **options)

    def do_child(self, steps, **options):
        return workflow.execute_child_workflow("Scripted", steps, id=self.child_id(), **options)

    async def do_start_child(self, steps, **options):
        await workflow.start_child_workflow("Scripted", steps, id=self.child_id(), **options)

    def do_signal_child(self, message):
        return workflow.get_external_workflow_handle(self.child_id()).signal("tell", message)

    def do_cancel_child(self, _):
        return workflow.get_external_workflow_handle(self.child_id()).cancel()

    def do_sleep(self, seconds):
        return asyncio.sleep(seconds)

    async def do_receive(self, _):
        await workflow.wait_condition(lambda: bool(self.messages))
        return self.messages.pop(0)

    async def do_patched(self, name):
        return workflow.patched(name)

    async def do_continue(self, steps):
        workflow.continue_as_new(steps)

    def child_id(self):
        return f"{workflow.info().workflow_id}/child"

    @workflow.signal
    def tell(self, message: str):
        self.messages.append(message)

    @workflow.update
    async def ask(self, script: list[str]) -> str:
        return await self.do_activity(script, start_to_close_timeout=timedelta(seconds=60))

    @ask.validator
    def check(self, script: list[str]):
        if not script:
            raise ValueError("empty")

    @workflow.query
    def so_far(self) -> list:
        return self.results


def worker(client, queue, activities, **options):
    return Worker(
        client,
        task_queue=queue,
        workflows=[Scripted],
        activities=[activities.act],
        workflow_runner=UnsandboxedWorkflowRunner(),
        build_id="test",
        max_heartbeat_throttle_interval=timedelta(seconds=0.1),
        sticky_queue_schedule_to_start_timeout=timedelta(seconds=2),
        **options,
    )


async def main(address, queue):
    await worker(await Client.connect(address), queue, Activities(lambda: os._exit(9))).run()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
