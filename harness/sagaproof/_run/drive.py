"""Drive one process of a saga through its script, and report how it ended."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Iterator
from contextlib import nullcontext
from functools import partial
from typing import Any

from sagaproof._drivers.frameworks.driver import ModelDriver
from sagaproof._drivers.protocol import Driver, MessageLost, engine_of
from sagaproof._drivers.reported_outcome import error_links, read_ending
from sagaproof._drivers.steps import is_outcome, is_pytest_outcome, result_of
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.claim import LOST_MESSAGE, Claim, Ending
from sagaproof._model.event import Together
from sagaproof._model.script import Script
from sagaproof._run.agent import Agent
from sagaproof._run.conversation import converse, converse_at_rest
from sagaproof._run.feed import feed
from sagaproof._sandbox.call_sites import site_of_error
from sagaproof._sandbox.interrupts import SagaStopped
from sagaproof.errors import SagaproofError

_CANCELLATIONS_MAX = 4
"""How often a cancelled recovery is started again. Two faults cause at most this many cancellations."""

ReadClaim = Callable[[Any], object] | None


async def drive(driver: Driver, world: WorldHandle, script: Script, claim: ReadClaim) -> Ending:
    """Run the first process of a saga. Only exceptions that stop the whole session propagate."""
    return await _ending(driver, world, _begin(driver, world, script, claim), claim)


async def drive_after_crash(driver: Driver, world: WorldHandle, script: Script, claim: ReadClaim) -> Ending:
    """Recover a saga after a crash, and continue its script as `after_restart` says."""
    return await _ending(driver, world, _continue(driver, world, script, claim), claim)


async def drive_again(driver: Driver, world: WorldHandle, _script: Script, claim: ReadClaim) -> Ending:
    """Deliver the request of a saga that has ended once more."""
    return await _ending(driver, world, _redeliver(driver, world), claim)


async def recover_only(driver: Driver, world: WorldHandle) -> Ending:
    """Run the recovery of a saga that has ended. Its reported outcome is ignored."""
    steps = converse_at_rest(driver, world) if isinstance(driver, ModelDriver) else _recover(driver, world)
    return await _ending(driver, world, steps, lambda _: Claim.COMPLETED)


async def _begin(driver: Driver, world: WorldHandle, script: Script, claim: ReadClaim) -> Any:
    await result_of(driver, driver.start(world, script))
    if isinstance(driver, ModelDriver):
        return await converse(driver, world, Agent(world, script), restarted=False, has_claim=bool(claim))
    return await (result_of(driver, driver.claim()) if script.opaque else feed(driver, Agent(world, script)))


async def _recover(driver: Driver, world: WorldHandle) -> Any:
    return await result_of(driver, driver.restart(world))


async def _redeliver(driver: Any, world: WorldHandle) -> Any:
    return await result_of(driver, driver.redeliver(world))


async def _continue(driver: Driver, world: WorldHandle, script: Script, claim: ReadClaim) -> Any:
    if isinstance(driver, ModelDriver):
        agent = Agent.after_crash(world, script)
        run = partial(converse, driver, world, agent, restarted=True, has_claim=bool(claim))
        return await _until_not_cancelled(run, is_recovering=lambda: not agent.has_begun)
    recovered = await _until_not_cancelled(partial(_recover, driver, world))
    return recovered if script.opaque else await feed(driver, Agent.after_crash(world, script))


async def _until_not_cancelled(
    recover: Callable[[], Awaitable[Any]], is_recovering: Callable[[], bool] = lambda: True
) -> Any:
    """Run a recovery, and start it again if it is cancelled before the agent has taken over."""
    for _ in range(_CANCELLATIONS_MAX):
        try:
            return await recover()
        except asyncio.CancelledError:
            if not is_recovering():
                raise
            task = asyncio.current_task()
            if task is not None:
                task.uncancel()
    return await recover()


async def _ending(driver: Driver, world: WorldHandle, steps: Awaitable[Any], claim: ReadClaim) -> Ending:
    has_returned = False
    try:
        async with getattr(driver, "process", nullcontext)():
            result = await steps
        has_returned = True
        if Together in map(type, world.state.log):  # each saga has reported its own outcome
            return Ending("returned", Claim.COMPLETED)
        return read_ending(result, claim)
    except MessageLost:
        return Ending("returned", Claim.COMPLETED, where=LOST_MESSAGE)
    except BaseException as error:  # noqa: BLE001  # any exception is a way for a saga to end
        # After the saga has returned, only an assertion in the test's claim= can raise.
        ending = ending_of_error(error, is_assertion=has_returned or _is_assertion_of(driver, error))
        if engine_of(driver) and ending.how == "raised":
            return ending._replace(where="")  # the failure of a workflow arrives without its traceback
        return ending


def ending_of_error(error: BaseException, *, is_assertion: bool = False) -> Ending:
    """Return the ending of a saga that raised. An exception that stops the whole session is raised again."""
    for one in _members(error):
        if isinstance(one, KeyboardInterrupt | SagaproofError | GeneratorExit) or is_outcome(one):
            raise one from one.__cause__  # not an error of the saga, even inside a group
    for one in _members(error):
        if isinstance(one, SagaStopped):
            return Ending("hung", None, where=one.why)
    how = "failed-assertion" if is_assertion else "raised"
    return Ending(how, Claim.RAISED, error_links(error), where=site_of_error(error))


def _members(error: BaseException) -> Iterator[BaseException]:
    """Yield an exception, or the leaves of an exception group."""
    if not isinstance(error, BaseExceptionGroup):
        yield error
        return
    for inner in error.exceptions:
        yield from _members(inner)


def _is_assertion_of(driver: Driver, error: BaseException) -> bool:
    """Return whether the test body made the assertion. One inside the saga is an error of the saga."""
    if is_pytest_outcome(error):
        return True
    body = getattr(driver, "body", None)
    code = getattr(inspect.unwrap(body), "__code__", None) if body is not None else None
    return isinstance(error, AssertionError) and _innermost_code(error) is code


def _innermost_code(error: BaseException) -> object:
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None:
        trace = trace.tb_next
    return None if trace is None else trace.tb_frame.f_code
