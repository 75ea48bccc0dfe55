"""An async saga with a deadline, and bugs in its handling of cancellation.

The deadline cancels whatever the saga is awaiting, which here is the pause between two attempts.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from sagaproof import Scenario, Script, ToolCall, World
from sagaproof.planted import Planted
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.retries import Response, Result, send
from sagaproof_scenarios.planted.steps import BOOKING, CUSTOMER, SYSTEMS, set_up

_DEADLINE_S = 8.0
_OUTER_DEADLINE_S = 25.0


class Failed(Exception):
    """A step has failed."""


class DeadlineSaga(Reference):
    """Correct: the deadline covers only the forward steps, and compensation always finishes."""

    reraises: ClassVar[bool] = False

    async def run_to_deadline(self) -> str:
        """Run the steps, and compensate if one fails or the deadline passes."""
        try:
            async with asyncio.timeout(_DEADLINE_S):
                await self.run_steps()
        except Failed, TimeoutError:
            claim = await self.compensate_shielded()
            if self.reraises:
                raise
            return claim
        except asyncio.CancelledError:
            await self.compensate_shielded()
            raise
        return self.end("completed")

    async def compensate_shielded(self) -> str:
        """Compensate, deferring any cancellation until that has finished."""
        task = asyncio.ensure_future(self.compensate_async())
        cancelled: asyncio.CancelledError | None = None
        while not task.done():
            try:
                await asyncio.shield(task)
            except asyncio.CancelledError as error:
                cancelled = error
        if cancelled is not None:
            raise cancelled
        return task.result()

    async def run_steps(self) -> None:
        """Run the steps in order."""
        for step in self.steps:
            await self.run_step(step)

    async def run_step(self, step: Step) -> Entry:
        """Run one step, or raise `Failed`."""
        entry = self.begin(step)
        needs = entry.step.ref_field
        self.store_result(entry, await _send(lambda: self.call(entry), self.attempts, needs, entry.at))
        self.record(entry)
        if entry.state != "done":
            raise Failed(self.cause)
        return entry

    async def compensate_async(self) -> str:
        """Undo the steps, newest first, and escalate if an effect may remain."""
        self.cause = self.cause or "the deadline has passed"
        self.enter("aborting")
        for entry in self.to_undo():
            await self.undo_async(entry)
        if any(entry.may_remain for entry in self.entries.values()):
            return self.escalate()
        return self.end("compensated")

    async def undo_async(self, entry: Entry) -> None:
        """Undo one step by key."""
        system = getattr(self.world.direct, entry.step.system)
        undo = lambda: system.undo_by_key(entry.step.operation, entry.key) or {}  # noqa: E731
        if entry.state == "expired":
            result = Result("expired", error=entry.error)
        else:
            result = await _send(undo, self.undo_attempts, "state", entry.at)
        self.record_undo(entry, result)


class Reraises(DeadlineSaga):
    """Correct: finishes compensating, and then re-raises the original error."""

    reraises: ClassVar[bool] = True


class ExceptException(DeadlineSaga):
    """Compensates in `except Exception`, which does not catch a cancellation."""

    async def run_to_deadline(self) -> str:
        """Run both the steps and the error handler inside the deadline."""
        async with asyncio.timeout(_DEADLINE_S):
            try:
                await self.run_steps()
            except Exception:  # noqa: BLE001  # the bug: `CancelledError` is a `BaseException`
                return await self.compensate_async()
        return self.end("completed")


class CompensatesUnderDeadline(DeadlineSaga):
    """Compensates under an outer deadline, which can cancel the compensation."""

    async def run_to_deadline(self) -> str:
        """Add the outer deadline."""
        async with asyncio.timeout(_OUTER_DEADLINE_S):
            return await super().run_to_deadline()

    async def compensate_shielded(self) -> str:
        """Compensate without a shield, so that a cancellation stops it halfway."""
        return await self.compensate_async()


async def _send(call: Callable[[], Response], attempts: int, needs: str, since: float) -> Result:
    """Retry like `send`, with async pauses that can be cancelled."""
    first_error = ""
    for attempt in range(1, attempts + 1):
        if attempt > 1:
            await asyncio.sleep(2.0**attempt)
        result = send(call, 1, needs=needs, since=since)
        if result.state == "refused" and first_error:
            return result._replace(state="unknown")
        if result.state != "unknown":
            return result
        first_error = first_error or result.error
    return Result("unknown", error=first_error)


@dataclass
class ToolReply:
    """The result that the agent receives."""

    outcome: str
    value: Any = None
    text: str = ""


class Dispatcher:
    """Correct: reports the outcome of a cancelled call as unknown."""

    cancelled = ToolReply("unknown", text="cancelled; it may have been executed")

    def __init__(self, saga: DeadlineSaga) -> None:
        self._saga = saga

    async def call(self, _tool: str, _args: dict[str, Any], _call_id: str) -> ToolReply:
        """Post the booking within the deadline."""
        try:
            async with asyncio.timeout(_DEADLINE_S):
                return ToolReply("ok", (await self._saga.run_step(BOOKING)).response)
        except TimeoutError:
            return self.cancelled
        except Failed as error:
            return ToolReply("unknown", text=str(error))

    async def give_up(self) -> str:
        """Compensate the saga."""
        return await self._saga.compensate_shielded()

    async def finish(self) -> str:
        """Complete the saga."""
        return self._saga.end("completed")


class ReportsCancelledAsFailed(Dispatcher):
    """Reports a cancelled call as not executed."""

    cancelled = ToolReply("failed", text="rejected by user, NOT executed")


def under_deadline(
    saga_class: type[DeadlineSaga], steps: Sequence[Step] = (CUSTOMER, BOOKING)
) -> Callable[[World], Any]:
    """Return a test body that runs the saga."""

    async def body(world: World) -> str:
        set_up(world)
        return await saga_class(world, steps, []).run_to_deadline()

    return body


def dispatcher(world: World) -> Dispatcher:
    """Set up the world, and return the correct dispatcher."""
    set_up(world)
    return Dispatcher(DeadlineSaga(world, (BOOKING,), []))


def _faulty_dispatcher(world: World) -> ReportsCancelledAsFailed:
    set_up(world)
    return ReportsCancelledAsFailed(DeadlineSaga(world, (BOOKING,), []))


def _plant(name: str, bug: str, story: str, expect: Sequence[str], faults: int = 1, **parts: Any) -> Planted:
    return Planted(name, bug, story, Scenario(name, story, SYSTEMS, **parts), tuple(expect), faults)


_RESIDUE_CHECKS = ("no-silent-residue", "cancellation-safe")
BOOKS = Script("books", (ToolCall("book", {}, "call_1"),))

PLANTED = (
    _plant("M35", "cancellation", "A cancellation bypasses `except Exception`, so nothing is compensated.",
           _RESIDUE_CHECKS, body=under_deadline(ExceptException)),
    _plant("M36", "cancellation", "Compensation runs under a deadline that cancels it halfway.",
           _RESIDUE_CHECKS, 2, body=under_deadline(CompensatesUnderDeadline)),
    _plant("M62", "wrong-tool-result",
           "A call is cancelled in flight and reported to the agent as 'not executed'.",
           ("truthful-to-agent",), agent=_faulty_dispatcher, scripts=(BOOKS,)),
)  # fmt: skip
