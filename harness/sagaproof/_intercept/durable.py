"""`world.durable`: intercept writes to a store that survives a crash."""

import functools
import re
from collections.abc import Callable, Mapping
from dataclasses import asdict, is_dataclass
from typing import Any, Final

from sagaproof._inject.gate import Gate
from sagaproof._inject.storage_faults import NO_HOOKS, Store
from sagaproof._intercept.async_callables import is_async
from sagaproof._intercept.boundary import guarded
from sagaproof._model.operation import Operation

_MESSAGE_ID: Final = re.compile(r"\b(lc_)?run--[0-9a-f-]{36}")
"""LangChain draws these from a generator that cannot be seeded, and histories must repeat."""


def durable(
    write: Callable[..., Any], operation: Operation, get_gate: Callable[[], Gate], store: Store = NO_HOOKS
) -> Callable[..., Any]:
    """Wrap `write` so that the process can crash before or after each call, and the store can fail."""
    if is_async(write):

        @functools.wraps(write)
        @guarded
        async def async_wrapper(*args: Any, **kwargs: Any) -> Any:
            gate = get_gate()
            await gate.step_async()
            begun = gate.begin_write(operation, _record(args, kwargs), store)
            stored = False
            try:
                result = await write(*args, **kwargs) if begun.is_applied else None
                stored = begun.is_applied
            finally:
                gate.end_write(begun, stored=stored)
            return result

        return async_wrapper

    @functools.wraps(write)
    @guarded
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        gate = get_gate()
        begun = gate.begin_write(operation, _record(args, kwargs), store)
        stored = False
        try:
            result = write(*args, **kwargs) if begun.is_applied else None
            stored = begun.is_applied
        finally:
            gate.end_write(begun, stored=stored)
        return result

    return wrapper


def _record(args: tuple[Any, ...], kwargs: dict[str, Any]) -> object:
    """Return an immutable copy of the written arguments, for the history."""
    given = [*map(_plain, args)] if not kwargs else [*map(_plain, args), _plain(kwargs)]
    return given[0] if len(given) == 1 else given


def _plain(value: Any) -> Any:
    if isinstance(value, str) and "run--" in value:
        value = _MESSAGE_ID.sub("<message id>", value)
    if value is None or isinstance(value, str | int | float | bool):
        return value
    if isinstance(value, Mapping):
        return {str(name): _plain(inner) for name, inner in value.items()}
    if is_dataclass(value) and not isinstance(value, type):
        return _plain(asdict(value))
    if hasattr(value, "_asdict"):
        return _plain(value._asdict())
    if isinstance(value, list | tuple | set | frozenset):
        return [_plain(inner) for inner in value]
    return _plain(value.model_dump()) if hasattr(value, "model_dump") else repr(value)
