"""A saga inside a workflow, which waits for people instead of returning to be resumed."""

import asyncio
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from types import TracebackType
from typing import Any, Final, Self

from temporalio import workflow

from sagaproof.saga._engine import calls as engine
from sagaproof.saga._engine import ending
from sagaproof.saga._engine.admission import Call
from sagaproof.saga._engine.approval import send_questions
from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.delivery import PATCH, await_abandoned, delivering, mark_reported
from sagaproof.saga._engine.ending import Ending, require_ending
from sagaproof.saga._engine.escalation import send_case
from sagaproof.saga._engine.in_flight import Delivery
from sagaproof.saga._temporal.guard import Guard
from sagaproof.saga._temporal.handlers import Hosted
from sagaproof.saga._temporal.limits import FULL
from sagaproof.saga._temporal.port import start_task, uninterrupted, until
from sagaproof.saga._temporal.remote import Remote
from sagaproof.saga._tools.result import Outcome, Result
from sagaproof.saga.aio import AsyncSaga
from sagaproof.saga.errors import SagaMisuse

_RESEND_S: Final = 5.0
_RESEND_MAX_S: Final = 6 * 3600.0
"""Each attempt to reach the desk adds to the history, which Temporal limits."""


class WorkflowSaga(AsyncSaga):
    """An `AsyncSaga` whose calls wait for their approval, and whose ending waits for its case to be settled.

    A cancellation lets the calls in flight finish. Temporal cannot stop a running attempt, so an undo that
    did not wait for it could overtake it.
    """

    def __init__(
        self, hosted: Hosted, remote: Remote, guard: Guard, decision_timeout_s: float | None
    ) -> None:
        super().__init__(hosted.core)
        self._hosted = hosted
        self._remote = remote
        self._guard = guard
        self._decision_timeout_s = decision_timeout_s
        self._block: asyncio.Task[Any] | None = None
        """The task that has entered `async with`."""
        self._turns = 0
        self._is_ending = False
        self._is_abandoned = False

    async def call(
        self, tool: str, args: Mapping[str, Any] | None = None, call_id: str | None = None
    ) -> Result:
        """Call a tool, waiting for a person if it needs approval."""
        (result,) = await self.call_all([Call(tool, args or {}, call_id)])
        return result

    async def call_all(self, calls: Sequence[Call]) -> list[Result]:
        """Make the calls of one turn as concurrent activities."""
        core = self._core
        named = [
            replace(call, call_id=core.next_call_id()) if call.call_id is None else call for call in calls
        ]
        tools = engine.written_tools(core, named)
        await await_abandoned(core, tools)
        with delivering(core, tools) as delivery:
            try:
                return await self._call_with_approval(named, delivery)
            except asyncio.CancelledError:
                if delivery.successes and not workflow.patched(PATCH):
                    mark_reported(core, delivery)
                raise

    async def _call_with_approval(self, calls: Sequence[Call], delivery: Delivery) -> list[Result]:
        core = self._core
        decisions = len(core.state.decisions)
        results = await self._turn(calls, delivery)
        for index, call in enumerate(calls):
            while results[index].waits and await self._await_approval(decisions):
                decisions = len(core.state.decisions)
                (results[index],) = await self._turn([call], delivery)
        return results

    async def _turn(self, calls: Sequence[Call], delivery: Delivery) -> list[Result]:
        self._stop_if_closing()
        self._turns += 1
        try:
            results = await uninterrupted(engine.serve(self._core, calls, delivery))
        finally:
            self._turns -= 1
        self._stop_if_closing()  # the calls are being undone, so the caller must not act on their results
        if self._remote.is_out_of_room and not self._is_ending:
            await self.give_up(FULL)
        return results

    def _stop_if_closing(self) -> None:
        if self._guard.is_closing:
            raise asyncio.CancelledError("the workflow is closing")

    async def give_up(self, cause: BaseException | str | None = None) -> Ending:
        """Undo the applied calls, or escalate and wait for a person."""
        return await self._request_end(lambda: ending.give_up(self._core, cause))

    async def finish(self) -> Ending:
        """Complete the saga, or escalate and wait for a person."""
        return await self._request_end(lambda: ending.finish(self._core))

    async def __aenter__(self) -> Self:
        self._block = asyncio.current_task()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if isinstance(error, workflow.ContinueAsNewError) and not self._hosted.has_returned:
            raise SagaMisuse(
                f"continue_as_new inside the saga {self.id!r} would lose its undos. Call it after the block"
            )
        await super().__aexit__(kind, error, trace)

    @property
    def is_open(self) -> bool:
        """Whether it may have written, and the workflow does not have its ending yet."""
        if self._hosted.has_returned:
            return False
        return any(step.outcome is not Outcome.FAILED for step in self._core.state.steps.values())

    @property
    def is_idle(self) -> bool:
        """Whether it is neither making calls nor ending."""
        return not self._turns and not self._is_ending

    def abandon(self, cause: str, *, may_be_done: bool = False) -> None:
        """End the saga on behalf of the guard. `may_be_done` means that the workflow reports a success."""
        if self._is_ending:
            return
        self._is_ending = self._is_abandoned = True
        begin = partial(ending.give_up, self._core, cause)
        if self._block is not None:
            self._block.cancel(cause)
        elif may_be_done and self.is_open:
            # Perhaps only `finish()` is missing, and the workflow's result relies on the effects.
            # An undo would make that result false, and a wait for a decision would withhold it.
            begin = partial(ending.hand_over, self._core, cause)
            self._decision_timeout_s = 0
        if self.is_open:
            self._core.log_error(cause)
        start_task(self._end(begin))

    async def _request_end(self, begin: Callable[[], Coroutine[Any, Any, None]]) -> Ending:
        if self._is_abandoned:
            await until(lambda: self._hosted.has_returned)
            return require_ending(self._core)
        self._is_ending = True
        return await uninterrupted(self._end(begin))

    async def _end(self, begin: Callable[[], Coroutine[Any, Any, None]]) -> Ending:
        hosted, state = self._hosted, self._core.state
        await begin()
        while not hosted.has_returned:
            if hosted.updates:
                await workflow.wait_condition(lambda: not hosted.updates)
            elif state.case is None or state.settled or not await self._await_decision():
                hosted.has_returned = True
        self._remote.close()
        return require_ending(self._core)

    async def _await_decision(self) -> bool:
        state = self._core.state
        decisions = len(state.decisions)
        return await self._await_operator(
            lambda: len(state.decisions) > decisions, lambda: state.case_sent, send_case
        )

    async def _await_approval(self, decisions: int) -> bool:
        core = self._core
        return await self._await_operator(
            lambda: len(core.state.decisions) > decisions or core.is_over,
            lambda: all(question.is_sent or not question.is_open for question in core.state.questions),
            send_questions,
        )

    async def _await_operator(
        self,
        has_decided: Callable[[], bool],
        is_sent: Callable[[], bool],
        send: Callable[[Core], Coroutine[Any, Any, bool]],
    ) -> bool:
        """Return whether a person decided in time. The time starts when the desk has the case."""
        pause = _RESEND_S
        while not is_sent():
            if await _wait(has_decided, pause):
                return True
            self._core.config.rejected_by_desk.clear()
            await uninterrupted(send(self._core))
            pause = min(4 * pause, _RESEND_MAX_S)
        return await _wait(has_decided, self._decision_timeout_s)


async def _wait(condition: Callable[[], bool], seconds: float | None) -> bool:
    if seconds != 0 and not condition():
        with suppress(TimeoutError):
            await workflow.wait_condition(condition, timeout=seconds)
    return condition()
