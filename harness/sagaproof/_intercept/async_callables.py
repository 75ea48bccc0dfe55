"""Tell asynchronous callables from synchronous ones."""

import inspect
from collections.abc import Callable
from types import BuiltinFunctionType, FunctionType, MethodType
from typing import Any, Final

from sagaproof.errors import UsageError

_PLAIN: Final = (FunctionType, BuiltinFunctionType, MethodType)
"""Callables whose `__call__` need not be inspected, which is slow."""


def is_async(fn: Callable[..., Any]) -> bool:
    """Return whether `fn` is a coroutine function, or an object whose `__call__` is one."""
    if isinstance(fn, _PLAIN):
        return inspect.iscoroutinefunction(fn)
    return inspect.iscoroutinefunction(fn) or inspect.iscoroutinefunction(type(fn).__call__)


def require_not_awaitable(name: str, value: object) -> None:
    """Raise `UsageError` if a synchronous callable returned an awaitable, whose work has not run."""
    if not inspect.isawaitable(value):
        return
    if inspect.iscoroutine(value):
        value.close()  # avoids the "never awaited" warning
    raise UsageError(
        f"{name!r} returns an awaitable but is not a coroutine function",
        advice="Wrap an `async def` that awaits it.",
    )
