"""Intercept aiosqlite, which passes each call to `sqlite3` in a thread of the connection.

The event loop waits for that thread, so that the order of statements does not depend on its speed. Whatever
may pause the saga is sent back to the calling task.
"""

import asyncio
from collections.abc import Callable
from contextlib import ExitStack, suppress
from contextvars import copy_context
from functools import partial
from queue import Empty, SimpleQueue
from types import ModuleType
from typing import Any, Final

from sagaproof._intercept.databases.backend import caller
from sagaproof._intercept.databases.transactions import Connections
from sagaproof._sandbox.greenlet_bridge import bridged
from sagaproof._sandbox.parking import parked_thread
from sagaproof._sandbox.patching import Patches, require

_CLEAN_UP_S: Final = 1.0


def install(library: ModuleType, connections: Connections, stack: ExitStack) -> None:
    """Intercept the method through which all calls go."""

    async def execute(
        original: Callable[..., Any],
        connection: Any,
        function: Callable[..., Any],
        /,
        *args: Any,
        **kwargs: Any,
    ) -> Any:
        if not connections.is_active() or not _is_open(connection):
            return await original(connection, function, *args, **kwargs)
        return await _Call(connection).make(partial(function, *args, **kwargs))

    patches = Patches()
    stack.callback(patches.restore)
    patches.wrap(library.Connection, "_execute", execute)


def ask_about(wrapper: Any, question: Callable[[Any], bool]) -> bool:
    """Apply a predicate to the `sqlite3` connection behind a connection or a cursor, in its own thread."""
    connection = vars(wrapper).get("_conn", wrapper)
    results: list[bool] = []
    _Call(connection).in_thread(lambda: results.append(question(connection._connection)))  # noqa: SLF001
    return any(results)


def _is_open(connection: Any) -> bool:
    return bool(require(connection, "_running") and connection._connection)  # noqa: SLF001


class _NoFuture:
    """Takes the place of the future to which the thread of a connection reports."""

    def get_loop(self) -> _NoFuture:
        return self

    def call_soon_threadsafe(self, *_: object) -> None:
        """Do nothing."""


def _outcome(function: Callable[[], Any]) -> Callable[[], Any]:
    """Call a function, and return one that returns or raises the same in another thread."""
    try:
        result = function()
    except BaseException as error:  # noqa: BLE001  # it is raised again
        return partial(_raise, error)
    return lambda: result


def _raise(error: BaseException) -> None:
    raise error


class _Call:
    """One call in the thread of a connection. An instance is also the `caller` of that call."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._to_task: SimpleQueue[tuple[bool, Callable[[], Any]]] = SimpleQueue()
        self._to_thread: SimpleQueue[Callable[[], Any]] = SimpleQueue()

    async def make(self, function: Callable[[], Any]) -> Any:
        # Tasks may share a connection, whose thread stays busy while one of them is paused.
        lock = vars(self._connection).setdefault("_sagaproof_lock", asyncio.Lock())
        async with lock:
            context = copy_context()
            context.run(caller.set, self)
            self._submit(partial(context.run, function))
            while True:
                is_done, received = self._to_task.get()
                if is_done:
                    break
                self._to_thread.put(await bridged(partial(_outcome, received)))
        await asyncio.sleep(0)
        return received()

    def __call__(self, function: Callable[[], Any]) -> Any:
        self._to_task.put((False, function))
        with parked_thread():
            return self._to_thread.get()()

    def in_thread(self, function: Callable[[], object]) -> None:
        """Call a function in the thread of the connection, if that is still open."""
        if _is_open(self._connection):
            self._submit(function)
            with suppress(Empty):
                self._to_task.get(timeout=_CLEAN_UP_S)

    def result_in_thread(self, function: Callable[[], Any]) -> Any:
        """Return what a function returns in the thread of the connection, or here if that has ended."""
        if not _is_open(self._connection):
            return function()
        self._submit(function)
        return self._to_task.get()[1]()

    def _submit(self, function: Callable[[], Any]) -> None:
        def job() -> None:
            self._to_task.put((True, _outcome(function)))

        require(self._connection, "_tx").put_nowait((_NoFuture(), job))
