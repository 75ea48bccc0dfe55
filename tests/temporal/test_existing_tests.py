"""The ways in which tests drive a workflow, and the errors for those that cannot be explored."""

import asyncio
import dataclasses
from contextlib import suppress
from datetime import timedelta
from pathlib import Path

import pytest
from temporalio import activity, common, worker, workflow
from temporalio.api.common.v1 import Payload
from temporalio.client import Client, WorkflowFailureError
from temporalio.common import WorkflowIDReusePolicy
from temporalio.converter import DataConverter, PayloadCodec
from temporalio.exceptions import ActivityError, TerminatedError, WorkflowAlreadyStartedError
from temporalio.worker import Worker
from tests.campaigns import attempt, error_of, explored, problems
from tests.messages import assert_message, raises_message
from tests.temporal.rentals import MOCKED, STEPS, Rental, execute, exploring, mocks, running
from tests.temporal_server import development_server

from sagaproof import explore, observed, write
from sagaproof._model.event import Called
from sagaproof.errors import UsageError


@workflow.defn
class Approval:
    def __init__(self):
        self.state = "new"
        self.is_approved = False

    @workflow.run
    async def run(self) -> str:
        await execute("reserve", attempts=0)
        self.state = "waiting"
        try:
            await workflow.wait_condition(lambda: self.is_approved, timeout=timedelta(days=3))
        except TimeoutError:
            await execute("release", attempts=0)
            return "compensated"
        await execute("charge", attempts=0)
        return "completed"

    @workflow.signal
    def approve(self):
        self.is_approved = True

    @workflow.update
    def approve_now(self) -> None:
        self.is_approved = True

    @workflow.query
    def status(self) -> str:
        return self.state


def start(client, **options):
    return client.start_workflow(Approval.run, **{"id": "r-17", "task_queue": "q", **options})


async def signals_at_once(_env, handle):
    await handle.signal(Approval.approve)


async def polls_without_a_pause(_env, handle):
    while await handle.query(Approval.status) != "waiting":
        pass
    await handle.execute_update(Approval.approve_now)


async def asserts_on_the_way(_env, handle):
    await asyncio.sleep(0.5)
    assert await handle.query(Approval.status) == "waiting"
    await handle.signal(Approval.approve)


async def skips_time(env, handle):
    before = await env.get_current_time()
    await env.sleep(timedelta(days=2))
    assert (await env.get_current_time() - before).days == 2
    await handle.signal(Approval.approve)


@pytest.mark.parametrize("fault", ["503", "503/all", "crash-after"])
@pytest.mark.parametrize("drive", [signals_at_once, polls_without_a_pause, asserts_on_the_way, skips_time])
def test_the_workflow_gets_the_messages_of_the_test(drive, fault):
    @explore(saga=Approval.run, systems=[MOCKED])
    async def test():
        async with running(Approval) as env:
            handle = await start(env.client, execution_timeout=timedelta(days=4))
            await drive(env, handle)
            assert await asyncio.wait_for(handle.result(), 5) == "completed"
            assert await handle.query(Approval.status) == "waiting"

    campaign = explored(test, f"activities.reserve.1={fault}")
    assert (campaign.replayed.claim, campaign.findings) == ("completed", [])


def test_a_time_limit_of_the_test_is_ignored_under_faults():
    @explore(saga=Approval, systems=[MOCKED])
    async def test():
        async with running(Approval) as env:
            await (await start(env.client, start_signal="approve", run_timeout=timedelta(seconds=5))).result()

    campaign = explored(test, "activities.charge.1=lost")
    assert campaign.replayed.claim == "completed"
    assert any("run_timeout" in note for note in explored(test).notes)


@workflow.defn
class Tab:
    is_closed = False

    @workflow.run
    async def run(self) -> str:
        await workflow.wait_condition(lambda: self.is_closed)
        return "completed"

    @workflow.update
    async def pay(self, reaction: str) -> None:
        try:
            await execute("charge")
        except ActivityError:
            if reaction == "raises":
                raise

    @workflow.signal
    def close(self):
        self.is_closed = True


@pytest.mark.parametrize(("reaction", "found"), [("raises", set()), ("returns", {"ignored-failure"})])
def test_a_failed_update_is_reported_to_its_sender(reaction, found):
    @explore(saga=Tab, systems=[MOCKED])
    async def test():
        async with running(Tab) as env:
            handle = await env.client.start_workflow(Tab.run, id="r-17", task_queue="q")
            await handle.execute_update(Tab.pay, reaction)
            await handle.signal(Tab.close)
            await handle.result()

    assert problems(explored(test, "activities.charge.1=422")) == found


class Reversing(PayloadCodec):
    async def encode(self, payloads):
        return [
            Payload(metadata={"encoding": b"reversed"}, data=one.SerializeToString()[::-1])
            for one in payloads
        ]

    async def decode(self, payloads):
        return [Payload.FromString(one.data[::-1]) for one in payloads]


def test_a_sync_test_with_a_codec_that_replaces_its_worker():
    async def main():
        converter = dataclasses.replace(DataConverter.default, payload_codec=Reversing())
        client = await Client.connect("127.0.0.1:0", data_converter=converter)
        handle = await start(client)
        async with Worker(client, task_queue="q", workflows=[Approval], activities=mocks()):
            await asyncio.sleep(1)
        await handle.signal(Approval.approve)
        async with Worker(client, task_queue="q", workflows=[Approval], activities=mocks()):
            return await handle.result()

    @explore(saga=Approval, systems=[MOCKED])
    def test():
        assert asyncio.run(main()) == "completed"

    history = explored(test, "activities.reserve.1=lost").replayed
    assert (history.claim, len(list(history.of(Called)))) == ("completed", 3)


def test_an_earlier_workflow_is_set_up_and_skips_its_timers():
    @explore(saga=Rental, systems=[MOCKED])
    async def test():
        async with running(Approval, Rental) as env:
            assert await (await start(env.client)).result() == "compensated"
            await env.client.execute_workflow(Rental.run, id="r-17", task_queue="q")

    history = explored(test, "").replayed
    assert [call.operation.name for call in history.calls] == ["reserve", "charge", "mail"]


@pytest.mark.parametrize(
    ("second_id", "policy", "is_noted"),
    [
        ("r-18", "REJECT_DUPLICATE", True),
        ("r-17", "ALLOW_DUPLICATE", True),
        ("r-17", "REJECT_DUPLICATE", False),
    ],
)
def test_a_later_workflow_is_noted_as_unexplored(second_id, policy, is_noted):
    @explore(saga=Rental, systems=[MOCKED], faults=0)
    async def test():
        options = {"task_queue": "q", "id_reuse_policy": WorkflowIDReusePolicy[policy]}
        async with running(Rental) as env:
            await env.client.execute_workflow(Rental.run, id="r-17", **options)
            with suppress(WorkflowAlreadyStartedError):
                await env.client.execute_workflow(Rental.run, id=second_id, **options)

    assert any("starts Rental again" in note for note in explored(test).notes) == is_noted


@pytest.mark.parametrize("waits", [False, True])
def test_a_test_that_fails_without_faults_fails_as_usual(waits):
    @explore(saga=Approval, systems=[MOCKED])
    async def test():
        async with running(Approval) as env:
            handle = await start(env.client)
            if waits:
                await handle.result()
            raise AssertionError("its own message")

    with pytest.raises(AssertionError, match="its own message"):
        attempt(test)


async def reads_history(client):
    await (await start(client)).fetch_history()


async def swallows_the_error(client):
    await (await start(client, start_signal="approve")).result()
    await asyncio.gather(client.count_workflows(), return_exceptions=True)


async def uses_another_namespace(client):
    other = Client(**{**client.config(), "namespace": "eu"})
    await (await start(other, start_signal="approve")).result()


def version(build):
    """The arguments of a versioned worker. Older SDKs have no deployments."""
    if not hasattr(worker, "WorkerDeploymentConfig"):
        return {"build_id": f"rentals.{build}", "use_worker_versioning": True}
    config = worker.WorkerDeploymentConfig(
        version=common.WorkerDeploymentVersion("rentals", build),
        use_worker_versioning=True,
        default_versioning_behavior=common.VersioningBehavior.PINNED,
    )
    return {"deployment_config": config}


async def adds_a_worker_version(client):
    async with Worker(client, task_queue="q", workflows=[Approval], **version("v2")):
        await (await start(client, start_signal="approve")).result()


async def uses_another_queue(client):
    await (await start(client, task_queue="other")).result()


@pytest.mark.parametrize(
    ("use", "named"),
    [
        (reads_history, ["event history"]),
        (swallows_the_error, ["count_workflow_executions"]),
        (lambda client: start(client, cron_schedule="* * * * *"), ["cron"]),
        (uses_another_queue, ["'other'"]),
        (uses_another_namespace, ["'eu'", "'default'"]),
        (adds_a_worker_version, ["'q'", "'unversioned'", "'rentals.v2'"]),
        (start, ["'q'", "await"]),
        (lambda client: asyncio.to_thread(asyncio.run, start(client)), ["event loops"]),
        (
            lambda client: client.execute_workflow(Rental.run, id="r", task_queue="q"),
            ["Approval", "Rental"],
        ),
    ],
)
def test_usage_errors(use, named):
    @explore(saga=Approval, systems=[MOCKED])
    async def test():
        async with running(Approval, Rental) as env:
            await asyncio.sleep(0.001)
            await use(env.client)

    error = error_of(test)
    assert error.startswith("usage")
    assert_message(error, *named)


def test_one_worker_version_is_explored():
    test = exploring(Rental, worker=version("v2"))
    assert explored(test, "activities.charge.1=crash-after").replayed.claim == "completed"


@workflow.defn
class Upload:
    @workflow.run
    async def run(self, place: str, size: int, _data: str) -> str:
        if place == "local":
            minute = timedelta(minutes=1)
            await workflow.execute_local_activity("reserve", "x" * size, start_to_close_timeout=minute)
            return "completed"
        await execute("reserve", "x" * size if place == "command" else "r-17")
        return "completed"


def uploading(place, size):
    @activity.defn
    async def reserve(_rental: str) -> str:
        activity.heartbeat("x" * size if place == "heartbeat" else "")
        return "x" * size if place == "result" else ""

    return exploring(Upload, place, size, "x" * size if place == "request" else "", activities=[reserve])


@pytest.mark.parametrize("place", ["request", "command", "heartbeat", "result"])
def test_a_message_above_the_size_limit_is_a_usage_error(place):
    assert explored(uploading(place, 2_000_000), "").replayed.claim == "completed"
    error = error_of(uploading(place, 2_100_000), "")
    assert place in error
    assert_message(error, "2 MiB", varying=r"\d+(,\d+)+")


@workflow.defn
class WideUpload:
    @workflow.run
    async def run(self) -> None:
        await execute("reserve")
        await asyncio.gather(*(execute("charge", "x" * 1_000_000) for _ in range(5)))


def test_a_task_above_the_grpc_limit_terminates_the_workflow():
    with pytest.raises(WorkflowFailureError) as caught:
        attempt(exploring(WideUpload))
    assert isinstance(caught.value.cause, TerminatedError)
    assert_message(caught.value.cause.message, "GrpcMessageTooLarge", varying=r"\d+(,\d+)+")


def test_the_arguments_of_a_local_activity_have_no_size_limit():
    assert explored(uploading("local", 2_100_000), "").replayed.claim == "completed"


def test_asynchronous_completion_is_a_usage_error():
    @activity.defn
    async def reserve(_rental: str) -> None:
        activity.raise_complete_async()

    assert_message(error_of(exploring(Rental, activities=[reserve])), "completion")


def test_a_compensation_that_is_neither_registered_nor_declared():
    systems = [observed("activities", writes=[write("reserve"), STEPS[1]])]
    test = exploring(Rental, activities=mocks("reserve", "charge", "mail"), systems=systems)
    assert_message(error_of(test, "activities.charge.1=422"), "release", "activities=")


def test_without_declarations_the_error_lists_the_activities():
    assert 'write("reserve", undo=...), write("charge", undo=...)' in error_of(exploring(Rental, systems=[]))


def test_a_workflow_needs_no_recovery():
    with raises_message(UsageError, "recover=", "redeliver="):
        exploring(Rental, recover=lambda: None)


SHARED_CLIENT = """
import pytest, pytest_asyncio
from temporalio.client import Client, WorkflowFailureError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker
from rentals import MOCKED, Rental, mocks
from sagaproof import explore

pytestmark = pytest.mark.asyncio(loop_scope="session")

@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def client():
    return await Client.connect({address!r})

@pytest_asyncio.fixture(scope={scope!r}, loop_scope="session")
async def worker(client):
    runner = UnsandboxedWorkflowRunner()
    async with Worker(client, task_queue="q", workflows=[Rental], activities=mocks(), workflow_runner=runner):
        yield

@explore(saga=Rental, systems=[MOCKED], faults=1)
async def test_explored(client, worker):
    assert await client.execute_workflow(Rental.run, id="explored", task_queue="q") == "completed"

async def test_ordinary(client, worker):
    assert await client.execute_workflow(Rental.run, id="ordinary", task_queue="q") == "completed"
    with pytest.raises(Exception, match="not found"):
        await client.get_workflow_handle("explored").describe()
"""


@pytest.mark.sampled(1)
@pytest.mark.integration
@pytest.mark.parametrize("scope", ["function", "session"])
def test_fixtures_that_are_shared_with_tests_on_a_real_server(pytester, scope):
    with development_server() as address:
        rentals = Path(__file__).with_name("rentals.py").read_text(encoding="utf-8")
        pytester.makepyfile(rentals=rentals, test_shared=SHARED_CLIENT.format(address=address, scope=scope))
        result = pytester.runpytest_subprocess(timeout=200)
    result.assert_outcomes(passed=2)
    result.stdout.fnmatch_lines("1 explored test: 1 clean*")
