"""A car rental on Temporal, in a correct form and with one mistake at a time."""

import asyncio
from contextlib import asynccontextmanager
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.common import RetryPolicy
from temporalio.exceptions import ActivityError, ApplicationError
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import Worker

from sagaproof import explore, observed, write

STEPS = [write("reserve", undo="release"), write("charge", undo="refund")]
ENDS = [write("mail", effect="irreversible"), write("alert", alert=True)]
MOCKED = observed("activities", writes=[*STEPS, *ENDS])


def mocks(*names):
    def mock(name):
        @activity.defn(name=name)
        async def run(rental: str) -> None:
            assert (activity.info().activity_type, bool(rental)) == (name, True)

        return run

    return [mock(name) for name in names or ("reserve", "release", "charge", "refund", "mail", "alert")]


def execute(name, argument="r-17", attempts=2, **options):
    options = {"start_to_close_timeout": timedelta(seconds=10), **options}
    policy = RetryPolicy(maximum_attempts=attempts)
    return workflow.execute_activity(name, argument, retry_policy=policy, **options)


@workflow.defn
class Rental:
    @workflow.run
    async def run(self, mistake: str = "") -> str:
        compensations = []
        try:
            for step, compensation in [("reserve", "release"), ("charge", "refund")]:
                if mistake != "registers late":
                    compensations.append(compensation)
                await execute(step)
                if mistake == "registers late":
                    compensations.append(compensation)
        except ActivityError:
            return await self.compensate(compensations, mistake)
        try:
            await execute("mail", attempts=1)
        except ActivityError as error:
            is_rejected = isinstance(error.cause, ApplicationError) and error.cause.non_retryable
            if is_rejected or mistake == "trusts the error":
                return await self.compensate(compensations, mistake)
            await execute("alert", "r-17: mail is uncertain, so reserve and charge stay", attempts=0)
            return "escalated"
        return "completed"

    async def compensate(self, compensations, mistake):
        outcome = "compensated"
        for compensation in reversed(compensations):
            try:
                await asyncio.shield(execute(compensation))
            except ActivityError:
                if mistake == "stops the rollback":
                    raise
                if mistake != "drops the error":
                    await execute("alert", f"could not {compensation} r-17", attempts=0)
                    outcome = "escalated"
        return outcome


@asynccontextmanager
async def running(*workflows, activities=None, **options):
    """Yield a test environment with a worker on the queue "q"."""
    async with (
        await WorkflowEnvironment.start_time_skipping() as env,
        Worker(env.client, task_queue="q", workflows=workflows, activities=activities or mocks(), **options),
    ):
        yield env


def exploring(cls, *args, activities=None, systems=(MOCKED,), worker=None, **options):
    """Return an explored test that runs a workflow to its end."""

    @explore(saga=cls, systems=systems, **options)
    async def test():
        async with running(cls, activities=activities, **(worker or {})) as env:
            await env.client.execute_workflow(cls.run, args=args, id="r-17", task_queue="q")

    return test
