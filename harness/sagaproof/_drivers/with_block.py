"""A saga that is a `with` block of the test, such as an upload that is completed when the block is left."""

import contextlib
import inspect
from collections.abc import Callable
from contextlib import ExitStack
from types import FunctionType
from typing import Any

from greenlet import getcurrent, greenlet

from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.patching import hooked
from sagaproof.errors import UsageError


def method_of(manager: object, name: str) -> FunctionType | None:
    """Return `__enter__` or `__exit__` of a context manager, if the user's code runs in it."""
    method = inspect.getattr_static(type(manager), name, None)
    if not isinstance(method, FunctionType):
        return None
    is_users = not is_foreign(str(method.__globals__.get("__file__")))
    return method if is_users or method.__module__ == contextlib.__name__ else None


class WithBlock:
    """Makes the call that begins a block, and the rest of the block, one saga.

    The runner expects to call the saga, but the block is part of the test. So the runner gets a greenlet,
    whose saga switches back to the test until the block is left. `stack` ends with the test.
    """

    def __init__(self, stack: ExitStack, manager_of: Callable[[Any], object]) -> None:
        self._stack = stack
        self._manager_of = manager_of
        self._manager: object = None
        self._runner: greenlet | None = None
        self._has_begun = False

    def begin(self, run: Callable[[Callable[[], Any]], Any], start: Callable[[], Any]) -> Any:
        """Hand the saga to `run`, and return the result of `start` to the test."""
        test = getcurrent()

        def saga() -> None:
            if self._has_begun:
                raise UsageError(
                    "the saga is a `with` block of the test, and cannot be run again",
                    advice="Move the block into a function, and pass that as saga=.",
                )
            self._has_begun = True
            result = start()
            self._watch(self._manager_of(result))
            test.switch(result)

        self._runner = greenlet(lambda: run(saga))
        self._runner.gr_context = test.gr_context
        return self._runner.switch()

    def _watch(self, manager: object) -> None:
        self._manager = manager
        for name, around in (("__enter__", self._enter), ("__exit__", self._exit)):
            if (method := method_of(manager, name)) is not None:
                self._stack.enter_context(hooked(method, around))
        # The test may fail before it enters the block.
        self._stack.push(lambda _kind, error, _traceback: self._end(error))

    def _enter(self, original: Callable[..., Any], manager: object) -> Any:
        try:
            return original(manager)
        except BaseException as error:
            if manager is self._manager:
                self._end(error)
            raise

    def _exit(self, original: Callable[..., Any], manager: object, *exc_info: Any) -> Any:
        if manager is not self._manager:
            return original(manager, *exc_info)
        self._manager = None  # a wrapper may leave the same block again
        try:
            is_suppressed = original(manager, *exc_info)
        except BaseException as error:
            self._end(error)
            raise
        self._end(None if is_suppressed else exc_info[1])
        return is_suppressed

    def _end(self, error: BaseException | None) -> None:
        """Let the saga return or raise. The runner then finishes the run, and may stop the test."""
        runner, self._runner = self._runner, None
        if runner is None or runner.dead:
            return
        runner.parent = getcurrent()
        if error is None:
            runner.switch()
        else:
            runner.throw(type(error), error, error.__traceback__)
