"""The port of the core to an event loop."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
import threading
import time
from collections.abc import Callable, Coroutine, Iterable, Sequence
from contextvars import ContextVar
from typing import Any, Final, Protocol, TypeVar

from sagaproof.saga.errors import SagaMisuse

__all__ = ["Latch", "LoopPort", "Port", "SyncPort", "is_async", "raise_most_severe", "run_sync", "shielded"]


T = TypeVar("T")


class Latch(Protocol):
    """Something to wait for, once."""

    def open(self) -> None:
        """Let everyone through who waits, or will."""

    async def wait(self) -> None:
        """Go on once it is open."""


class Port(Protocol):
    """What the core needs that differs between threads and an event loop."""

    async def call(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Call a function of the user."""

    async def sleep(self, seconds: float) -> None:
        """Wait between two attempts."""

    async def gather(self, work: Sequence[Coroutine[Any, Any, T]]) -> list[T]:
        """Do all at the same time; when all have ended, raise the first error if there is one."""

    def latch(self) -> Latch:
        """A closed latch."""


def run_sync(work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine of the core to its end: over a `SyncPort` it never suspends."""
    try:
        work.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    work.close()
    raise SagaMisuse("something was awaited in a sync saga. Use AsyncRuntime for async tools and hooks")


def is_async(function: Callable[..., Any]) -> bool:
    """Whether a function, or an object that is called like one, has to be awaited."""
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(
        getattr(function, "__call__", None)  # noqa: B004 - an object with an async __call__
    )


class SyncPort:
    """Calls and waits where it stands; parallel calls each get a thread."""

    async def call(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Call, and refuse an answer that would have to be awaited."""
        answer = function(*args, **kwargs)
        if inspect.iscoroutine(answer):
            answer.close()
            raise SagaMisuse(f"{function} is async, and this saga is sync. Use AsyncRuntime")
        return answer

    async def sleep(self, seconds: float) -> None:
        """Block for so long."""
        if seconds > 0:
            time.sleep(seconds)  # noqa: ASYNC251 - there is no loop to hold up

    async def gather(self, work: Sequence[Coroutine[Any, Any, T]]) -> list[T]:
        """Run each in a thread that sees the context variables of this one."""
        if len(work) < 2:
            return [await one for one in work]
        jobs = [_CoroutineThread(one) for one in work]
        for job in jobs:
            job.start()
        for job in jobs:
            job.join()
        raise_most_severe([job.error for job in jobs])
        return [job.value for job in jobs]

    def latch(self) -> Latch:
        """A latch for threads."""
        return _ThreadLatch()


class _ThreadLatch:
    def __init__(self) -> None:
        self._event = threading.Event()

    def open(self) -> None:
        self._event.set()

    async def wait(self) -> None:
        self._event.wait()


class _CoroutineThread(threading.Thread):
    """One coroutine in a thread. What it raises, a crash included, is raised again where it is asked for."""

    def __init__(self, work: Coroutine[Any, Any, Any]) -> None:
        super().__init__(name="saga-call", daemon=True)
        self._work = work
        self._context = contextvars.copy_context()
        self.value: Any = None
        self.error: BaseException | None = None

    def run(self) -> None:
        try:
            self.value = self._context.run(run_sync, self._work)
        except BaseException as error:  # noqa: BLE001 - carried over to the thread that waits
            self.error = error


def raise_most_severe(errors: Iterable[BaseException | None]) -> None:
    """Raise one of the errors, if there is one: a process that dies outweighs whatever else went wrong."""
    found = sorted((e for e in errors if e is not None), key=lambda e: isinstance(e, Exception))
    if found:
        raise found[0]


_IS_SHIELDED: Final[ContextVar[bool]] = ContextVar("_IS_CARRIED_THROUGH", default=False)
"""Whether it is within `shielded`, where nobody cancels."""


class _CancelledWithin(Exception):
    """Something that a function of the user waited for was cancelled, and not the saga."""


class LoopPort:
    """Awaits async functions, and runs sync ones in a thread so that they hold nobody up."""

    async def call(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Call, and await what has to be awaited."""
        try:
            if is_async(function):
                return await function(*args, **kwargs)
            answer = await asyncio.to_thread(function, *args, **kwargs)
            return await answer if inspect.isawaitable(answer) else answer
        except asyncio.CancelledError as error:
            if _IS_SHIELDED.get():
                raise _CancelledWithin("something that it waited for was cancelled") from error
            raise

    async def sleep(self, seconds: float) -> None:
        """Let others go on for so long."""
        await asyncio.sleep(seconds)

    async def gather(self, work: Sequence[Coroutine[Any, Any, T]]) -> list[T]:
        """Run each as a task. A cancellation reaches all of them, and all have ended when it goes on."""
        if len(work) < 2:
            return [await one for one in work]
        tasks = [asyncio.ensure_future(one) for one in work]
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
        """A latch for tasks."""
        return _TaskLatch()


class _TaskLatch:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def open(self) -> None:
        self._event.set()

    async def wait(self) -> None:
        await self._event.wait()


async def shielded(work: Coroutine[Any, Any, T]) -> T:
    """Carry the work through whatever is cancelled meanwhile; the cancellation is raised when it is done."""
    task = asyncio.ensure_future(_run_shielded(work))
    # `asyncio.run` cancels all tasks that it knows of before it ends the loop, and waits for those. The one
    # that waits here is among them.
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


async def _run_shielded(work: Coroutine[Any, Any, T]) -> T:
    _IS_SHIELDED.set(True)  # seen by this task and those that it starts
    return await work
