"""The stand-in and the real server make the same attempts, with the same outcomes, for each script."""

import asyncio
import sys
from typing import NamedTuple

import pytest
import temporalio.client
from temporalio.client import Client, WorkflowUpdateStage
from temporalio.common import WorkflowIDConflictPolicy, WorkflowIDReusePolicy
from temporalio.exceptions import TemporalError
from temporalio.workflow import ActivityCancellationType, ChildWorkflowCancellationType, ParentClosePolicy
from tests.temporal import scripted
from tests.temporal_server import development_server

from sagaproof._drivers.engines.temporal.compat import connected
from sagaproof._drivers.engines.temporal.server.server import Server
from sagaproof._drivers.engines.temporal.server.service import Service
from sagaproof._sandbox.virtual_loop import run_async
from sagaproof._sandbox.virtual_time import VirtualTime
from sagaproof._world.clock import Clock

pytestmark = [
    pytest.mark.integration,
    pytest.mark.filterwarnings("ignore::temporalio.workflow.UnfinishedUpdateHandlersWarning"),
    pytest.mark.filterwarnings("ignore:Cannot find activity to cancel"),  # a race in the real worker
]

SHORT = 5
"""A timeout that is meant to pass. An attempt that does not hang must beat it even on a busy machine."""


def step(do, argument=None, *, raises=False, **options):
    return {"do": do, "with": argument, "raises": raises, "options": options}


def act(*script, do="activity", attempts=3, timeout=120, retry=None, **options):
    policy = {"maximum_attempts": attempts, **(retry or {})}
    return step(do, script, start_to_close_timeout=timeout, retry_policy=policy, **options)


def together(size):
    return step("together", [size] * 4, start_to_close_timeout=120)


class Case(NamedTuple):
    """The steps of the workflow, the methods of `Session` that its client calls, and its options."""

    steps: list
    client: str = ""
    options: dict | None = None
    queue: str = "cached"


class Session:
    """What a client can do with the workflow of a case."""

    def __init__(self, client, activities, name, case):
        self.client, self.activities, self.name, self.case = client, activities, name, case
        self.handle = client.get_workflow_handle(name)
        self.log = activities.log[name]

    async def play(self):
        seen = []
        await self.start(**scripted.options_of(self.case.options or {}))
        for action in [*self.case.client.split(), "result", "status"]:
            try:
                seen.append((action, await asyncio.wait_for(getattr(self, action)(), 100)))
            except TemporalError as error:
                seen.append((action, scripted.chain(error)))
        return {"attempts": list(self.log), "outcomes": seen}

    async def start(self, **options):
        case = self.case
        await self.client.start_workflow(
            "Scripted", case.steps, id=self.name, task_queue=case.queue, **options
        )

    def start_unique(self):
        return self.start(id_reuse_policy=WorkflowIDReusePolicy.REJECT_DUPLICATE)

    def start_if_failed(self):
        return self.start(id_reuse_policy=WorkflowIDReusePolicy.ALLOW_DUPLICATE_FAILED_ONLY)

    def start_with_signal(self):
        return self.start(start_signal="tell", start_signal_args=["with start"])

    def start_with_update(self):
        policy = WorkflowIDConflictPolicy.USE_EXISTING
        start = temporalio.client.WithStartWorkflowOperation(
            "Scripted", [], id=self.name, task_queue="cached", id_conflict_policy=policy
        )
        return self.client.execute_update_with_start_workflow("ask", ["ok"], start_workflow_operation=start)

    async def until(self, is_reached):
        while not is_reached(await self.handle.describe()):  # noqa: ASYNC110  # the server has to be polled
            await asyncio.sleep(0.2)

    def running(self):
        return self.until(lambda _: self.log)

    def backing_off(self):
        return self.until(
            lambda seen: any(one.attempt > 1 for one in seen.raw_description.pending_activities)
        )

    def attempt_cancelled(self):
        return self.until(lambda _: "cancelled" in self.log)

    async def first_step_done(self):
        while not await self.query():  # noqa: ASYNC110
            await asyncio.sleep(0.2)

    async def release(self):
        await self.query()  # its response follows the workflow task that is pending
        self.activities.release[self.name].set()

    def cancel(self):
        return self.handle.cancel()

    def terminate(self):
        return self.handle.terminate()

    def signal(self):
        return self.handle.signal("tell", "hello")

    def query(self):
        return self.handle.query("so_far")

    def unknown_query(self):
        return self.handle.query("unknown")

    def update(self):
        return self.handle.execute_update("ask", ["ok"], id="same")

    def failing_update(self):
        return self.handle.execute_update("ask", ["reject"])

    def invalid_update(self):
        return self.handle.execute_update("ask", [])

    async def unfinished_update(self):
        update = await self.handle.start_update("ask", ["hang"], wait_for_stage=WorkflowUpdateStage.ACCEPTED)
        await self.running()
        await self.signal()
        return await update.result()

    def result(self):
        return self.handle.result()

    def child_result(self):
        return self.client.get_workflow_handle(f"{self.name}/child").result()

    async def status(self):
        return (await self.handle.describe()).status.name


WAIT = ActivityCancellationType.WAIT_CANCELLATION_COMPLETED
RECEIVE = step("receive", raises=True)
REJECT = act("reject", raises=True)
HANG = act("hang", raises=True)
LONG_BACKOFF = {"initial_interval": 600}

CASES = {
    "success": Case([act("ok"), step("sleep", 0.1), act("ok")]),
    "retry succeeds": Case([act("fail", "fail", "ok")]),
    "attempts run out": Case([act("fail"), act("ok")]),
    "default policy": Case([step("activity", ["fail", "fail", "ok"], start_to_close_timeout=120)]),
    "non-retryable error": Case([act("fail", "reject", "ok")]),
    "non-retryable last attempt": Case([act("reject", attempts=1)]),
    "non-retryable type": Case([act("fail", retry={"non_retryable_error_types": ["ConnectionError"]})]),
    "timeout, then success": Case([act("hang", "ok", timeout=SHORT)]),
    "only timeouts": Case([act("hang", timeout=SHORT, attempts=2)]),
    "failure, then timeout": Case([act("fail", "hang", timeout=SHORT, attempts=2)]),
    "timeout, then rejection": Case([act("hang", "reject", timeout=SHORT)]),
    "non-retryable timeout": Case(
        [act("hang", timeout=SHORT, retry={"non_retryable_error_types": ["TemporalTimeout:StartToClose"]})]
    ),
    "worker cancels after timeout": Case(
        [act("hang-watched", timeout=SHORT, attempts=1)], "attempt_cancelled"
    ),
    "result after timeout": Case(
        [act("hang", timeout=SHORT, attempts=1), RECEIVE], "first_step_done release signal"
    ),
    "deadline in an attempt": Case([act("fail", "hang", schedule_to_close_timeout=2 * SHORT)]),
    "deadline before the retry": Case([act("fail", retry=LONG_BACKOFF, schedule_to_close_timeout=60)]),
    "deadline after a timeout": Case(
        [act("hang", timeout=SHORT, retry=LONG_BACKOFF, schedule_to_close_timeout=60)]
    ),
    "backoff grows": Case(
        [act("fail", retry={"initial_interval": 1, "backoff_coefficient": 90}, schedule_to_close_timeout=60)]
    ),
    "backoff is capped": Case(
        [act("fail", retry={"maximum_interval": 1, "backoff_coefficient": 900}, schedule_to_close_timeout=60)]
    ),
    "next retry delay": Case([act("later", "ok", schedule_to_close_timeout=60)]),
    "no worker": Case([act("ok", task_queue="nobody", schedule_to_start_timeout=1)]),
    "heartbeat timeout": Case([act("beat-hang", heartbeat_timeout=SHORT, attempts=1)]),
    "heartbeat details": Case([act("beat-hang", "ok", heartbeat_timeout=SHORT)]),
    "cancel, then compensate": Case([act("hang-watched"), act("ok")], "running cancel"),
    "cancel ends the workflow": Case([HANG], "running cancel"),
    "cancel at a heartbeat": Case([act("beating-watched", cancellation_type=WAIT)], "running cancel"),
    "cancel waits for success": Case(
        [act("hang", cancellation_type=WAIT), act("ok")], "running cancel release"
    ),
    "cancel stops retries": Case([act("hang-fail", cancellation_type=WAIT)], "running cancel release"),
    "cancel abandons": Case(
        [act("beating", cancellation_type=ActivityCancellationType.ABANDON)], "running cancel"
    ),
    "cancel in a backoff": Case(
        [act("fail", retry=LONG_BACKOFF, cancellation_type=WAIT)], "backing_off cancel"
    ),
    "cancel twice": Case([step("sleep", 600), RECEIVE], "query cancel first_step_done cancel query signal"),
    "terminate": Case([act("hang"), act("ok")], "running terminate"),
    "commands just below 4 MiB": Case([together(1_040_000)]),
    "commands just above 4 MiB": Case([act("ok"), together(1_050_000), act("ok")]),
    "large commands in two tasks": Case([together(600_000), together(600_000)]),
    "too large for a retry": Case([together(1_050_000)], "", {"retry_policy": {"maximum_attempts": 2}}),
    "child's commands too large": Case([step("child", [together(1_050_000)])]),
    "local retry": Case([act("fail", "ok", do="local")]),
    "local attempts run out": Case([act("fail", do="local")]),
    "local rejection": Case([act("reject", do="local")]),
    "local timeout": Case(
        [act("fail", "hang", do="local", timeout=SHORT, attempts=2)], "", {"task_timeout": 60}
    ),
    "local cancel": Case([act("hang", do="local"), act("ok")], "running cancel"),
    # The real worker would shorten a start_to_close_timeout to the deadline, and the two timers would race.
    "local deadline": Case(
        [step("local", ["hang"], schedule_to_close_timeout=SHORT)], "", {"task_timeout": 60}
    ),
    "workflow fails": Case([REJECT]),
    "workflow retries": Case([act("ok"), REJECT], "", {"retry_policy": {"maximum_attempts": 2}}),
    "workflow times out": Case([step("receive"), act("ok")], "", {"execution_timeout": 2}),
    "continue as new": Case([act("ok"), step("continue", [act("fail", "ok")])]),
    "child succeeds": Case([step("child", [step("continue", [act("ok")])])]),
    "child fails": Case([step("child", [REJECT])]),
    "child retries": Case([step("child", [REJECT], retry_policy={"maximum_attempts": 2})]),
    "child times out": Case([step("child", [RECEIVE], run_timeout=2)]),
    "child id in use": Case([step("start_child", [RECEIVE]), step("child", [])]),
    **{
        f"child {kind.name}": Case([step("child", [HANG], cancellation_type=kind)], "running cancel")
        for kind in ChildWorkflowCancellationType
    },
    "child compensates": Case([step("child", [act("hang"), act("ok")])], "running cancel"),
    **{
        f"parent closes with {policy.name}": Case(
            [step("start_child", [HANG], parent_close_policy=policy), RECEIVE], "running signal child_result"
        )
        for policy in (ParentClosePolicy.TERMINATE, ParentClosePolicy.REQUEST_CANCEL)
    },
    "abandoned child": Case(
        [
            step("start_child", [RECEIVE, step("sleep", 1)], parent_close_policy=ParentClosePolicy.ABANDON),
            step("signal_child", "go"),
        ],
        "result child_result",
    ),
    "external workflow missing": Case([step("signal_child", "go"), step("cancel_child")]),
    "messages": Case([RECEIVE], "query unknown_query update update failing_update invalid_update signal"),
    "messages after the end": Case([act("ok")], "result query signal update cancel terminate"),
    "unfinished update": Case([RECEIVE], "unfinished_update"),
    "update with start": Case([RECEIVE], "start_with_update signal"),
    "id reuse": Case([RECEIVE], "start start_with_signal result start_unique start_if_failed"),
    "replay at each task": Case(
        [step("patched", "new"), act("fail", "ok"), RECEIVE],
        "first_step_done invalid_update signal",
        queue="uncached",
    ),
    "crash": Case([step("patched", "new"), act("crash", "ok", timeout=SHORT)], queue="crash 1"),
    "crash in the last attempt": Case([act("crash", timeout=SHORT, attempts=1), act("ok")], queue="crash 2"),
}


async def play(address, names, *, crash=None):
    """Play cases at the same time. Without `crash`, a worker that has to crash is a process of its own."""
    client, activities = await Client.connect(address), scripted.Activities(crash)
    done = asyncio.Event()

    async def work(queue):
        if queue.startswith("crash") and crash is None:
            process = await asyncio.create_subprocess_exec(sys.executable, scripted.__file__, address, queue)
            assert await process.wait() == 9
        async with scripted.worker(
            client, queue, activities, max_cached_workflows=0 if queue == "uncached" else 500
        ):
            await done.wait()

    workers = asyncio.gather(*map(work, {CASES[name].queue for name in names}))
    sessions = []
    for name in names:
        sessions.append(asyncio.create_task(Session(client, activities, name, CASES[name]).play()))
        await asyncio.sleep(0.1)  # a burst would eat into the timeouts
    results = await asyncio.gather(*sessions, return_exceptions=True)
    done.set()
    await workers
    return dict(zip(names, results, strict=True))


@pytest.fixture(scope="module")
def on_real_server():
    with development_server() as address:
        return asyncio.run(play(address, list(CASES)))


def on_stand_in(name):
    clock = Clock()
    server = Server(lambda: clock.elapsed)

    async def crash():
        server.crash_workers()
        server.restart_workers()
        await asyncio.Event().wait()

    with connected(server, Service(server).call), VirtualTime() as time:
        time.begin(clock, lambda _: None)
        return run_async(play("127.0.0.1:0", [name], crash=crash), clock, lambda _: None)[name]


@pytest.mark.sampled(25)
@pytest.mark.parametrize("name", CASES)
def test_same_attempts_and_outcomes(on_real_server, name):
    assert on_stand_in(name) == on_real_server[name]
