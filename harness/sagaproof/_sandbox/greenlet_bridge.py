"""Let synchronous code await.

The gate and the runner are synchronous, but an async backend or saga must run on the caller's event loop.
`bridged` runs synchronous code in a greenlet, from which `wait` suspends the calling task.
"""

import asyncio
import contextvars
import types
from collections.abc import Awaitable, Callable, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from greenlet import getcurrent, greenlet


class _Bridge(greenlet):
    """A greenlet in which `wait` can suspend the task that started it."""

    on_suspend: Callable[[Awaitable[Any]], None] | None = None


@types.coroutine
def _drive[T](function: Callable[[], T]) -> Generator[Any, Any, T]:
    child = _Bridge(function)
    child.gr_context = getcurrent().gr_context
    value = child.switch()
    while not child.dead:
        try:
            sent = yield value
        except BaseException as error:  # noqa: BLE001  # passed on, cancellation included
            value = child.throw(error)
        else:
            value = child.switch(sent)
    return value  # type: ignore[no-any-return]


async def bridged[T](function: Callable[[], T]) -> T:
    """Call a synchronous function that may use `wait`."""
    return await _drive(function)


def is_bridged() -> bool:
    """Whether the caller runs below `bridged`."""
    return isinstance(getcurrent(), _Bridge)


@contextmanager
def on_suspension(callback: Callable[[Awaitable[Any]], None]) -> Iterator[None]:
    """Below `bridged`, call back with the awaitable of `wait` whenever it is about to wait for a future."""
    bridge = getcurrent()
    assert isinstance(bridge, _Bridge)
    outer, bridge.on_suspend = bridge.on_suspend, callback
    try:
        yield
    finally:
        bridge.on_suspend = outer


def wait[T](awaitable: Awaitable[T]) -> T:
    """Await from synchronous code: in the calling task below `bridged`, else in a new loop and thread."""
    bridge = getcurrent()
    parent = bridge.parent
    if parent is None or not isinstance(bridge, _Bridge):
        with ThreadPoolExecutor(1) as pool:
            return pool.submit(contextvars.copy_context().run, asyncio.run, _result_of(awaitable)).result()
    steps = awaitable.__await__()
    resume: Callable[[Any], Any] = steps.send
    argument: Any = None
    while True:
        try:
            suspended = resume(argument)
        except StopIteration as stop:
            return stop.value  # type: ignore[no-any-return]
        if suspended is not None and bridge.on_suspend is not None:
            bridge.on_suspend(awaitable)
        try:
            resume, argument = steps.send, parent.switch(suspended)
        except BaseException as error:  # noqa: BLE001  # passed on, cancellation included
            resume, argument = steps.throw, error


async def _result_of[T](awaitable: Awaitable[T]) -> T:
    return await awaitable
