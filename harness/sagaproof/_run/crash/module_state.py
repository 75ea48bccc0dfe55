"""The globals of the user's modules as they were before any run: a forked process begins with those.

Runs without a death are made in the parent. What they leave in a global would come along into each fork, and
a saga that keeps its keys there would seem to remember them across a kill.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from operator import is_
from typing import Any

from sagaproof._sandbox.call_site import is_foreign
from sagaproof._sandbox.rebind import held_by, is_module

__all__ = ["ModuleState"]


class ModuleState:
    """What each global is bound to now, and what is in those that are dicts, lists or sets.

    Deeper than that nothing is kept: attributes, closures, caches of functions.
    """

    def __init__(self) -> None:
        self._bound = list(_globals())
        self._contents = [
            (value, list(value.items() if isinstance(value, dict) else value), _members(value))
            for _, _, value in self._bound
            if issubclass(type(value), dict | list | set)
            and value is not sys.modules
            and value is not sys.path
        ]

    def resets(self) -> list[Callable[[], object]]:
        """What has to be called to put back all that has changed since; nothing is changed here."""
        rebound = [(held, name, value) for held, name, value in self._bound if held.get(name) is not value]
        return [
            *(partial(held.__setitem__, name, value) for held, name, value in rebound),
            *(
                partial(_refill, value, items)
                for value, items, was in self._contents
                if not _holds(value, was)
            ),
        ]


def _globals() -> Iterator[tuple[dict[str, Any], str, Any]]:
    """Those that are data: functions are bound anew by virtual time, and have to stay so."""
    modules: list[object] = [*sys.modules.values()]  # anything may be put there
    for module in modules:
        held = held_by(module) if is_module(module) else {}
        file = held.get("__file__")
        if isinstance(file, str) and not is_foreign(file):
            yield from (
                (held, n, one) for n, one in held.items() if not n.startswith("__") and not callable(one)
            )


def _members(container: Iterable[object]) -> list[object]:
    return [*container, *container.values()] if isinstance(container, dict) else [*container]


def _holds(container: Iterable[object], members: list[object]) -> bool:
    now = _members(container)
    return len(now) == len(members) and all(map(is_, now, members))


def _refill(container: Any, items: list[Any]) -> None:
    container.clear()
    if isinstance(container, list):
        container.extend(items)
    else:
        container.update(dict(items) if isinstance(container, dict) else items)
