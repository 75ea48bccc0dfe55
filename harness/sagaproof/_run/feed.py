"""Pass the tool calls of an agent to a dispatcher."""

import asyncio
import inspect
from collections.abc import Sequence
from typing import Any

from sagaproof._drivers.protocol import Driver
from sagaproof._drivers.steps import is_pytest_outcome, result_of
from sagaproof._model.script import ToolCall
from sagaproof._run.agent import Agent
from sagaproof.errors import SagaproofError, UsageError


async def feed(driver: Driver, agent: Agent) -> Any:
    """Make the calls of an agent, end the saga, and return the outcome that it reports."""
    agent.can_roll_back = getattr(driver, "can_roll_back", True)
    agent.hints = getattr(driver, "hints", {})
    try:
        for calls in agent.turns():
            await _make_calls(driver, agent, calls)
    except asyncio.CancelledError:
        agent.cancelled()
    claim = await result_of(driver, driver.give_up() if agent.gives_up else driver.claim())
    for calls in agent.turns_afterwards():
        await _make_calls(driver, agent, calls)
    return claim


async def _make_calls(driver: Driver, agent: Agent, calls: Sequence[ToolCall]) -> None:
    """Make the calls of a turn, concurrently if the saga supports that."""
    together = driver.call_all(calls) if len(calls) > 1 else None
    if together is not None:
        for index, result in enumerate(await result_of(driver, together)):
            agent.receive(index, result)
    elif len(calls) > 1 and driver.asynchronous:
        await asyncio.gather(*(_make_call(driver, agent, call, index) for index, call in enumerate(calls)))
    else:
        for index, call in enumerate(calls):
            await _make_call(driver, agent, call, index)


async def _make_call(driver: Driver, agent: Agent, call: ToolCall, index: int) -> None:
    result = await _call_tool(driver, call)
    if not all(map(agent.relay, getattr(driver, "relays", ()))):
        # The model cannot know that the call was made, and asks again. To the checks, it is the same step.
        new_id = f"{call.call_id}_again" if call.call_id else ""
        result = await _call_tool(driver, call._replace(call_id=new_id))
    agent.receive(index, result)


async def _call_tool(driver: Driver, call: ToolCall) -> Any:
    try:
        result = await result_of(driver, driver.call(call))
    except SagaproofError:
        raise
    except Exception as error:  # the agent receives any exception of a tool
        if is_pytest_outcome(error):
            raise
        result = error
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise UsageError(
            f"{call.tool} returned a generator that was never consumed",
            advice="Consume it in call(), and return the result that the agent sees.",
        )
    return result
