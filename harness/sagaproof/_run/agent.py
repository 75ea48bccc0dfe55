"""Play the agent: pass the tool calls of a script to a dispatcher, and log each result."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Mapping, Sequence
from typing import Any, Final

from sagaproof._drivers.protocol import Driver
from sagaproof._inject.logical_calls import RequestedCall
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Answered, Asked, Wrote
from sagaproof._model.script import Answer, OtherWrite, Script, ToolCall, Turn, Wait, calls_of
from sagaproof._run.steps import result_of, tells_pytest
from sagaproof._world.delivery import Delivery
from sagaproof.errors import SagaproofError, UsageError, suggest

__all__ = ["feed"]


def apply_concurrent_write(world: WorldHandle, write: OtherWrite) -> None:
    """Call an operation as another client. A rejection is ignored."""
    state = world.state
    world.gate.actor.process.raise_if_dead()
    if write.operation not in state.operations:
        raise UsageError(
            f"another writer calls {write.operation!r}, which is not an operation of the world",
            advice=suggest(write.operation, state.operations),
        )
    name, _, operation = write.operation.partition(".")
    handled = state.systems[name].handle(Delivery(operation, dict(write.args)))
    state.log.extend(Wrote(state.clock.elapsed, name, change) for change in handled.changes)


_FAILED: Final = object()
"""The result of a call that gave the agent nothing to use."""


async def feed(driver: Driver, world: WorldHandle, script: Script) -> Any:
    """Make the calls of a script, and return the outcome that the saga reports.

    The agent gives up after a failed call, unless the script tolerates it. It also gives up if the saga is
    cancelled during a call, or if a fault removes a field that a later call needs.
    """
    agent = _Agent(driver, world)
    claim = await _ending(driver, agent, script)
    if script.afterwards:
        await agent.call_afterwards(script.afterwards)
    return claim


async def _ending(driver: Driver, agent: _Agent, script: Script) -> Any:
    for number, turn in enumerate(script.calls, start=1):
        try:
            continues = await agent.take_turn(turn)
        except asyncio.CancelledError:
            agent.cancelled()
            continues = False
        agent.after_turn()
        if not continues or script.give_up_after == number:
            return await result_of(driver, driver.give_up())
    return await result_of(driver, driver.claim())


class _Agent:
    """The agent of one process, with the results that it has received so far."""

    def __init__(self, driver: Driver, world: WorldHandle) -> None:
        self._driver = driver
        self._world = world
        self._answers: list[Any] = []
        self._asked = 0
        self._by_id: dict[str, int] = {}
        self._waiting: dict[int, RequestedCall] = {}

    async def take_turn(self, turn: Turn) -> bool:
        """Play one turn. Return False if the agent gives up after it."""
        if isinstance(turn, Wait):
            self._world.gate.actor.process.raise_if_dead()
            self._world.gate.advance_time(turn.seconds)
            return True
        if isinstance(turn, OtherWrite):
            apply_concurrent_write(self._world, turn)
            return True
        return await self.take(calls_of(turn))

    async def call_afterwards(self, calls: Sequence[ToolCall]) -> None:
        """Make calls after the end, and ignore their results."""
        for call in calls:
            await self.take([call])
            self.after_turn()

    def after_turn(self) -> None:
        """Run the hook that checks the world between turns."""
        gate = self._world.gate
        if gate.hooks.after_turn is not None and not gate.actor.process.dead:
            gate.hooks.after_turn()

    async def take(self, turn: Sequence[ToolCall]) -> bool:
        """Make the calls of one turn, and the fallbacks of those that fail. Return False to give up."""
        answers = await self._answers_of(turn)
        if answers is None:
            return False
        for call, answer in zip(turn, answers, strict=True):
            if answer is not _FAILED:
                continue
            if not call.tolerates:
                return False
            if isinstance(call.if_failed, tuple):
                for instead in call.if_failed:
                    if not await self.take([instead]):
                        return False
        return True

    async def _answers_of(self, turn: Sequence[ToolCall]) -> list[Any] | None:
        """Return the results of one turn, or None if a call lacks an argument."""
        try:
            calls = [_with_results(call, self._answers, self._by_id) for call in turn]
        except UsageError:
            if not self._world.gate.plan and not any(answer is _FAILED for answer in self._answers):
                raise
            return None
        first, self._asked = len(self._answers) + 1, len(self._answers) + len(calls)
        for step, call in enumerate(calls, start=first):
            self._log(Asked(self._now, step, call.tool, call.args, call.call_id))
            self._waiting[step] = RequestedCall(call.call_id or step, call.tool, repr(call.args))
        requested = self._world.gate.actor.calls.requested
        requested.begin(self._waiting.values())
        answers = [await self._one(calls[0], first)] if len(calls) == 1 else await self._all(calls, first)
        requested.end()
        self._answers += answers
        self._by_id |= {call.call_id: step for step, call in enumerate(calls, start=first) if call.call_id}
        return answers

    def cancelled(self) -> None:
        """Log that the calls of this turn were cancelled, with unknown results."""
        for step in sorted(self._waiting):
            self._log(Answered(self._now, step, "unknown", "cancelled"))
        self._waiting.clear()
        self._answers += [_FAILED] * (self._asked - len(self._answers))  # their numbers are used up
        self._world.gate.actor.calls.requested.end()
        task = asyncio.current_task()
        if task is not None:
            task.uncancel()

    async def _one(self, call: ToolCall, step: int) -> Any:
        try:
            answer = await result_of(self._driver, self._driver.call(call))
        except SagaproofError:
            raise
        except Exception as error:  # the agent receives any exception of a tool
            if tells_pytest(error):
                raise
            return self._received(step, error)
        if inspect.isgenerator(answer) or inspect.isasyncgen(answer):
            raise UsageError(
                f"{call.tool} returned a generator that was never consumed",
                advice="Consume it in call(), and return the result that the agent sees.",
            )
        return self._received(step, answer)

    async def _all(self, calls: Sequence[ToolCall], first: int) -> list[Any]:
        """Make the calls of a turn, concurrently if the saga supports that."""
        together = self._driver.call_all(calls)
        if together is not None:
            answers = await result_of(self._driver, together)
            return [self._received(step, answer) for step, answer in enumerate(answers, start=first)]
        numbered = enumerate(calls, start=first)
        if self._driver.asynchronous:
            return await asyncio.gather(*(self._one(call, step) for step, call in numbered))
        return [await self._one(call, step) for step, call in numbered]

    def _received(self, step: int, answer: Any) -> Any:
        """Log a result, and return the value that later calls can use."""
        outcome = _outcome(answer)
        text = str(getattr(answer, "text", answer)) if outcome != "ok" else ""
        self._log(Answered(self._now, step, outcome, text))
        request = self._waiting.pop(step)
        if outcome != "ok":
            return _FAILED
        self._world.gate.actor.calls.requested.mark_succeeded(request)
        return getattr(answer, "value", answer) if hasattr(answer, "outcome") else answer

    def _log(self, event: Asked | Answered) -> None:
        self._world.gate.actor.process.raise_if_dead()
        self._world.state.log.append(event)

    @property
    def _now(self) -> float:
        return self._world.clock.elapsed


def _outcome(answer: Any) -> str:
    """Return `ok`, `failed` or `unknown` by the result's `outcome`. A plain exception is unknown."""
    said = getattr(answer, "outcome", None)
    if said is None:
        return "unknown" if isinstance(answer, Exception) else "ok"
    word = str(getattr(said, "value", said)).lower()
    return next((known for known in ("ok", "failed") if word.startswith(known)), "unknown")


def _with_results(call: ToolCall, answers: list[Any], by_id: Mapping[str, int]) -> ToolCall:
    """Return the call with each `Answer` argument replaced by the result of an earlier step."""
    args = {name: _lookup(value, answers, by_id) for name, value in call.args.items()}
    return call._replace(args=args)


def _lookup(value: Any, answers: list[Any], by_id: Mapping[str, int]) -> Any:
    if not isinstance(value, Answer):
        return value
    step = by_id.get(value.step, len(answers) + 1) if isinstance(value.step, str) else value.step
    if step < 1:
        raise UsageError(f"the steps of a script are counted from 1, not {step}")
    if step > len(answers):
        raise UsageError(f"the script uses the result of step {value.step} before that step has run")
    answer = answers[step - 1]
    try:
        return answer[value.field]
    except (KeyError, TypeError) as error:
        said = "no result to continue with" if answer is _FAILED else repr(answer)
        raise UsageError(
            f"step {value.step} returned {said}, which has no {value.field!r}",
            advice="Name a field of the result in Answer(step, field).",
        ) from error
