"""Choose `saga=` from the stacks of a test's writes."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from types import CodeType
from typing import Any, Final

from sagaproof._drivers.saga_call import saga_of
from sagaproof._plugin.write_watcher import Caller, SeenWrite
from sagaproof._wire.declarations import Route
from sagaproof.errors import UsageError

__all__ = ["Saga", "choose_saga"]

_MIDDLEWARE_NAMES: Final = frozenset({"call_next", "get_response", "receive", "start_response"})
_MAX_WRAPPERS: Final = 20


@dataclass(frozen=True)
class Saga:
    """A function with its module and qualified name, or a route, which has no module.

    `other_writes` counts the writes that the test makes outside of it.
    """

    entry: Any
    module: str
    name: str
    other_writes: int = 0


def choose_saga(writes: Sequence[SeenWrite], loaded: Collection[str]) -> Saga:
    """Return the call that makes the most writes. `loaded` are the modules imported during collection."""
    calls: dict[object, list[SeenWrite]] = {}
    for write in writes:
        outermost = next((one.call for one in write.callers if _importable(one)), None)
        calls.setdefault(write.request or outermost, []).append(write)
    chosen = max(calls.values(), key=len)
    if len(chosen) == 1 and len(writes) > 1:
        raise UsageError(
            f"the test makes its {len(writes)} writes in separate calls, so no function is the saga",
            advice="Choose a test that calls one function or handler which makes several writes.",
        )
    common = [one for one in chosen[0].callers if all(one in write.callers for write in chosen)]
    request = chosen[0].request
    if request is None:
        saga = next(filter(None, map(_importable, common)), None)
    else:
        handler = next((one for one in common if not _is_wrapper(one.code)), None)
        saga = _importable(handler) if handler and handler.module in loaded else None
        if saga is None and request.route:
            saga = Saga(Route.parse(request.route), "", request.route)
    if saga is None:
        raise UsageError(
            "the writes have no importable function in common",
            advice="Move the code that makes them into a module-level function or a method.",
        )
    return replace(saga, other_writes=len(writes) - len(chosen))


def _importable(caller: Caller) -> Saga | None:
    """Return the function of a frame if its qualified name leads to it, possibly through decorators."""
    found: Any = sys.modules.get(caller.module)
    for name in caller.code.co_qualname.split("."):
        found = getattr(found, name, None)
    inner = found
    for _ in range(_MAX_WRAPPERS):
        if getattr(inner, "__code__", None) is caller.code:
            try:
                return Saga(saga_of(found), caller.module, caller.code.co_qualname)
            except UsageError:  # a generator
                return None
        inner = getattr(inner, "__wrapped__", None) or getattr(inner, "func", None)
    return None


def _is_wrapper(code: CodeType) -> bool:
    """Whether a function is middleware, or the inner function of a decorator."""
    is_decorator = bool(code.co_freevars and code.co_flags & inspect.CO_VARKEYWORDS)
    names = {*code.co_varnames, *code.co_freevars, *code.co_names}
    return is_decorator or not _MIDDLEWARE_NAMES.isdisjoint(names)
