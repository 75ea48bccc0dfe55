"""The same generated agents run on every runtime, and the service's own state judges each ending."""

import asyncio
from collections import Counter
from dataclasses import replace
from pprint import pformat

import pytest
from temporalio import workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker
from tests.saga.endings.agents import Player, generate, tools_of
from tests.saga.endings.service import REFUSALS, Service
from tests.seeds import seed_or
from tests.temporal_server import development_server

from sagaproof.saga import AsyncRuntime, CallableDesk, Runtime, SqliteJournal
from sagaproof.saga.temporal import TemporalRuntime

pytestmark = pytest.mark.asyncio

DESK = CallableDesk(lambda _case, _key: None)


def sizes(small, large):
    """Give only the large sample a fresh seed. A small one can miss the shares in `judge` by chance."""
    fresh = pytest.param(large, marks=[pytest.mark.soak, pytest.mark.seeded])
    return pytest.mark.parametrize("count", [small, fresh])


def agents(count):
    return [generate(f"{seed_or(1)}-{number}") for number in range(count)]


def judge(runs):
    """Assert that no ending is false, and that the runtime has not achieved that by escalating."""
    false = []
    for agent, service, played in runs:
        service.take_late_requests()
        errors = service.errors_at_pivot(played["pivots"])
        if played["status"] == "completed":
            errors += service.errors_if_completed(played["values"], played["counts"])
        elif played["status"] == "compensated":
            errors += service.errors_if_compensated()
        if errors:
            false.append((len(service.log), agent.seed, errors, agent.tools, played, service.log))
    assert not false, f"{len(false)} false endings. The shortest:\n{pformat(min(false), width=160)}"
    statuses = Counter(played["status"] for _, _, played in runs)
    assert min(statuses["completed"], statuses["compensated"]) >= len(runs) / 6, statuses


class JournalOnTheLoop(SqliteJournal):
    """Uses no thread, so that a deadline expires at the same point in every run."""

    blocking = False


class Awaitable:
    """A sync saga whose methods can be awaited. Its calls return before any deadline."""

    def __init__(self, wrapped):
        self._wrapped = wrapped

    def __getattr__(self, name):
        member = getattr(self._wrapped, name)

        async def method(*args):
            return member(*args)

        return method if callable(member) else member


async def run_locally(agent, kind, **options):
    service = Service(agent.seed, **options)
    tools = tools_of(agent, service, is_async=kind is AsyncRuntime)
    runtimes = []

    async def restart():
        if runtimes:
            runtimes.pop().close()  # the lease of a dead process ends
        runtimes.append(kind(tools, journal=journal, desk=DESK, attempts_max=100))
        resumed = runtimes[0].resume("saga")
        return await resumed if kind is AsyncRuntime else Awaitable(resumed)

    with JournalOnTheLoop(":memory:") as journal:
        return agent, service, await Player(agent, await restart(), restart).play()


@pytest.mark.sampled(1)
@sizes(300, 2000)
@pytest.mark.parametrize("kind", [Runtime, AsyncRuntime])
async def test_no_false_ending_on_a_local_runtime(kind, count):
    judge([await run_locally(agent, kind) for agent in agents(count)])


@pytest.mark.parametrize("kind", [Runtime, AsyncRuntime])
async def test_an_agent_whose_calls_all_get_an_answer_is_not_escalated(kind):
    statuses = Counter()
    for agent in agents(150):
        if all(tool.effect != "irreversible" for tool in agent.tools):  # giving up past the pivot escalates
            turns = tuple(replace(turn, deadline=None, crashes_afterwards=False) for turn in agent.turns)
            _, _, played = await run_locally(
                replace(agent, turns=turns), kind, faults=lambda name: REFUSALS if name == "call" else {}
            )
            statuses[played["status"]] += 1
    assert statuses.keys() == {"completed", "compensated"}, statuses


HOSTED = {}


@workflow.defn(sandboxed=False, failure_exception_types=[Exception])
class Playing:
    @workflow.run
    async def run(self, seed: str) -> dict:
        agent, runtime = HOSTED[seed]
        return await Player(agent, runtime.start()).play()


@pytest.mark.integration
@sizes(20, 200)
async def test_no_false_ending_on_temporal(count):
    """An agent that crashes gets a worker without a cache, which forgets and replays it after each task."""
    services, activities = {}, []
    for agent in agents(count):
        # Temporal reports the death of an activity's worker as a timeout.
        service = services[agent] = Service(agent.seed, crash=TimeoutError)
        tools = tools_of(agent, service, is_async=True)
        runtime = TemporalRuntime(tools, desk=DESK, decision_timeout_s=0, name=agent.seed)
        HOSTED[agent.seed] = agent, runtime
        activities += runtime.activities
    options = {
        "workflows": [Playing],
        "activities": activities,
        "workflow_runner": UnsandboxedWorkflowRunner(),
    }
    options |= {
        "build_id": "test",
        "debug_mode": True,
    }  # no deadlock detection, which a busy machine triggers

    async def play(agent):
        queue = "forgetful" if any(turn.crashes_afterwards for turn in agent.turns) else "cached"
        played = await client.execute_workflow(Playing.run, agent.seed, id=agent.seed, task_queue=queue)
        return agent, services[agent], played

    with development_server() as address:
        client = await Client.connect(address, identity="test")
        async with (
            Worker(client, task_queue="cached", **options),
            Worker(client, task_queue="forgetful", max_cached_workflows=0, **options),
            asyncio.timeout(600),
        ):
            runs = await asyncio.gather(*map(play, services))
    judge(runs)
