"""An explored Temporal run beside the same test on the real server: `python -m tests.bench.temporal_cost`.

Both are in wall time, because the server is another process. The server is already running and its test has
no faults, whereas the explored runs include retries, compensations and checks.

It stores the results and updates the benchmark page.
"""

import asyncio
import json
from pathlib import Path
from statistics import median
from time import perf_counter
from uuid import uuid4

from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker
from temporalio.worker.workflow_sandbox import SandboxedWorkflowRunner, SandboxRestrictions
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp
from tests.campaigns import explored
from tests.temporal.rentals import MOCKED, Rental, mocks
from tests.temporal_server import development_server

from sagaproof import explore

RESULTS = Path(__file__).with_name("results") / "temporal_cost.json"
RUNNERS = {
    "real server": SandboxedWorkflowRunner(SandboxRestrictions.default.with_passthrough_modules("sagaproof")),
    "real server, without Temporal's sandbox": UnsandboxedWorkflowRunner(),
}


def rental_test(address, runner):
    async def test():
        client, name = await Client.connect(address), str(uuid4())
        async with Worker(
            client, task_queue=name, workflows=[Rental], activities=mocks(), workflow_runner=runner
        ):
            assert await client.execute_workflow(Rental.run, id=name, task_queue=name) == "completed"

    return test


def one_round(address, tests, **options):
    seconds = {}
    for name, runner in RUNNERS.items():
        test, began = rental_test(address, runner), perf_counter()
        for _ in range(tests):
            asyncio.run(test())
        seconds[name] = (perf_counter() - began) / tests
    test, began = rental_test(address, RUNNERS["real server"]), perf_counter()
    campaign = explored(explore(saga=Rental, systems=[MOCKED], **options)(test))
    assert not campaign.findings
    return {**seconds, "explored": (perf_counter() - began) / campaign.runs}


def measured(rounds, tests, **options):
    """Return the median seconds of each way to run the test, after a round that warms up."""
    with development_server() as address:
        found = [one_round(address, tests, **options) for _ in range(1 + rounds)][1:]
    return {name: median(one[name] for one in found) for name in found[0]}


def table(found):
    rows = [
        [
            name,
            f"{found[name] * 1000:.0f}",
            f"{found['explored'] * 1000:.1f}",
            f"**{found['explored'] / found[name]:.2f}**",
        ]
        for name in RUNNERS
    ]
    return table_of(["compared with", "its test, ms", "explored run, ms", "ratio"], rows)


if __name__ == "__main__":
    results = measured(rounds=5, tests=10)
    print(table(results))
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(
        with_part(PAGE.read_text(encoding="utf-8"), "temporal cost", table(results)), encoding="utf-8"
    )
    stamp(PAGE, "temporal cost")
