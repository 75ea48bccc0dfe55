"""A workflow orders a resumed call like any saga, and one that passed it before that change still replays."""

import pytest
from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import Replayer, UnsandboxedWorkflowRunner, Worker
from tests.saga.temporal.shop import ACTIVITIES, RUNTIMES, SERVICES, Http

from sagaproof.saga._temporal.port import WorkflowPort

pytestmark = [pytest.mark.integration, pytest.mark.asyncio]


@workflow.defn(sandboxed=False)
class Resuming:
    @workflow.run
    async def run(self) -> str:
        async with RUNTIMES["saga"].start() as saga:
            for tool in ("charge", "hold", "charge"):
                await saga.call(tool)
            return (await saga.give_up()).status.value


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("is_old", "ending"),
    [(False, "hold lookup charge refund release stands"), (True, "hold charge release stands refund")],
    ids=["new", "old"],
)
async def test_a_resumed_call_is_undone_in_the_order_of_its_release(address, monkeypatch, is_old, ending):
    name = f"resuming:{is_old}"
    service = SERVICES[name]
    service.script = {"charge": [TimeoutError(), TimeoutError()], "fence": [Http(422)]}
    client = await Client.connect(address, identity="test")
    options = {"workflows": [Resuming], "workflow_runner": UnsandboxedWorkflowRunner(), "build_id": "test"}
    with monkeypatch.context() as patch:
        if is_old:
            patch.setattr(WorkflowPort, "patched", lambda _port, _change: False)
        async with Worker(client, task_queue=name, activities=ACTIVITIES, max_cached_workflows=0, **options):
            handle = await client.start_workflow(Resuming.run, id=name, task_queue=name)
            assert await handle.result() == "compensated"
    assert service.names == f"charge charge lookup fence before {ending}"
    await Replayer(**options).replay_workflow(await handle.fetch_history())
