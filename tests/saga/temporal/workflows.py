"""The workflows of the tests. The recorded histories are of `Order`, so its commands must not change."""

from temporalio import workflow
from temporalio.exceptions import ApplicationError

with workflow.unsafe.imports_passed_through():
    from tests.saga.temporal.shop import RUNTIMES

    from sagaproof.saga import Call, SagaMisuse


@workflow.defn(failure_exception_types=[SagaMisuse])
class Order:
    """Runs `turns` such as "hold+charge mail", where + joins concurrent calls, until one fails."""

    @workflow.run
    async def run(self, runtime: str, turns: str, args: dict) -> dict:
        results = []
        async with RUNTIMES[runtime].start(goal="an order") as saga:
            for turn in turns.split():
                if turn == "raise":
                    raise ApplicationError("out of stock")
                if turn == "continue":
                    workflow.continue_as_new(args=[runtime, "", args])
                results += await saga.call_all([Call(name, args.get(name, {})) for name in turn.split("+")])
                if not all(result.ok for result in results):
                    await saga.give_up()
                    break
        if args.get("linger"):
            await workflow.wait_condition(lambda: False)
        return {"status": saga.ending.status.value, "results": [result.text for result in results]}


@workflow.defn
class Subscription:
    """Two sagas in each of several runs."""

    @workflow.run
    async def run(self, runs: int) -> None:
        for _ in range(2):
            async with RUNTIMES["saga"].start() as saga:
                await saga.call("charge")
        if runs > 1:
            workflow.continue_as_new(runs - 1)
