"""Choose `saga=` from the stacks of a test's writes."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from sagaproof._drivers.saga_call import WRAPPED_AS, saga_of
from sagaproof._inference.write_watcher import Caller, SeenWrite
from sagaproof._wire.declarations import Route
from sagaproof.errors import UsageError

_MAX_WRAPPERS: Final = 20


@dataclass(frozen=True)
class Saga:
    """A function with its module and qualified name, or a route, which has no module.

    `value` is what that name refers to, and `entry` the function or the route behind it. `writes` are those
    that the test makes inside it; `other_writes` counts the rest.
    """

    value: Any
    entry: Any
    module: str
    name: str
    writes: tuple[SeenWrite, ...] = ()
    other_writes: int = 0


def choose_saga(writes: Sequence[SeenWrite], loaded: Collection[str]) -> Saga:
    """Return the call that makes the most writes. `loaded` are the modules imported during collection."""
    # Of equal calls the last is chosen, because a test often uses the earlier ones for its set-up.
    chosen = max(reversed(_first_calls(writes)), key=len)
    first = chosen[0]
    common = [caller for caller in first.callers if all(caller.call in _calls_of(write) for write in chosen)]
    if first.request is not None:
        handler = next((caller for caller in common if not caller.is_wrapper), None)
        saga = _importable(handler) if handler and handler.module in loaded else None
        if saga is None and (route := first.request.route):
            saga = Saga(route, Route.parse(route), "", route)
    else:
        # The writes of a `with` block have no call in common. Its saga is the call that begins it.
        saga = next(filter(None, map(_importable, common or first.callers)), None)
        saga = _start_of_block(saga) if saga is not None and saga.name.endswith(".__exit__") else saga
    if saga is None:
        raise UsageError(
            "the writes have no importable function in common",
            advice="Move the code that makes them into a module-level function or a method.",
        )
    return replace(saga, writes=tuple(chosen), other_writes=len(writes) - len(chosen))


def _calls_of(write: SeenWrite) -> list[object]:
    return [caller.call for caller in write.callers]


def _first_calls(writes: Sequence[SeenWrite]) -> list[list[SeenWrite]]:
    """Group writes by the request, the call or the `with` block of the test that makes them.

    Of several calls of a function only the first can be explored, so the others are left out.
    """
    groups: dict[object, list[SeenWrite]] = {}
    functions: dict[object, object] = {}
    for write, block in zip(writes, _blocks(writes), strict=True):
        outermost = next((caller for caller in write.callers if _importable(caller)), None)
        call = write.request or block or (outermost and outermost.call)
        function = (write.request and write.request.route) or block or (outermost and outermost.code)
        if functions.setdefault(function, call) is call:
            groups.setdefault(call, []).append(write)
    return list(groups.values())


def _blocks(writes: Sequence[SeenWrite]) -> list[object]:
    """Return for each write the `with` block that it belongs to, if leaving that block makes a write.

    While a block is entered and left, the test is at the line of its `with` statement.
    """
    blocks: list[object] = [None] * len(writes)
    for end, write in enumerate(writes):
        if write.callers and write.callers[0].code.co_name == "__exit__":
            start = next(index for index, other in enumerate(writes) if other.test_line == write.test_line)
            block = blocks[start] or object()
            blocks[start : end + 1] = [block] * (end + 1 - start)
    return blocks


def _start_of_block(end: Saga) -> Saga:
    """Return the `__enter__` that belongs to an `__exit__`, so that the saga covers the whole block."""
    name = end.name.removesuffix("__exit__") + "__enter__"
    found = _lookup(end.module, name)
    return Saga(found, found, end.module, name) if inspect.isfunction(found) else end


def _lookup(module: str, qualified_name: str) -> Any:
    found: Any = sys.modules.get(module)
    for name in qualified_name.split("."):
        found = getattr(found, name, None)
    return found


def _importable(caller: Caller) -> Saga | None:
    """Return the function of a frame if its qualified name leads to it, possibly through decorators."""
    found = inner = _lookup(caller.module, caller.code.co_qualname)
    for _ in range(_MAX_WRAPPERS):
        if getattr(inner, "__code__", None) is caller.code:
            try:
                return Saga(found, saga_of(found), caller.module, caller.code.co_qualname)
            except UsageError:  # a generator
                return None
        inner = next(filter(callable, (getattr(inner, name, None) for name in WRAPPED_AS)), None)
    return None
