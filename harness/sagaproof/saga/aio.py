"""The asyncio API: `AsyncRuntime` and `AsyncSaga`."""

import asyncio
import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import TracebackType
from typing import Any, Self

from sagaproof.saga._cases.case import Desk
from sagaproof.saga._engine import calls as engine
from sagaproof.saga._engine import ending
from sagaproof.saga._engine.access import access_from_loop, checkpoint, then_checkpoint
from sagaproof.saga._engine.admission import Call
from sagaproof.saga._engine.approval import awaits_approval
from sagaproof.saga._engine.coordinator import DESK_RETRY, Coordinator, build_config
from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.ending import Ending, ending_of, require_ending, should_give_up
from sagaproof.saga._engine.pivot import PivotView
from sagaproof.saga._engine.ports import LoopPort, run_blocking, shielded
from sagaproof.saga._engine.recovery_loop import EVERY_S, check_loop_arguments, sweep
from sagaproof.saga._journal.leases import ATTEMPTS_MAX, LEASE_S, ParkedSaga
from sagaproof.saga._tools.result import Result
from sagaproof.saga.decision import Decision
from sagaproof.saga.journal import Journal
from sagaproof.saga.tool import Retry, Tool

__all__ = ["AsyncRuntime", "AsyncSaga"]


class AsyncSaga:
    """The async counterpart of `Saga`, used with `await` and `async with`.

    A cancellation inside the block gives the saga up, like any exception. Once the saga is ending, a
    cancellation is deferred until it has ended, so that compensation is never left half done.
    """

    def __init__(self, core: Core) -> None:
        self._core = core

    @property
    def id(self) -> str:
        """The id with which the saga was started."""
        return self._core.state.id

    @property
    def tools(self) -> tuple[Tool, ...]:
        """The tools that the saga can call."""
        return tuple(self._core.config.tools.values())

    @property
    def ending(self) -> Ending | None:
        """How the saga ended; None while it is running."""
        return ending_of(self._core)

    @property
    def waits(self) -> bool:
        """Whether a call awaits approval, or is approved and still has to be repeated."""
        return awaits_approval(self._core)

    async def call(
        self, tool: str, args: Mapping[str, Any] | None = None, call_id: str | None = None
    ) -> Result:
        """Call a tool; see `Saga.call`. A call that is cancelled after it was sent has an unknown outcome."""
        return await engine.call(self._core, Call(tool, args or {}, call_id))

    async def call_all(self, calls: Sequence[Call]) -> list[Result]:
        """Make the calls of one turn concurrently, as tasks; see `Saga.call_all`."""
        return await engine.call_all(self._core, calls)

    async def give_up(self, cause: BaseException | str | None = None) -> Ending:
        """Undo the applied calls, newest first, or escalate; see `Saga.give_up`."""
        await shielded(ending.give_up(self._core, cause))
        return require_ending(self._core)

    async def finish(self) -> Ending:
        """Complete the saga, or escalate it; see `Saga.finish`."""
        await shielded(ending.finish(self._core))
        return require_ending(self._core)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if error is None:
            await self.finish()
        elif should_give_up(error, trace):
            await self.give_up(error)

    def __repr__(self) -> str:
        state = self._core.state
        return f"<AsyncSaga {state.id!r}: {len(state.steps)} steps, {state.status or 'running'}>"


class AsyncRuntime:
    """The async counterpart of `Runtime`, with the same parameters.

    Tools, hooks and the desk may be async. Sync ones run in a worker thread, and so does the journal.
    `start`, `saga`, `parked` and `close` are not coroutines, so they wait for the journal in the calling
    thread. On an event loop, use `astart`, `asaga`, `aparked` and `aclose`.
    """

    def __init__(
        self,
        tools: Iterable[Tool],
        *,
        journal: Journal,
        desk: Desk | None = None,
        desk_retry: Retry = DESK_RETRY,
        before_pivot: Callable[..., Any] | None = None,
        clock: Callable[[], float] | None = None,
        approval: bool | Callable[[PivotView], Any] = False,
        approval_lifetime_s: float | None = None,
        lease_s: float = LEASE_S,
        attempts_max: int = ATTEMPTS_MAX,
        redact: Iterable[str] = (),
    ) -> None:
        port = LoopPort()
        self._coordinator = Coordinator(
            build_config(
                tools,
                journal,
                port,
                desk=desk,
                desk_retry=desk_retry,
                before_pivot=before_pivot,
                clock=clock,
                approval=approval,
                approval_lifetime_s=approval_lifetime_s,
                lease_s=lease_s,
                attempts_max=attempts_max,
                redact=redact,
                access=access_from_loop(journal),
            )
        )

    @property
    def tools(self) -> tuple[Tool, ...]:
        """The registered tools, to pass to a model."""
        return tuple(self._coordinator.config.tools.values())

    def start(self, saga: str, *, goal: str | None = None) -> AsyncSaga:
        """Start a new saga; see `Runtime.start`."""
        return AsyncSaga(run_blocking(self._coordinator.start(saga, goal)))

    async def astart(self, saga: str, *, goal: str | None = None) -> AsyncSaga:
        """Like `start`, without blocking the event loop."""
        return AsyncSaga(await then_checkpoint(self._coordinator.start(saga, goal)))

    def saga(self, saga: str) -> AsyncSaga:
        """Return a saga without resuming it; see `Runtime.saga`."""
        return AsyncSaga(run_blocking(self._coordinator.find(saga)))

    async def asaga(self, saga: str) -> AsyncSaga:
        """Like `saga`, without blocking the event loop."""
        return AsyncSaga(await then_checkpoint(self._coordinator.find(saga)))

    async def resume(self, saga: str, *, goal: str | None = None) -> AsyncSaga:
        """Resume a saga, or start it if it does not exist; see `Runtime.resume`."""
        return AsyncSaga(await then_checkpoint(self._coordinator.resume(saga, goal)))

    async def recover(self) -> list[AsyncSaga]:
        """Recover open sagas; see `Runtime.recover`."""
        cores = await then_checkpoint(self._coordinator.recover())
        return [AsyncSaga(core) for core in cores if core.state.status is None]

    async def recover_forever(
        self,
        on_running: Callable[[AsyncSaga], object],
        *,
        every_s: float = EVERY_S,
        stop: asyncio.Event | None = None,
    ) -> None:
        """Recover abandoned sagas until stopped or cancelled; see `Runtime.recover_forever`.

        `on_running` is called on the event loop, and its result is awaited if it is awaitable.
        """
        check_loop_arguments(self._coordinator, on_running, every_s)

        async def offer(core: Core) -> None:
            await checkpoint()
            result = on_running(AsyncSaga(core))
            if inspect.isawaitable(result):
                await result

        stop = stop or asyncio.Event()
        stopping = asyncio.create_task(stop.wait())
        try:
            while not stop.is_set():
                await then_checkpoint(sweep(self._coordinator, offer, stop.is_set))
                await asyncio.wait([stopping], timeout=every_s)
        finally:
            stopping.cancel()

    async def decide(
        self,
        saga: str,
        decision: Decision,
        *,
        by: str,
        id: str | None = None,  # noqa: A002 - the natural name
        case: int | None = None,
    ) -> AsyncSaga:
        """Apply a person's decision; see `Runtime.decide`. A cancellation is deferred until it is done."""
        return AsyncSaga(await shielded(self._coordinator.decide(saga, decision, by, id, case)))

    def parked(self) -> list[ParkedSaga]:
        """Return the parked sagas; see `Runtime.parked`."""
        return run_blocking(self._coordinator.parked())

    async def aparked(self) -> list[ParkedSaga]:
        """Like `parked`, without blocking the event loop."""
        return await then_checkpoint(self._coordinator.parked())

    async def retry(self, saga: str) -> AsyncSaga:
        """Resume a parked saga; see `Runtime.retry`."""
        return AsyncSaga(await then_checkpoint(self._coordinator.retry(saga)))

    def close(self) -> None:
        """Release the leases of idle sagas; see `Runtime.close`."""
        run_blocking(self._coordinator.close())

    async def aclose(self) -> None:
        """Like `close`, without blocking the event loop."""
        await then_checkpoint(self._coordinator.close())

    async def send_cases(self) -> int:
        """Send pending cases, and return how many remain unsent; see `Runtime.send_cases`."""
        return await then_checkpoint(self._coordinator.send_cases())
