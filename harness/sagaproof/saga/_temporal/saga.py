"""A saga inside a workflow, which waits for people instead of returning to be resumed."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from types import TracebackType
from typing import Any, Final

from temporalio import workflow

from sagaproof.saga._engine import calls as engine
from sagaproof.saga._engine import ending
from sagaproof.saga._engine.admission import Call
from sagaproof.saga._engine.approval import send_questions
from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.ending import Ending, require_ending
from sagaproof.saga._engine.escalation import send_case
from sagaproof.saga._temporal.handlers import Hosted
from sagaproof.saga._temporal.port import uninterrupted
from sagaproof.saga._tools.result import Result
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

    def __init__(self, hosted: Hosted, decision_timeout_s: float | None) -> None:
        super().__init__(hosted.core)
        self._hosted = hosted
        self._decision_timeout_s = decision_timeout_s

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
        decisions = len(core.state.decisions)
        results = await uninterrupted(engine.call_all(core, named))
        for index, call in enumerate(named):
            while results[index].waits and await self._await_approval(decisions):
                decisions = len(core.state.decisions)
                results[index] = await uninterrupted(engine.call(core, call))
        return results

    async def give_up(self, cause: BaseException | str | None = None) -> Ending:
        """Undo the applied calls, or escalate and wait for a person."""
        return await uninterrupted(self._end(lambda: ending.give_up(self._core, cause)))

    async def finish(self) -> Ending:
        """Complete the saga, or escalate and wait for a person."""
        return await uninterrupted(self._end(lambda: ending.finish(self._core)))

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if isinstance(error, workflow.ContinueAsNewError) and not self._hosted.has_returned:
            raise SagaMisuse(
                f"continue_as_new inside the saga {self.id!r} would lose its undos. Call it after the block"
            )
        await super().__aexit__(kind, error, trace)

    async def _end(self, begin: Callable[[], Coroutine[Any, Any, None]]) -> Ending:
        hosted, state = self._hosted, self._core.state
        await begin()
        while not hosted.has_returned:
            if hosted.updates:
                await workflow.wait_condition(lambda: not hosted.updates)
            elif state.case is None or state.settled or not await self._await_decision():
                hosted.has_returned = True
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
