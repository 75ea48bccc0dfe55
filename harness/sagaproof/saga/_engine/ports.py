"""Concurrency primitives for threads and for asyncio, so that one engine serves both APIs.

The engine is written as coroutines. With a `SyncPort` they never suspend, and `run_sync` runs them without an
event loop.
"""

import asyncio
import contextvars
import inspect
import random
import threading
import time
from collections.abc import Callable, Coroutine, Iterable, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Any, Final, Protocol

from sagaproof.saga._engine.access import MAY_BLOCK, checkpoint
from sagaproof.saga._engine.telemetry import Attempt, observed
from sagaproof.saga._tools.returned import require_success
from sagaproof.saga._tools.traffic import Watch
from sagaproof.saga.errors import SagaMisuse


class Latch(Protocol):
    """A one-shot event."""

    def open(self) -> None:
        """Release all current and future waiters."""

    async def wait(self) -> None:
        """Wait until the latch is open."""


class Port(Protocol):
    """The operations that differ between threads and an event loop."""

    async def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call a user's function, and raise a failure that it returns."""

    async def sleep(self, seconds: float) -> None:
        """Wait between two attempts."""

    async def gather[T](self, work: Sequence[Coroutine[Any, Any, T]]) -> list[T]:
        """Run coroutines concurrently. Once all have ended, raise an error if any failed."""

    def latch(self) -> Latch:
        """Return a new, closed latch."""

    def random(self) -> float:
        """Return a number in [0, 1), for jitter."""

    def observe(self, attempt: Attempt) -> AbstractContextManager[None]:
        """Return a context that reports the attempt made inside it."""

    def patched(self, change: str) -> bool:
        """Return whether a change to the engine applies; not while replaying work from before it."""

    @property
    def is_replaying(self) -> bool:
        """Whether the engine is repeating work that it has logged before."""


def run_sync[T](work: Coroutine[Any, Any, T]) -> T:
    """Run an engine coroutine to completion. With a `SyncPort` it never suspends."""
    try:
        work.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    work.close()
    raise SagaMisuse("something was awaited in a sync saga. Use AsyncRuntime for async tools and hooks")


def run_blocking[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine of an async runtime that waits for nothing but the journal, in this thread."""
    with MAY_BLOCK.set(True):
        return run_sync(work)


def is_async(function: Callable[..., Any]) -> bool:
    """Return whether a function or callable object is a coroutine function."""
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(
        getattr(function, "__call__", None)  # noqa: B004 - an object with an async __call__
    )


class _ProcessPort:
    """The base of the ports that run outside a workflow."""

    is_replaying = False

    def patched(self, change: str) -> bool:  # noqa: ARG002
        """Return True, since nothing is replayed."""
        return True

    def random(self) -> float:
        """Draw from the global generator."""
        return random.random()  # noqa: S311 - jitter

    def observe(self, attempt: Attempt) -> AbstractContextManager[None]:
        """Log and trace the attempt."""
        return observed(attempt)


class SyncPort(_ProcessPort):
    """Blocks the calling thread, and uses one thread for each concurrent call."""

    async def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call a function. Raise `SagaMisuse` if it returns a coroutine."""
        with Watch():
            result = require_success(function(*args, **kwargs))
        if inspect.iscoroutine(result):
            result.close()
            raise SagaMisuse(f"{function} is async, and this saga is sync. Use AsyncRuntime")
        return result

    async def sleep(self, seconds: float) -> None:
        """Block the thread."""
        if seconds > 0:
            time.sleep(seconds)  # noqa: ASYNC251 - there is no event loop to block

    async def gather[T](self, work: Sequence[Coroutine[Any, Any, T]]) -> list[T]:
        """Run each coroutine in a thread, with a copy of the current context variables."""
        if len(work) < 2:
            return [await coroutine for coroutine in work]
        jobs = [_CoroutineThread(coroutine) for coroutine in work]
        for job in jobs:
            job.start()
        for job in jobs:
            job.join()
        raise_most_severe([job.error for job in jobs])
        return [job.value for job in jobs]

    def latch(self) -> Latch:
        """Return a latch for threads."""
        return _ThreadLatch()


class _ThreadLatch:
    def __init__(self) -> None:
        self._event = threading.Event()

    def open(self) -> None:
        self._event.set()

    async def wait(self) -> None:
        self._event.wait()


class _CoroutineThread(threading.Thread):
    """Runs one coroutine, and keeps any exception, including a crash, for the waiting thread."""

    def __init__(self, work: Coroutine[Any, Any, Any]) -> None:
        super().__init__(name="saga-call", daemon=True)
        self._work = work
        self._caller_context = contextvars.copy_context()  # `Thread` has its own `_context`
        self.value: Any = None
        self.error: BaseException | None = None

    def run(self) -> None:
        try:
            self.value = self._caller_context.run(run_sync, self._work)
        except BaseException as error:  # noqa: BLE001 - raised again in the waiting thread
            self.error = error


def raise_most_severe(errors: Iterable[BaseException | None]) -> None:
    """Raise the first error, if any, preferring one that is not an `Exception`, such as a crash."""
    found = sorted((e for e in errors if e is not None), key=lambda e: isinstance(e, Exception))
    if found:
        raise found[0]


_IS_SHIELDED: Final[ContextVar[bool]] = ContextVar("_IS_SHIELDED", default=False)
"""Whether this task runs inside `shielded`, where it is never cancelled itself."""


class _CancelledWithin(Exception):
    """Something that a user's function awaited was cancelled, but the saga itself was not."""


class LoopPort(_ProcessPort):
    """Awaits async functions, and runs sync ones in a thread so that they do not block the loop."""

    async def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Call a function, and await its result if it is awaitable."""
        await checkpoint()
        try:
            with Watch():
                if is_async(function):
                    return require_success(await function(*args, **kwargs))
                result = await asyncio.to_thread(function, *args, **kwargs)
                return require_success(await result if inspect.isawaitable(result) else result)
        except asyncio.CancelledError as error:
            if _IS_SHIELDED.get():
                raise _CancelledWithin("an operation that it awaited was cancelled") from error
            raise

    async def sleep(self, seconds: float) -> None:
        """Sleep without blocking the loop."""
        await asyncio.sleep(seconds)

    async def gather[T](self, work: Sequence[Coroutine[Any, Any, T]]) -> list[T]:
        """Run each coroutine as a task. On cancellation, cancel all and wait for them before raising."""
        if len(work) < 2:
            return [await coroutine for coroutine in work]
        tasks = [asyncio.ensure_future(coroutine) for coroutine in work]
        try:
            await asyncio.wait(tasks)
        except asyncio.CancelledError:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
            raise
        raise_most_severe(task.exception() for task in tasks)
        return [task.result() for task in tasks]

    def latch(self) -> Latch:
        """Return a latch for tasks."""
        return _TaskLatch()


class _TaskLatch:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def open(self) -> None:
        self._event.set()

    async def wait(self) -> None:
        await self._event.wait()


async def shielded[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine to completion, deferring any cancellation until it is done."""
    task = asyncio.ensure_future(_run_shielded(work))
    # At shutdown `asyncio.run` cancels and awaits all registered tasks. Hide this one from it; the
    # calling task stays registered and waits for it below.
    asyncio._unregister_task(task)  # noqa: SLF001  # documented under "Extending asyncio"
    cancelled: asyncio.CancelledError | None = None
    while not task.done():
        try:
            await asyncio.shield(task)
        except asyncio.CancelledError as error:
            cancelled = error
    result = task.result()
    if cancelled is not None:
        raise cancelled
    return result


async def _run_shielded[T](work: Coroutine[Any, Any, T]) -> T:
    _IS_SHIELDED.set(True)  # seen by this task and those that it starts
    return await work
