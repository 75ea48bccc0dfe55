"""Distinguish the driver of a saga from a second delivery of its request in the same runtime."""

import asyncio
import threading
from contextvars import ContextVar
from typing import Any, Final
from weakref import ref

from sagaproof.saga._engine.access import current_task

_PROBE: Final[ContextVar[None]] = ContextVar("_PROBE")


class Driver:
    """The caller that has started, resumed or recovered a saga.

    It is identified by its `contextvars.Context`. Unlike a thread's id, that also separates tasks, greenlets
    and two `asyncio.to_thread` jobs that happen to get the same thread.
    """

    def __init__(self) -> None:
        self._token = _PROBE.set(None)
        self._runner: ref[Any] = ref(current_task() or threading.current_thread())
        self._delegate: ref[Any] | None = None
        self._has_called = False

    def record_call(self) -> None:
        """Remember who makes the calls: the driver, or a task to which it has passed the saga."""
        if self._is_current():
            self._has_called = True
        elif not _is_running(self._delegate) and (task := current_task()) is not None:
            self._delegate = ref(task)

    def may_resume_again(self) -> bool:
        """Return whether the current caller is the driver, and no other task works for it."""
        return self._is_current() and not _is_running(self._delegate)

    def has_left(self) -> bool:
        """Return whether the driver made calls and has ended.

        One that made none may have been a helper, as in `wait_for(runtime.resume(...))`.
        """
        return self._has_called and not _is_running(self._runner) and not _is_running(self._delegate)

    def _is_current(self) -> bool:
        try:
            _PROBE.reset(self._token)  # a token is valid only in the context that made it
        except ValueError, RuntimeError:
            return False
        self._token = _PROBE.set(None)
        return True


def _is_running(reference: ref[Any] | None) -> bool:
    runner: asyncio.Task[Any] | threading.Thread | None = None if reference is None else reference()
    if isinstance(runner, threading.Thread):
        return runner.is_alive()
    return runner is not None and not runner.done()
