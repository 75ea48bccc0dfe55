"""The workflows of the tests. The recorded histories fix the commands of those that `record.py` starts."""

import asyncio
from contextlib import suppress
from datetime import timedelta

from temporalio import workflow
from temporalio.exceptions import ApplicationError

with workflow.unsafe.imports_passed_through():
    from tests.saga.temporal.shop import RUNTIMES

    from sagaproof.saga import Call, SagaMisuse

MINUTE = timedelta(minutes=1)
LONG_PARAMETER = {"charge": "pin", "quote": "anything", "file": "text"}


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


@workflow.defn
class Cart:
    """Charges in `place`, waits there with the saga open, and closes as the signal `close` says."""

    def __init__(self):
        self.how = ""
        self.has_charged = False

    @workflow.run
    async def run(self, place: str) -> str:
        if place == "continued":
            return place
        if place == "gather":
            await asyncio.gather(self.buy(), self.wait_for_close())
        elif place == "task":
            self.task = asyncio.create_task(self.buy())
        elif place == "two tasks":
            self.tasks = [asyncio.create_task(self.buy()) for _ in range(2)]
        elif place == "loop":
            self.task = asyncio.create_task(self.keep_buying())
        elif place == "main":
            await self.buy()
        elif place in {"no block", "no write"}:
            await RUNTIMES["saga"].start().call("charge" if place == "no block" else "quote")
            self.has_charged = True
        await self.wait_for_close()
        if self.how == "continue":
            workflow.continue_as_new("continued")
        return "returned"

    async def wait_for_close(self):
        await workflow.wait_condition(lambda: bool(self.how))
        if self.how == "fail":
            raise ApplicationError("sold out")

    async def keep_buying(self):
        for _ in range(3):
            with suppress(asyncio.CancelledError):
                await self.buy()

    @workflow.update
    async def buy(self) -> None:
        async with RUNTIMES["saga"].start() as saga:
            await saga.call("charge")
            self.has_charged = True
            await workflow.wait_condition(lambda: False)

    @workflow.signal
    async def buy_later(self) -> None:
        await self.buy()

    @workflow.signal
    def close(self, how: str) -> None:
        if how == "fail in the handler":
            raise ApplicationError("sold out")
        self.how = how

    @workflow.query
    def is_waiting(self) -> bool:
        return self.has_charged


@workflow.defn
class Parent:
    """Fails on a signal, while its child has an open saga."""

    def __init__(self):
        self.must_fail = False

    @workflow.run
    async def run(self, policy: int) -> None:
        await workflow.start_child_workflow(
            Cart.run,
            "main",
            id=f"{workflow.info().workflow_id}/child",
            parent_close_policy=workflow.ParentClosePolicy(policy),
        )
        await workflow.wait_condition(lambda: self.must_fail)
        raise ApplicationError("sold out")

    @workflow.signal
    def fail(self) -> None:
        self.must_fail = True


@workflow.defn
class Impatient:
    """Charges under a deadline and then again. Unless it `waits`, it does not await the cancelled call."""

    @workflow.run
    async def run(self, waits: bool) -> str:
        async with RUNTIMES["saga"].start() as saga:
            first = asyncio.create_task(saga.call("charge"))
            if waits:
                with suppress(TimeoutError):
                    await asyncio.wait_for(first, 0.01)
            else:
                await asyncio.sleep(0.01)
                first.cancel()
            await saga.call("charge")
        return saga.ending.status.value


@workflow.defn
class Repeating:
    """Calls a tool with the texts A, B and A, whatever the results."""

    @workflow.run
    async def run(self, tool: str, gives_up: bool) -> str:
        async with RUNTIMES["impatient"].start() as saga:
            for text in "ABA":
                await saga.call(tool, {"text": text})
            if gives_up:
                await saga.give_up()
        return saga.ending.status.value


@workflow.defn
class Scripted:
    """Makes calls, each a tool with its arguments, whatever the results."""

    @workflow.run
    async def run(self, calls: list, gives_up: bool) -> str:
        async with RUNTIMES["hasty"].start() as saga:
            for tool, args in calls:
                await saga.call(tool, args)
            if gives_up:
                await saga.give_up()
        return saga.ending.status.value


@workflow.defn
class Redelivered:
    """Handles one request twice. Its mail is refused beside another write, and retried under another id."""

    @workflow.run
    async def run(self) -> None:
        async with RUNTIMES["saga"].start() as saga:
            await saga.call_all([Call("label", {"text": "A"}, "label"), Call("mail", {}, "mail-1")])
            await saga.call("mail", {}, "mail-2")
            await saga.call("mail", {}, "mail-1")


@workflow.defn
class Insistent:
    """Requests one mail twice after a charge, whatever the results."""

    @workflow.run
    async def run(self) -> str:
        async with RUNTIMES["impatient"].start() as saga:
            await saga.call("charge")
            for _ in range(2):
                await saga.call("mail", {}, "mail")
        return saga.ending.status.value


@workflow.defn
class Bulk:
    """Makes turns of `[tool, calls, bytes of each argument]` in each saga, whatever their results."""

    @workflow.run
    async def run(self, turns: list, sagas: int = 1) -> list[dict]:
        return await asyncio.gather(*(self.one_saga(turns) for _ in range(sagas)))

    async def one_saga(self, turns):
        results = []
        async with RUNTIMES["saga"].start() as saga:
            for name, calls, size in turns:
                if name == "give up":
                    await saga.give_up()
                elif name == "own activity":
                    await workflow.execute_activity("echo", "x" * size, start_to_close_timeout=MINUTE)
                else:
                    args = {LONG_PARAMETER[name]: "x" * size}
                    results += await saga.call_all([Call(name, args)] * calls)
        ending = saga.ending
        return {"status": ending.status.value, "cause": ending.cause, "ok": sum(one.ok for one in results)}
