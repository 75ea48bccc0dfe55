"""`world.together`: start several sagas in the lanes of the scheduler, and record how each one ends."""

import inspect
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from sagaproof._drivers.reported_outcome import is_claim, read_claim
from sagaproof._drivers.steps import finish_sync
from sagaproof._inject.gate import Gate
from sagaproof._model.claim import Claim, Ending
from sagaproof._model.event import Finished, Together
from sagaproof._run.drive import ReadClaim, ending_of_error
from sagaproof._sandbox.active_run import run_of_thread
from sagaproof._sandbox.asyncio_compat import running_loop
from sagaproof.errors import UsageError

_SAGAS_MAX: Final = 4
"""Every serial order is run, and there are 120 of five sagas."""


def together(gate: Gate, claim: ReadClaim, sagas: Sequence[Any], preemptions: int | None) -> Any:
    """Run the sagas and return their results, or in an event loop a coroutine that does so."""
    is_async = running_loop() is not None
    try:
        _validate(gate, sagas, preemptions, is_async=is_async)
    except UsageError:
        _close(sagas)
        raise
    steps = _Group(gate, claim, sagas).run(preemptions, is_async=is_async)
    return steps if is_async else finish_sync(steps)


def _validate(gate: Gate, sagas: Sequence[Any], preemptions: object, *, is_async: bool) -> None:
    if run_of_thread() is None:
        raise UsageError(
            "world.together cannot be combined with saga=",
            advice="Remove saga=. What the test does before world.together is set-up anyway.",
        )
    if gate.scheduler.is_active or any(isinstance(event, Together) for event in gate.world.log):
        raise UsageError("world.together was called twice", advice="Write a test for each group of sagas.")
    if not 2 <= len(sagas) <= _SAGAS_MAX:
        raise UsageError(
            f"world.together takes 2 to {_SAGAS_MAX} sagas, but got {len(sagas)}",
            advice="Pass each as an argument of its own: world.together(first, second).",
        )
    if preemptions is not None and (type(preemptions) is not int or preemptions < 0):
        raise UsageError(
            f"preemptions={preemptions!r} is not valid", advice="Use 0, 1, 2 or None for no limit."
        )
    for saga in sagas:
        if inspect.isawaitable(saga) and not is_async:
            raise _needs_async_test()
        if not (callable(saga) or inspect.iscoroutine(saga)):
            raise UsageError(
                f"world.together got {saga!r}, which is not a function",
                advice="Do not call the saga yourself: write lambda: checkout(order).",
            )


def _needs_async_test() -> UsageError:
    return UsageError(
        "a saga of world.together is asynchronous, but the test is not",
        advice="Declare the test with `async def`, and write `await world.together(...)`.",
    )


def _close(sagas: Sequence[Any]) -> None:
    """Avoid the warning about a coroutine that was never awaited."""
    for saga in filter(inspect.iscoroutine, sagas):
        with suppress(RuntimeError, ValueError):  # it is running
            saga.close()


class _Group:
    def __init__(self, gate: Gate, claim: ReadClaim, sagas: Sequence[Any]) -> None:
        self._gate = gate
        self._claim = claim
        self._sagas = sagas
        self._results: list[Any] = [None] * len(sagas)

    async def run(self, preemptions: int | None, *, is_async: bool) -> list[Any]:
        gate, clock = self._gate, self._gate.world.clock
        elapsed = clock.elapsed
        gate.end_set_up()
        clock.elapsed = elapsed  # the process goes on, so its clocks must not go back
        gate.world.log.append(Together(elapsed, len(self._sagas), preemptions))
        lane: Callable[[int], Any] = self._run_async if is_async else self._run_sync
        gate.scheduler.start([partial(lane, index) for index in range(len(self._sagas))])
        try:
            await gate.scheduler.join()
        except BaseException:
            _close([saga for saga in self._sagas if _is_unstarted(saga)])
            raise
        gate.disable_faults()
        return self._results

    def _run_sync(self, index: int) -> None:
        try:
            result = self._sagas[index]()
        except Exception as error:  # noqa: BLE001  # any exception is a way for a saga to end
            self._finish(index, error, ending_of_error(error))
            return
        if inspect.isawaitable(result):
            _close([result])
            raise _needs_async_test()
        self._finish(index, result, self._ending_of(result))

    async def _run_async(self, index: int) -> None:
        saga = self._sagas[index]
        try:
            pending = saga() if callable(saga) else saga
            if not inspect.isawaitable(pending):
                raise UsageError(  # noqa: TRY301
                    f"saga {index + 1} of world.together is synchronous, but the test is not",
                    advice="Declare the test with `def`, or pass asyncio.to_thread(saga).",
                )
            result = await pending
        except Exception as error:  # noqa: BLE001  # as above
            self._finish(index, error, ending_of_error(error))
        else:
            self._finish(index, result, self._ending_of(result))

    def _ending_of(self, result: Any) -> Ending:
        """Returning means success, unless an outcome, a response or `claim=` says otherwise."""
        if self._claim is not None or is_claim(result):
            return Ending("returned", read_claim(result, self._claim))
        status = getattr(result, "status_code", None)
        return Ending(
            "returned", Claim.RAISED if isinstance(status, int) and status >= 400 else Claim.COMPLETED
        )

    def _finish(self, index: int, result: Any, ending: Ending) -> None:
        self._results[index] = result
        if not self._gate.closed:
            world = self._gate.world
            world.log.append(Finished(world.clock.elapsed, index + 1, ending))


def _is_unstarted(saga: object) -> bool:
    return inspect.iscoroutine(saga) and inspect.getcoroutinestate(saga) == inspect.CORO_CREATED
